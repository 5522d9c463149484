#include <criterion/criterion.h>
#include <stdio.h>

#include "cli/mirror/lock_queues.h"

static struct lock_queues queues;

static void start(void)
{
    lock_queues_open(&queues);
}

static void stop(void)
{
    lock_queues_close(&queues);
}

TestSuite(mirror_lock_queues, .init = start, .fini = stop);

/* Names are LOCK/..., a letter for the lock. */
static void add(const char *name, int64_t created, int64_t target_created)
{
    lock_queues_add(&queues, &(struct queue_key){.change = {.key = slice_str(name)},
                                                 .queue = slice_of(name, 1),
                                                 .created = created,
                                                 .target_created = target_created,
                                                 .same = true});
}

/* The names that must be written, in their order; recreated keys are in brackets. */
static const char *plan(void)
{
    static char text[100];
    size_t len = 0;

    lock_queues_plan(&queues);
    text[0] = '\0';
    for (size_t i = 0; i < queues.n; i++) {
        const struct queue_key *key = &queues.keys[i];

        if (queue_key_differs(key)) {
            len += (size_t)snprintf(
                text + len, sizeof(text) - len, key->recreate ? "(%.*s)" : "%.*s ",
                (int)key->change.key.len, (const char *)key->change.key.ptr);
        }
    }
    return text;
}

Test(mirror_lock_queues, keys_are_written_in_creation_order)
{
    add("a/1", 30, 0);
    add("a/2", 10, 0);
    add("b/1", 20, 0);
    cr_assert_str_eq(plan(), "a/2 b/1 a/1 ");
}

Test(mirror_lock_queues, an_ordered_queue_is_unchanged)
{
    add("a/1", 30, 7);
    add("a/2", 10, 5);
    add("b/1", 20, 1);
    cr_assert_str_eq(plan(), "");
}

Test(mirror_lock_queues, keys_from_a_wrong_position_on_are_recreated)
{
    add("a/1", 10, 7);
    add("a/2", 20, 5); /* it left and rejoined the queue */
    add("a/3", 30, 9);
    add("b/1", 20, 1);
    cr_assert_str_eq(plan(), "(a/2)(a/3)");
}

Test(mirror_lock_queues, keys_after_a_missing_one_are_recreated)
{
    add("a/1", 10, 0);
    add("a/2", 20, 5);
    cr_assert_str_eq(plan(), "a/1 (a/2)");
}

Test(mirror_lock_queues, no_keys_need_no_plan)
{
    cr_assert_str_eq(plan(), "");
}
