/* A lease never expires because the cluster delayed or rejected its renewal. */
#include "tests/unit/node/leases.h"

#define LEASE    7
#define TTL_S    2
#define RENEW_MS 600

static uint32_t leader;
static uint32_t follower;

static void open_three(void)
{
    open_leases(3);
    leader = leader_number();
    follower = leader % 3 + 1;
    connect_to(leader);
    cr_assert_eq(grant(LEASE, TTL_S), GRPC_OK, "%s", answer_text);
}

TestSuite(lease_overload, .init = open_three, .fini = close_leases);

static void set_limits(uint64_t apply_lag, uint64_t waiting_bytes)
{
    for (uint32_t i = 1; i <= n_members; i++) {
        raftlog_set_limits(members[i].node->log, apply_lag, waiting_bytes);
    }
}

/* The lease is still there, and expires as usual once nobody renews it. */
static void expect_alive_then_expired(void)
{
    run_ms(200);
    keep_at(follower, false);
    cr_expect_eq(keep_once(LEASE), TTL_S);
    run_ms(TTL_S * 1000 + 100);
    cr_expect_eq(keep_once(LEASE), 0);
}

Test(lease_overload, a_leader_with_a_backlog_accepts_renewals)
{
    keep_leadership(leader);
    set_limits(2, MIB);
    keep_at(follower, false);
    for (size_t i = 0; i < 20; i++) {
        keep(LEASE);
        run_stalled_ms(leader, RENEW_MS);
        cr_assert_eq(n_kept, i + 1, "%s", keeper_text);
        cr_assert_eq(kept[i].ttl, TTL_S);
    }
    connect_to(follower);
    cr_expect_eq(put("k", "v"), GRPC_RESOURCE_EXHAUSTED, "%s", answer_text);
    expect_alive_then_expired();
}

/* Many clients send the next keep-alive only when the previous one is answered. */
Test(lease_overload, lease_time_waits_for_a_leader_that_cannot_answer)
{
    keep_leadership(leader);
    keep_at(leader, false);
    keep(LEASE);
    run_stalled_ms(leader, 6000);
    cr_assert_eq(n_kept, 0);
    expect_alive_then_expired();
}

Test(lease_overload, renewals_pass_a_log_that_has_no_room_for_writes)
{
    set_limits(LIMIT_APPLY_LAG, 1);
    cr_expect_eq(put("k", "v"), GRPC_RESOURCE_EXHAUSTED, "%s", answer_text);
    keep_at(follower, false);
    for (int i = 0; i < 10; i++) {
        cr_assert_eq(keep_once(LEASE), TTL_S);
        run_ms(RENEW_MS);
    }
    expect_alive_then_expired();
}

/* More renewals than LIMIT_RENEW_BATCHES wait for their answers, for longer than the TTL.
 * After three seconds, the member ends the stream, and this client returns to it. */
Test(lease_overload, a_follower_with_a_backlog_keeps_forwarding_renewals)
{
    int ended = 0;

    keep_at(follower, false);
    for (int i = 0; i < 300; i++) {
        keep(LEASE);
        run_stalled_ms(follower, 20);
        if (keeper_ended) {
            cr_assert_geq(i * 20, 2800, "%s", keeper_text);
            cr_assert_eq(keeper_code, GRPC_UNAVAILABLE, "%s", keeper_text);
            ended++;
            keep_at(follower, false);
        }
    }
    cr_expect_gt(ended, 0);
    expect_alive_then_expired();
}

Test(lease_overload, a_follower_far_behind_renews_and_sends_the_client_away)
{
    int ended = 0;

    set_limits(1, MIB);
    for (int i = 0; i < 15; i++) {
        keep_at(follower, false);
        keep(LEASE + 1); /* the lease is not the first on its stream */
        run_stalled_ms(follower, 10);
        keep(LEASE);
        run_stalled_ms(follower, RENEW_MS);
        ended += keeper_ended && keeper_code == GRPC_RESOURCE_EXHAUSTED;
    }
    cr_expect_geq(ended, 10);
    expect_alive_then_expired();
}

Test(lease_overload, full_disks_pause_lease_time_also_for_the_next_leader)
{
    for (uint32_t i = 1; i <= n_members; i++) {
        members[i].disk.space = 0;
    }
    run_ms(10000);
    kill_member(leader);
    for (uint32_t i = 1; i <= n_members; i++) {
        members[i].disk.space = GIB;
    }
    while (leader_number() == 0) {
        run_ms(10);
    }
    expect_alive_then_expired();
}

/* It keeps its state and its leadership, while the others serve the clients. */
Test(lease_overload, leases_expire_under_a_leader_that_has_given_up_reseeding)
{
    struct node *node = members[leader].node;

    node->reseed.state = RESEED_GIVEN_UP;
    kv_set_plants(node->kv, KV_PLANT_LOSES_NEXT);
    connect_to(follower);
    cr_assert_eq(put("k", "v"), GRPC_OK, "%s", answer_text);
    keep_at(follower, false);
    for (int i = 0; i < 10; i++) {
        cr_assert_eq(keep_once(LEASE), TTL_S);
        run_ms(RENEW_MS);
    }
    cr_assert(state_check_stops(&node->state_check));
    cr_assert_eq(leader_number(), leader);
    expect_alive_then_expired();
}
