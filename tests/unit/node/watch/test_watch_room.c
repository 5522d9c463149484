/* Watch streams of a whole member that is short of response memory. */
#include "node/watch/watch_room.h"

#include "kv/kv_private.h"
#include "node/rpc/reply_budget.h"
#include "tests/unit/node/watches.h"

#define POOL (256 * KIB) /* a connection's share is 96 KiB */

static struct sim_rpc second;

/* As if oversized reads of other users held the rest. */
static void leave_free(size_t bytes)
{
    struct node *node = members[1].node;

    node->calls.accounts.oversized =
        POOL + reply_budget_of(node->config, 0).beyond_pool - bytes;
}

static void open_member(void)
{
    open_watches(1);
    members[1].node->calls.memory.unsent.max = POOL;
    sim_rpc_open(&second, sim_host_env(watch_scheduler_host), &watch_scheduler_events,
                 NULL);
    leave_free(0);
}

static void close_member(void)
{
    members[1].node->calls.accounts.oversized = 0;
    sim_rpc_close(&second);
    close_watches();
}

static void watch_on_second_stream(const char *key, int64_t id)
{
    Etcdserverpb__WatchRequest req = ETCDSERVERPB__WATCH_REQUEST__INIT;
    Etcdserverpb__WatchCreateRequest fields = create_of(key, NULL);

    fields.watch_id = id;
    req.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
    req.create_request = &fields;
    sim_rpc_connect(&second, "10.0.0.1:2379");
    run_ms(20);
    sim_rpc_begin(&second, "/etcdserverpb.Watch/Watch", false);
    sim_rpc_send(&second, &req.base);
    cr_assert(next_heard()->created);
}

static void expect_revision(int64_t id, int64_t revision)
{
    const Etcdserverpb__WatchResponse *res = next_heard();

    cr_assert_eq(res->watch_id, id);
    cr_assert_eq(res->n_events, 1);
    cr_assert_eq(res->events[0]->kv->mod_revision, revision);
}

TestSuite(watch_room, .init = open_member, .fini = close_member);

Test(watch_room, a_large_event_waits_for_memory_and_a_small_one_does_not)
{
    int64_t id = create("large", NULL, 0);

    watch_on_second_stream("small", 7);
    cr_assert_eq(put_long("large", 150 * KIB), GRPC_OK);
    cr_assert_eq(put("small", "1"), GRPC_OK);
    expect_revision(7, 3);
    expect_silence(500);

    leave_free(MIB);

    expect_revision(id, 2);
    expect_silence(50);
}

Test(watch_room, a_large_event_from_the_history_waits_too)
{
    int64_t id;

    cr_assert_eq(put("a", "1"), GRPC_OK);
    cr_assert_eq(put_long("a", 150 * KIB), GRPC_OK);
    id = create("a", NULL, 2);
    expect_revision(id, 2);
    expect_silence(500);

    leave_free(MIB);

    expect_revision(id, 3);
}

Test(watch_room, a_later_event_does_not_take_the_memory_of_the_oldest_waiter)
{
    int64_t id = create("first", NULL, 0);

    watch_on_second_stream("later", 7);
    leave_free(300 * KIB);
    cr_assert_eq(put_long("first", 400 * KIB), GRPC_OK);
    cr_assert_eq(put_long("later", 150 * KIB), GRPC_OK);
    expect_silence(500);
    sim_rpc_pause(&second, true);

    leave_free(700 * KIB);

    expect_revision(id, 2);
    sim_rpc_pause(&second, false);
    expect_revision(7, 3);
}

Test(watch_room, a_stream_stops_waiting_when_that_watcher_is_canceled)
{
    int64_t large = create("large", NULL, 0);
    int64_t small = create("small", NULL, 0);

    cr_assert_eq(put_long("large", 150 * KIB), GRPC_OK);
    cr_assert_eq(put("small", "1"), GRPC_OK);

    send_cancel(large);

    cr_assert(next_heard()->canceled);
    expect_revision(small, 3);
}

Test(watch_room, bitmaps_have_their_own_budget)
{
    cr_assert_eq(members[1].node->kv->watches.mark_bytes_max, 16 * MIB);
}
