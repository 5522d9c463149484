#include "node/lock/lock_waiters.h"

#include <string.h>

#include "base/check.h"
#include "base/limits.h"

void lock_waiters_init(struct lock_waiters *waits, uint64_t now_ms)
{
    *waits = (struct lock_waiters){0};
    list_init(&waits->woken);
    wheel_init(&waits->deadlines, now_ms);
}

void lock_waiters_close(struct lock_waiters *waits)
{
    CHECK(waits->all.n == 0);
    map_close(&waits->all);
}

static uint64_t hash_of(const struct lock_waiters *waits, struct slice what,
                        int64_t token)
{
    return map_hash_bytes(&waits->all, what) ^
           map_hash_number(&waits->all, (uint64_t)token);
}

static void add(struct lock_waiters *waits, struct lock_waiter *wait, struct slice what,
                int64_t token)
{
    CHECK(!wait->waiting);
    wait->waiting = true;
    wait->what = what;
    wait->token = token;
    list_init(&wait->place);
    map_add(&waits->all, &wait->link, hash_of(waits, what, token));
}

void lock_waiters_for_hold(struct lock_waiters *waits, struct lock_waiter *wait,
                           struct slice key, int64_t token, uint64_t due_ms)
{
    CHECK(token != 0);
    add(waits, wait, key, token);
    if (due_ms != UINT64_MAX) {
        wheel_add(&waits->deadlines, &wait->timer, due_ms);
    }
}

void lock_waiters_for_line(struct lock_waiters *waits, struct lock_waiter *wait,
                           struct slice name)
{
    add(waits, wait, name, 0);
}

void lock_waiters_end(struct lock_waiters *waits, struct lock_waiter *wait)
{
    if (!wait->waiting) {
        return;
    }
    wait->waiting = false;
    wheel_remove(&waits->deadlines, &wait->timer);
    list_del(&wait->place);
    map_remove(&waits->all, &wait->link);
}

static void wake_all(struct lock_waiters *waits, struct slice what, int64_t token)
{
    struct map_link *link = map_first(&waits->all, hash_of(waits, what, token));

    for (; link != NULL; link = map_next(link)) {
        struct lock_waiter *wait = container_of(link, struct lock_waiter, link);

        if (wait->token == token && slice_eq(wait->what, what)) {
            list_del(&wait->place);
            list_add_tail(&waits->woken, &wait->place);
        }
    }
}

void lock_waiters_note(struct lock_waiters *waits, struct slice name, struct slice key,
                       int64_t token)
{
    if (waits->all.n > 0) {
        wake_all(waits, key, token);
        wake_all(waits, name, 0);
    }
}

void lock_waiters_later(struct lock_waiters *waits, struct lock_waiter *wait)
{
    CHECK(wait->waiting);
    list_del(&wait->place);
    list_add_tail(&waits->woken, &wait->place);
}

void lock_waiters_note_reported(struct lock_waiters *waits, int64_t revision)
{
    waits->reported[revision % LOCK_REPORTS] = revision;
}

bool lock_waiters_was_reported(const struct lock_waiters *waits, int64_t revision)
{
    return revision != 0 && waits->reported[revision % LOCK_REPORTS] == revision;
}

void lock_waiters_note_all(struct lock_waiters *waits)
{
    struct map_link *link = map_walk(&waits->all, NULL);

    memset(waits->reported, 0, sizeof(waits->reported));
    for (; link != NULL; link = map_walk(&waits->all, link)) {
        struct lock_waiter *wait = container_of(link, struct lock_waiter, link);

        list_del(&wait->place);
        list_add_tail(&waits->woken, &wait->place);
    }
}

bool lock_waiters_continue(struct lock_waiters *waits, uint64_t now_ms)
{
    struct wheel_timer *timer;

    for (int i = 0; i < LIMIT_LOCK_WAKES && !list_empty(&waits->woken); i++) {
        struct lock_waiter *wait =
            container_of(waits->woken.next, struct lock_waiter, place);

        list_del(&wait->place);
        wait->woken(wait); /* wait may be gone now */
    }
    while ((timer = wheel_take(&waits->deadlines, now_ms)) != NULL) {
        struct lock_waiter *wait = container_of(timer, struct lock_waiter, timer);

        lock_waiters_end(waits, wait);
        wait->late(wait);
    }
    return !list_empty(&waits->woken);
}

uint64_t lock_waiters_deadline_ms(const struct lock_waiters *waits)
{
    return wheel_deadline_ms(&waits->deadlines);
}
