/* A renewal that a peer connection has lost is repeated, and judged when it is applied.
 * A stranded one ends its stream early only for a lease at risk. */
#include "node/propose/proposals_private.h"
#include "sharing.pb-c.h"
#include "tests/unit/node/lease_users.h"

#define LEASE 7
#define TTL_S 10
#define LONG_LEASE 60 /* also its TTL */

static uint32_t leader;
static uint32_t follower;

static void open_three(void)
{
    open_leases(3);
    run_ms(3000);
    leader = leader_number();
    follower = leader % 3 + 1;
    connect_to(leader);
    cr_assert_eq(grant(LEASE, TTL_S), GRPC_OK, "%s", answer_text);
}

TestSuite(stranded, .init = open_three, .fini = close_leases);

static void lose_renewal(int64_t id)
{
    keep_at(follower, false);
    sim_net_cut(sim_world_net(world), follower, leader, true);
    keep(id);
    run_ms(100);
    cr_assert(n_kept == 0 && !keeper_ended, "%s", keeper_text);
}

static void reconnect(void)
{
    sim_net_reset(sim_world_net(world), follower, leader);
    sim_net_heal(sim_world_net(world));
    run_ms(300);
}

static void forget_connection(void)
{
    sim_net_forget(sim_world_net(world), follower, leader);
    sim_net_heal(sim_world_net(world));
}

static uint64_t deadline_ms(void)
{
    return kv_lease_deadline_ms(members[leader].node->kv);
}

Test(stranded, a_forgotten_connection_is_replaced_and_its_renewal_answered_once)
{
    uint64_t before = deadline_ms();

    lose_renewal(LEASE);
    forget_connection();
    run_ms(3500);
    cr_assert_eq(n_kept, 1, "%s", keeper_text);
    cr_assert_eq(kept[0].ttl, TTL_S);
    cr_assert_gt(deadline_ms(), before);
}

Test(stranded, an_old_renewal_is_not_repeated)
{
    uint64_t before = deadline_ms();

    lose_renewal(LEASE);
    forget_connection();
    sim_host_freeze(members[follower].host, sim_world_now(world) + 4 * SIM_S);
    run_ms(5000);
    cr_assert(keeper_ended && n_kept == 0);
    cr_assert_eq(deadline_ms(), before);
}

/* The follower hears of the deletion, or does not, before it repeats the renewal. */
static void check_deleted_user(bool is_heard)
{
    Etcdserverpb__AuthUserDeleteRequest req =
        ETCDSERVERPB__AUTH_USER_DELETE_REQUEST__INIT;
    uint64_t before = deadline_ms();

    enable_authentication();
    lose_renewal(LEASE);
    if (!is_heard) {
        sim_net_cut(sim_world_net(world), leader, follower, true);
    }
    req.name = (char *)"ann";
    as_root("/etcdserverpb.Auth/UserDelete", &req,
            &etcdserverpb__auth_user_delete_response__descriptor);
    run_ms(50);
    reconnect();
    cr_assert(keeper_ended && n_kept == 0);
    cr_assert_eq(proposals_pending(members[follower].node->proposals), 0);
    cr_assert_eq(deadline_ms(), before);
}

Test(stranded, the_copy_of_a_deleted_user_renews_nothing)
{
    check_deleted_user(true);
}

Test(stranded, that_also_holds_if_the_member_has_missed_the_deletion)
{
    check_deleted_user(false);
}

Test(stranded, a_copy_does_not_renew_a_closed_lease)
{
    Kvd__V1__EndUserLeaseRequest req = KVD__V1__END_USER_LEASE_REQUEST__INIT;
    uint64_t before = deadline_ms();

    cr_assert_eq(put_with("lock/7", LEASE), GRPC_OK);
    enable_authentication();
    lose_renewal(LEASE);
    req.user = (char *)"ann";
    req.lease = LEASE;
    as_root("/kvd.v1.Sharing/EndUserLease", &req,
            &kvd__v1__end_user_lease_response__descriptor);
    reconnect();
    cr_assert_eq(n_kept, 1, "%s", keeper_text);
    cr_assert_eq(kept[0].ttl, 0);
    cr_assert_eq(deadline_ms(), before);
}

/* As any renewal that arrives after the second grant. */
Test(stranded, a_copy_reports_the_ttl_of_an_id_that_was_granted_again)
{
    lose_renewal(LEASE);
    cr_assert_eq(revoke(LEASE), GRPC_OK);
    cr_assert_eq(grant(LEASE, 3), GRPC_OK);
    reconnect();
    cr_assert_eq(n_kept, 1, "%s", keeper_text);
    cr_assert_eq(kept[0].ttl, 3);
    run_ms(2600);
    cr_assert(exists_at(leader, LEASE));
    run_ms(500);
    cr_assert_not(exists_at(leader, LEASE));
}

Test(stranded, a_lease_with_the_minimum_ttl_survives_resets)
{
    cr_assert_eq(grant(LEASE + 1, 1), GRPC_OK);
    cr_assert_eq(granted()->ttl, 2);
    for (int i = 0; i < 10; i++) {
        lose_renewal(LEASE + 1);
        reconnect();
        cr_assert(n_kept == 1 && kept[0].ttl == 2, "%s", keeper_text);
        run_ms(300);
        cr_assert_eq(keep_once(LEASE + 1), 2);
        run_ms(600);
    }
}

/* ---- leases that are not at risk ---- */

static void grant_long(int64_t ttl)
{
    cr_assert_eq(grant(LONG_LEASE, ttl), GRPC_OK, "%s", answer_text);
    run_ms(200);
}

/* The follower applies nothing from here on, and knows that it is behind. */
static void fall_behind(void)
{
    keep_at(follower, false);
    run_stalled_ms(follower, 10);
}

static void assert_ended_early(void)
{
    cr_assert(keeper_ended && keeper_code == GRPC_UNAVAILABLE);
    run_ms(100); /* the stall ends */
}

static void assert_long_is_renewed(int64_t ttl)
{
    cr_assert(!keeper_ended && n_kept == 1, "%s", keeper_text);
    cr_assert(kept[0].id == LONG_LEASE && kept[0].ttl == ttl);
}

Test(stranded, a_long_lease_waits_through_a_stall)
{
    grant_long(30);
    fall_behind();
    keep(LONG_LEASE);
    run_stalled_ms(follower, 6000);
    run_ms(300);
    assert_long_is_renewed(30);
}

Test(stranded, a_lease_fails_from_the_moment_when_it_is_at_risk)
{
    grant_long(30);
    run_ms(11000);
    fall_behind();
    keep(LONG_LEASE);
    run_stalled_ms(follower, 4500);
    cr_assert_not(keeper_ended, "%s", keeper_text);
    run_stalled_ms(follower, 700);
    cr_assert_eq(proposals_pending(members[follower].node->proposals), 0);
    assert_ended_early();
}

Test(stranded, a_lease_that_the_member_has_missed_counts_as_at_risk)
{
    fall_behind();
    run_stalled_ms(follower, 300);
    cr_assert_eq(grant(LONG_LEASE, 5), GRPC_OK);
    keep(LONG_LEASE);
    run_stalled_ms(follower, 3200);
    assert_ended_early();
}

Test(stranded, a_short_lease_ends_the_stream_that_it_shares_with_a_long_one)
{
    grant_long(LONG_LEASE);
    fall_behind();
    keep(LONG_LEASE);
    run_stalled_ms(follower, 500);
    keep(LEASE);
    run_stalled_ms(follower, 2900);
    assert_ended_early();
}

Test(stranded, a_long_lease_outlasts_a_short_one_of_the_same_command)
{
    Etcdserverpb__LeaseKeepAliveRequest req =
        ETCDSERVERPB__LEASE_KEEP_ALIVE_REQUEST__INIT;

    grant_long(LONG_LEASE);
    connect_to(follower);
    fall_behind();
    drop_answer();
    req.id = LEASE;
    sim_host_freeze(members[follower].host, sim_world_now(world) + 20 * SIM_MS);
    sim_rpc_begin(&client, "/etcdserverpb.Lease/LeaseKeepAlive", false);
    sim_rpc_send(&client, &req.base);
    keep(LONG_LEASE);
    run_stalled_ms(follower, 200);
    cr_assert_eq(members[follower].node->renewals.n, 2);
    cr_assert_eq(members[follower].node->renewals.n_submitted, 1);

    run_stalled_ms(follower, 3200);
    cr_assert(answered && answer_code == GRPC_UNAVAILABLE);
    run_stalled_ms(follower, 2000);
    run_ms(300);
    assert_long_is_renewed(LONG_LEASE);
}

/* The follower is paused until its renewal is too old to be repeated. */
static void reconnect_late(void)
{
    sim_host_freeze(members[follower].host, sim_world_now(world) + 3600 * SIM_MS);
    sim_net_reset(sim_world_net(world), follower, leader);
    sim_net_heal(sim_world_net(world));
    run_ms(4000);
}

Test(stranded, a_late_reconnection_does_not_fail_a_long_lease_whose_renewal_arrived)
{
    grant_long(LONG_LEASE);
    keep_at(follower, false);
    sim_net_cut(sim_world_net(world), leader, follower, true);
    keep(LONG_LEASE);
    run_ms(100);
    reconnect_late();
    run_ms(1000);
    assert_long_is_renewed(LONG_LEASE);
}

Test(stranded, a_lost_long_renewal_does_not_hold_back_the_answer_for_a_short_lease)
{
    grant_long(LONG_LEASE);
    lose_renewal(LONG_LEASE);
    reconnect_late();
    cr_assert(!keeper_ended && n_kept == 0, "%s", keeper_text);
    keep(LEASE);
    run_ms(300);
    assert_ended_early();
}

/* The copy is queued in time, but then waits for a link or a leader. */
static void delay_copy(void)
{
    struct proposals *proposals = members[follower].node->proposals;

    proposals->hold_until_ms = env_mono_ms(members[follower].node->env) + 4000;
    reconnect();
    run_ms(4000);
    cr_assert(!keeper_ended && n_kept == 0, "%s", keeper_text);
}

Test(stranded, a_delayed_copy_of_a_long_lease_waits_for_the_next_term)
{
    grant_long(LONG_LEASE);
    lose_renewal(LONG_LEASE);
    delay_copy();
    cr_assert_lt(time_left(LONG_LEASE)->ttl, LONG_LEASE - 3, "an old copy was sent");

    raftlog_transfer(members[leader].node->log,
                     members[follower % 3 + 1].node->members.self);
    sim_host_wake(members[leader].host);
    run_ms(1000);
    assert_long_is_renewed(LONG_LEASE);
}
