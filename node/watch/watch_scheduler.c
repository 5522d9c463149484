/* Feeding watchers. Streams take turns, and so do the watchers of a stream: one response
 * at a time. A stream whose client takes nothing leaves the round until it does, and
 * costs nothing meanwhile: its watchers are cursors. So does a stream that waits for
 * memory (watch_room.h); the watcher that needs it stays the first of its stream.
 *
 * Reading the history has a budget per turn. The next turn begins with the streams that
 * were denied it, in that order, and the stream that used it up comes last.
 *
 * What can fail: compaction has passed a watcher, or a revision is too large for one
 * response; then that watcher ends with the reason. */
#include "node/watch/watch_scheduler.h"

#include "base/check.h"
#include "base/failpoint.h"
#include "base/limits.h"
#include "node/node_parts.h"
#include "node/rpc/authz.h"
#include "node/rpc/top_sample.h"
#include "node/watch/watch_census.h"
#include "node/watch/watch_room.h"

#define NOTICES_AT_ONCE 64 /* of one stream, before others have their turn */

void watch_scheduler_init(struct watch_scheduler *watching, uint64_t now_ms)
{
    *watching = (struct watch_scheduler){0};
    list_init(&watching->streams);
    list_init(&watching->ready);
    list_init(&watching->blocked);
    list_init(&watching->denied);
    list_init(&watching->asking);
    list_init(&watching->ended);
    list_init(&watching->censuses);
    wheel_init(&watching->notices, now_ms);
}

static struct watch_stream *stream_at(struct list *turn)
{
    return container_of(turn, struct watch_stream, turn);
}

/* ---- who has something to send ---- */

static bool has_something(const struct watch_stream *stream)
{
    return stream->n_ready > 0 || stream->notify_due;
}

void watch_scheduler_schedule(struct watch_stream *stream)
{
    if (!stream->parked && list_empty(&stream->turn) && has_something(stream)) {
        list_add_tail(&stream->node->watching.ready, &stream->turn);
    }
}

void watch_scheduler_woken(struct watch *watch)
{
    struct watcher *watcher = container_of(watch, struct watcher, watch);
    struct watch_stream *stream = watcher->stream;

    if (stream->call != NULL) {
        list_add_tail(&stream->ready, &watcher->ready);
        stream->n_ready++;
        watch_scheduler_schedule(stream);
    }
}

static void fall_asleep(struct watcher *watcher)
{
    list_del(&watcher->ready);
    watcher->stream->n_ready--;
}

static void go_last(struct watcher *watcher)
{
    list_del(&watcher->ready);
    list_add_tail(&watcher->stream->ready, &watcher->ready);
}

void watch_scheduler_drained(struct watch_stream *stream)
{
    stream->parked = false;
    watch_scheduler_schedule(stream);
}

static bool can_feed(const struct watch_stream *stream,
                     const struct watch_reservation *reserved)
{
    return call_takes_more(stream->call) &&
           (stream->wanted == 0 || stream->wanted <= watch_room_of(stream, reserved));
}

/* Out of the round: until drained, or while the whole connection takes nothing. */
static void step_aside(struct watch_stream *stream)
{
    list_del(&stream->turn);
    if (wire_queued(stream->call->stream) >= LIMIT_STREAM_UNSENT) {
        stream->parked = true;
    } else {
        list_add_tail(&stream->node->watching.blocked, &stream->turn);
    }
}

/* The first denial in a turn decides the stream's position in the next one. */
static void deny(struct watch_stream *stream)
{
    if (list_empty(&stream->denied)) {
        list_add_tail(&stream->node->watching.denied, &stream->denied);
    }
}

static void schedule_denied(struct watch_scheduler *watching)
{
    LIST_FOREACH_SAFE (pos, &watching->denied) {
        list_del(pos);
        watch_scheduler_schedule(container_of(pos, struct watch_stream, denied));
    }
}

/* ---- notifications of progress ---- */

static void arm_notices(struct watch_stream *stream)
{
    struct wheel *notices = &stream->node->watching.notices;

    wheel_remove(notices, &stream->timer);
    if (!list_empty(&stream->notified)) {
        struct watcher *first =
            container_of(stream->notified.next, struct watcher, notified);

        wheel_add(notices, &stream->timer, first->notify_ms);
    }
}

static void put_off_notice(struct watcher *watcher, uint64_t now_ms)
{
    watcher->notify_ms = now_ms + watcher->stream->interval_ms;
    list_del(&watcher->notified);
    list_add_tail(&watcher->stream->notified, &watcher->notified);
}

void watch_scheduler_notify(struct watcher *watcher)
{
    struct watch_stream *stream = watcher->stream;
    bool is_first = list_empty(&stream->notified);

    put_off_notice(watcher, env_mono_ms(stream->node->env));
    if (is_first && !stream->notify_due) {
        arm_notices(stream);
    }
}

static size_t send_notices(struct watch_stream *stream, uint64_t now_ms)
{
    size_t n = 0;

    while (!list_empty(&stream->notified) && n < NOTICES_AT_ONCE) {
        struct watcher *watcher =
            container_of(stream->notified.next, struct watcher, notified);

        if (watcher->notify_ms > now_ms) {
            stream->notify_due = false;
            break;
        }
        if (watch_is_synced(stream->node->kv, &watcher->watch)) {
            watch_reply_progress(stream, watcher->id);
        }
        put_off_notice(watcher, now_ms);
        n++;
    }
    if (list_empty(&stream->notified)) {
        stream->notify_due = false;
    }
    if (!stream->notify_due) {
        arm_notices(stream);
    }
    return n;
}

static void take_due_notices(struct node *node, uint64_t now_ms)
{
    struct wheel_timer *timer;

    while ((timer = wheel_take(&node->watching.notices, now_ms)) != NULL) {
        struct watch_stream *stream = container_of(timer, struct watch_stream, timer);

        stream->notify_due = true;
        watch_scheduler_schedule(stream);
    }
}

/* ---- progress that was asked for ---- */

void watch_scheduler_ask(struct watch_stream *stream)
{
    if (stream->n == 0) {
        return; /* as etcd */
    }
    if (watch_stream_is_synced(stream)) {
        watch_reply_progress(stream, WATCH_ID_NONE);
    } else if (list_empty(&stream->asking)) {
        list_add_tail(&stream->node->watching.asking, &stream->asking);
    }
}

static void answer_asked(struct node *node)
{
    LIST_FOREACH_SAFE (pos, &node->watching.asking) {
        struct watch_stream *stream = container_of(pos, struct watch_stream, asking);

        if (stream->n == 0 || watch_stream_is_synced(stream)) {
            list_del(&stream->asking);
            watch_scheduler_ask(stream);
        }
    }
}

/* ---- feeding ---- */

/* What one turn may send. */
struct budget {
    size_t sends;
    size_t bytes;
    const struct watch_reservation *reserved;
};

static void spend(struct budget *budget, size_t sends, size_t bytes)
{
    budget->sends -= sends < budget->sends ? sends : budget->sends;
    budget->bytes -= bytes < budget->bytes ? bytes : budget->bytes;
}

static void end_watcher(struct watch_stream *stream, struct watcher *watcher)
{
    watch_stream_remove(stream, watcher);
    watch_stream_end_if_unused(stream);
}

/* Rights that were taken away end a watch before its next event; another password, or the
 * end of the user, all of the stream. False: it has ended. */
static bool still_may(struct watcher *watcher)
{
    struct watch_stream *stream = watcher->stream;
    struct kv *kv = stream->node->kv;
    char reason[WATCH_REASON_MAX];
    enum api_status status;

    if (watcher->auth_epoch == kv_auth_epoch(kv)) {
        return true;
    }
    if (user_stream_is_revoked(&stream->call->user_stream)) {
        call_fail(stream->call, API_INVALID_AUTH_TOKEN);
        return false;
    }
    watcher->auth_epoch = kv_auth_epoch(kv);
    status = authz_identify_late(stream->call);
    if (status == API_OK) {
        status =
            watch_may(kv, &watcher->watch, user_stream_user(&stream->call->user_stream));
    }
    if (status == API_OK) {
        return true;
    }
    call_refuse_message(stream->call, status);
    watch_reason(status, reason);
    watch_reply_canceled(stream, watcher->id, reason);
    end_watcher(stream, watcher);
    return false;
}

/* A revision did not fit into room. The stream waits for more, if there can be more. */
static void wait_or_cancel(struct watcher *watcher, size_t room)
{
    struct watch_stream *stream = watcher->stream;

    if (watch_room_wait(stream, room)) {
        list_del(&watcher->ready);
        list_add_head(&stream->ready, &watcher->ready);
        return;
    }
    watch_reply_canceled(stream, watcher->id,
                         "kvd: the changes of one revision are too large for a "
                         "response; watch a smaller range");
    end_watcher(stream, watcher);
}

/* The watcher that used up the budget is pulled once more in this turn, and is thus
 * denied after all others. */
static void pull_later(struct watcher *watcher, bool had_budget)
{
    struct watch_stream *stream = watcher->stream;

    if (!had_budget || !watch_budget_is_spent(stream->node->kv)) {
        watcher->tried_turn = stream->node->watching.turn;
        deny(stream);
    }
    if (stream->wanted == 0) {
        go_last(watcher);
    }
}

static void feed_watcher(struct watcher *watcher, struct budget *budget, uint64_t now_ms)
{
    struct watch_stream *stream = watcher->stream;
    struct node *node = stream->node;
    bool had_budget = !watch_budget_is_spent(node->kv);
    struct watch_batch batch;
    enum watch_news news;
    size_t room, bytes;

    if (!still_may(watcher)) {
        spend(budget, 1, 0);
        return;
    }
    room = watch_room_of(stream, budget->reserved);
    watch_set_batch_max(node->kv, room);
    news = watch_pull(node->kv, &watcher->watch, &batch);
    if (news != WATCH_AGAIN && news != WATCH_TOO_LARGE &&
        stream->ready.next == &watcher->ready) {
        stream->wanted = 0;
    }
    switch (news) {
    case WATCH_NOTHING:
        fall_asleep(watcher);
        break;
    case WATCH_EVENTS:
        if (watch_waits(&watcher->watch)) {
            fall_asleep(watcher);
        } else {
            go_last(watcher);
        }
        if (!list_empty(&watcher->notified)) {
            put_off_notice(watcher, now_ms);
        }
        metrics_add(&node->metrics, METRIC_WATCH_EVENTS, batch.n);
        top_count_events(stream->call, &watcher->watch, &batch);
        FAILPOINT(WATCH_SEND);
        bytes = watch_reply_events(watcher, &batch);
        spend(budget, 1, bytes); /* the stream may have ended */
        break;
    case WATCH_AGAIN:
        pull_later(watcher, had_budget);
        break;
    case WATCH_COMPACTED:
        watch_reply_compacted(stream, watcher->id);
        end_watcher(stream, watcher);
        spend(budget, 1, 0);
        break;
    case WATCH_TOO_LARGE:
        wait_or_cancel(watcher, room);
        spend(budget, 1, 0);
        break;
    }
}

/* One response to one watcher of the stream; false: it has none in this turn. */
static bool feed_stream(struct watch_stream *stream, struct budget *budget,
                        uint64_t now_ms)
{
    struct watcher *watcher;

    if (stream->notify_due) {
        spend(budget, send_notices(stream, now_ms), 0);
        return true;
    }
    watcher = container_of(stream->ready.next, struct watcher, ready);
    if (watcher->tried_turn == stream->node->watching.turn) {
        return false;
    }
    feed_watcher(watcher, budget, now_ms);
    return true;
}

static void feed_round(struct node *node, const struct watch_reservation *reserved,
                       uint64_t now_ms)
{
    struct watch_scheduler *watching = &node->watching;
    struct budget budget = {LIMIT_WATCH_SENDS, LIMIT_WATCH_FEED, reserved};

    while (!list_empty(&watching->ready) && budget.sends > 0 && budget.bytes > 0) {
        struct watch_stream *stream = stream_at(watching->ready.next);

        if (!can_feed(stream, reserved)) {
            step_aside(stream);
            continue;
        }
        list_del(&stream->turn);
        if (!has_something(stream)) {
            continue; /* its watchers were canceled meanwhile */
        }
        if (!feed_stream(stream, &budget, now_ms)) {
            deny(stream);
        } else if (stream->call != NULL) {
            watch_scheduler_schedule(stream);
        }
    }
}

/* A long revision is read on even if its client takes nothing: others wait for it. */
static void feed_unfinished(struct node *node, const struct watch_reservation *reserved,
                            uint64_t now_ms)
{
    struct watch *watch = watch_unfinished(node->kv);
    struct budget budget = {1, 1, reserved};
    struct watcher *watcher;

    if (watch == NULL || watch->woken != watch_scheduler_woken) {
        return;
    }
    watcher = container_of(watch, struct watcher, watch);
    if (watcher->stream->call != NULL) { /* else it is about to be freed */
        feed_watcher(watcher, &budget, now_ms);
    }
}

/* It keeps its place among the blocked streams until its revision has been sent. */
static void feed_oldest_waiter(const struct watch_reservation *reserved, uint64_t now_ms)
{
    struct watch_stream *stream = reserved->stream;
    struct budget budget = {1, 1, reserved};

    if (stream == NULL || stream->call == NULL) {
        return;
    }
    if (stream->wanted > 0 && can_feed(stream, reserved)) {
        feed_watcher(container_of(stream->ready.next, struct watcher, ready), &budget,
                     now_ms);
    }
    if (stream->call != NULL && stream->wanted == 0) {
        list_del(&stream->turn);
        watch_scheduler_schedule(stream);
    }
}

static bool can_feed_waiter(struct watch_scheduler *watching)
{
    struct watch_reservation reserved = watch_room_reserve(&watching->blocked);

    return reserved.stream != NULL && can_feed(reserved.stream, &reserved);
}

static void unblock(struct watch_scheduler *watching,
                    const struct watch_reservation *reserved)
{
    LIST_FOREACH_SAFE (pos, &watching->blocked) {
        if (stream_at(pos) != reserved->stream && can_feed(stream_at(pos), reserved)) {
            list_del(pos);
            list_add_tail(&watching->ready, pos);
        }
    }
}

static void free_ended(struct watch_scheduler *watching, size_t max)
{
    while (!list_empty(&watching->ended) && max > 0) {
        struct watch_stream *stream =
            container_of(watching->ended.next, struct watch_stream, link);

        max -= watch_stream_release(stream, max);
        if (stream->n == 0) {
            list_del(&stream->link);
            watch_stream_free(stream);
        }
    }
}

bool watch_scheduler_feed(struct node *node, uint64_t now_ms)
{
    struct watch_scheduler *watching = &node->watching;
    struct watch_reservation reserved;
    bool more;

    watching->turn++;
    watch_begin_turn(node->kv);
    free_ended(watching, LIMIT_WATCH_RELEASES);
    if (state_check_stops(&node->state_check)) {
        while (!list_empty(&watching->streams)) {
            call_fail(
                container_of(watching->streams.next, struct watch_stream, link)->call,
                API_CORRUPT);
        }
    }
    take_due_notices(node, now_ms);
    reserved = watch_room_reserve(&watching->blocked);
    feed_unfinished(node, &reserved, now_ms);
    feed_oldest_waiter(&reserved, now_ms);
    unblock(watching, &reserved);
    feed_round(node, &reserved, now_ms);
    more = !list_empty(&watching->ready) || !list_empty(&watching->ended) ||
           (!watch_awaits_disk(node->kv) &&
            (!list_empty(&watching->denied) || watch_unfinished(node->kv) != NULL ||
             can_feed_waiter(watching)));
    schedule_denied(watching);
    answer_asked(node);
    return more;
}

uint64_t watch_scheduler_deadline_ms(const struct watch_scheduler *watching)
{
    return wheel_deadline_ms(&watching->notices);
}

/* ---- streams ---- */

void watch_scheduler_open(struct node *node, struct watch_stream *stream)
{
    uint64_t interval_ms = node->config->progress_ms;

    stream->interval_ms = interval_ms + env_random_u64(node->env) % (interval_ms / 10);
    list_add_tail(&node->watching.streams, &stream->link);
    node->watching.n_streams++;
}

void watch_scheduler_end(struct node *node, struct watch_stream *stream)
{
    watch_census_skip_stream(stream);
    stream->call = NULL;
    wheel_remove(&node->watching.notices, &stream->timer);
    list_del(&stream->turn);
    list_del(&stream->denied);
    list_del(&stream->asking);
    list_del(&stream->link);
    list_add_tail(&node->watching.ended, &stream->link);
    node->watching.n_streams--;
    node->env->ops->wake(node->env); /* this may be the end of a turn */
}

void watch_scheduler_close(struct watch_scheduler *watching)
{
    CHECK(list_empty(&watching->streams));
    free_ended(watching, SIZE_MAX);
}
