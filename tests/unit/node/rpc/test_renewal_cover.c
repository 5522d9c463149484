/* Renewals while the disks of all members are stalled. */
#include "node/rpc/renewal_cover.h"

#include "node/propose/proposals_private.h"
#include "raftlog/lease_bugs.h"
#include "sharing.pb-c.h"
#include "tests/unit/node/lease_users.h"

#define LEASE      7
#define OTHER      8
#define PAUSE_MS   500 /* cluster time runs for so long into a stall */
#define TIMEOUT_MS 7000

static uint32_t leader;
static uint32_t follower;

static void open_three(void)
{
    open_leases(3);
    run_ms(3000);
    leader = leader_number();
    follower = leader % 3 + 1;
    connect_to(leader);
}

TestSuite(renewal_cover, .init = open_three, .fini = close_leases);

static uint64_t now_ms(void)
{
    return sim_world_now(world) / SIM_MS;
}

static void stall_ms(uint64_t ms)
{
    for (uint32_t i = 1; i <= 3; i++) {
        sim_host_stall(members[i].host, sim_world_now(world) + ms * SIM_MS);
    }
}

static void stall_with_lease(uint32_t at, int64_t ttl, uint64_t age_ms)
{
    cr_assert_eq(grant(LEASE, ttl), GRPC_OK, "%s", answer_text);
    keep_at(at, false);
    run_ms(age_ms);
    stall_ms(600000);
}

/* The milliseconds until the next answer, or the end of the stream. */
static uint64_t await_keeper(void)
{
    uint64_t began_ms = now_ms();
    size_t before = n_kept;

    while (n_kept == before && !keeper_ended) {
        cr_assert_lt(now_ms(), began_ms + 100000);
        run_ms(10);
    }
    return now_ms() - began_ms;
}

static void assert_renewed_after(int64_t ttl, uint64_t wait_ms)
{
    uint64_t waited_ms;

    keep(LEASE);
    waited_ms = await_keeper();
    cr_assert_not(keeper_ended, "%s", keeper_text);
    cr_assert_eq(kept[n_kept - 1].ttl, ttl);
    cr_assert_geq(waited_ms, wait_ms);
    cr_assert_leq(waited_ms, wait_ms + PAUSE_MS + 200);
}

static void assert_times_out(void)
{
    size_t before = n_kept;
    uint64_t waited_ms;

    keep(LEASE);
    waited_ms = await_keeper();
    cr_assert(keeper_ended && n_kept == before);
    cr_assert_eq(keeper_code, GRPC_UNAVAILABLE);
    cr_assert(waited_ms >= TIMEOUT_MS - 20 && waited_ms <= TIMEOUT_MS + 50, "%llu ms",
              (unsigned long long)waited_ms);
}

static void set_link_cut(uint32_t number, bool cut)
{
    for (uint32_t other = 1; other <= 3; other++) {
        sim_net_cut(sim_world_net(world), number, other, cut);
        sim_net_cut(sim_world_net(world), other, number, cut);
    }
}

/* ---- the rule ---- */

Test(renewal_cover, each_renewal_waits_for_the_age_of_its_lease_on_any_member)
{
    stall_with_lease(leader, 10, 3300);
    for (uint32_t i = 0; i < 9; i++) {
        keep_at(i % 3 + 1, true);
        assert_renewed_after(10, 3300);
    }
}

Test(renewal_cover, an_answer_promises_no_more_than_is_committed)
{
    uint64_t sent_ms;

    stall_with_lease(follower, 10, 3300);
    sent_ms = now_ms();
    keep(LEASE);
    await_keeper();
    cr_assert(n_kept == 1 && kept[0].ttl == 10);
    cr_assert_geq(now_ms() +
                      kv_lease_left_ms(members[leader].node->kv, LEASE,
                                       raftlog_cluster_ms(members[leader].node->log)),
                  sent_ms + 10000 - 5);
}

Test(renewal_cover, a_healthy_member_starts_no_read)
{
    cr_assert_eq(grant(LEASE, 10), GRPC_OK);
    keep_at(follower, false);
    for (int i = 0; i < 10; i++) {
        cr_assert_eq(keep_once(LEASE), 10);
        run_ms(1000);
    }
    cr_assert_eq(members[follower].node->cover.asked_ms, 0);
}

Test(renewal_cover, thousands_of_leases_on_one_stream_are_answered_in_order)
{
    for (int64_t id = 1; id <= 3000; id++) {
        cr_assert_eq(grant(id, 20), GRPC_OK);
    }
    keep_at(follower, false);
    stall_ms(600000);
    for (int64_t id = 3000; id > 0; id--) {
        keep(id);
    }
    run_ms(TIMEOUT_MS + 3000);
    cr_assert_eq(n_kept, 3000, "%zu: %s", n_kept, keeper_text);
    for (size_t i = 0; i < n_kept; i++) {
        cr_assert(kept[i].id == 3000 - (int64_t)i && kept[i].ttl == 20);
    }
}

Test(renewal_cover, a_quorum_suffices)
{
    kill_member(follower % 3 + 1);
    stall_with_lease(follower, 10, 3300);
    for (int i = 0; i < 6; i++) {
        assert_renewed_after(10, 3300);
    }
}

Test(renewal_cover, writes_that_fill_the_log_meanwhile_cost_no_renewal)
{
    static uint8_t payload[MIB];
    struct raftlog *log = members[leader].node->log;
    uint64_t index;

    stall_with_lease(follower, 10, 3300);
    while (raftlog_propose(log, slice_of(payload, sizeof(payload)), &index) == 0) {
        run_ms(5);
    }
    for (int i = 0; i < 6; i++) {
        assert_renewed_after(10, 3300);
    }
}

Test(renewal_cover, an_isolated_leader_answers_nothing)
{
    stall_with_lease(leader, 10, 100);
    set_link_cut(leader, true);
    keep(LEASE);
    await_keeper();
    cr_assert(keeper_ended && n_kept == 0);
}

Test(renewal_cover, a_member_whose_state_differs_answers_nothing)
{
    stall_with_lease(follower, 10, 100);
    members[follower].node->state_check.corrupt = true;
    assert_times_out();
}

Test(renewal_cover, under_a_leader_of_0_10_a_renewal_times_out)
{
    node_set_lease_bugs(members[leader].node, LEASE_BUGS_OF_0_10);
    stall_with_lease(follower, 30, 10000);
    assert_times_out();
}

/* ---- refusals ---- */

static void assert_gone_at_once(void)
{
    keep_at(follower, false);
    stall_ms(600000);
    keep(LEASE);
    cr_assert_lt(await_keeper(), 700);
    cr_assert(n_kept == 1 && kept[0].ttl == 0, "%s", keeper_text);
}

Test(renewal_cover, a_revoked_lease_is_reported_at_the_first_read)
{
    cr_assert_eq(grant(LEASE, 10), GRPC_OK);
    cr_assert_eq(revoke(LEASE), GRPC_OK);
    assert_gone_at_once();
}

Test(renewal_cover, a_closed_lease_is_not_renewed)
{
    Kvd__V1__EndUserLeaseRequest req = KVD__V1__END_USER_LEASE_REQUEST__INIT;

    cr_assert_eq(grant(LEASE, 10), GRPC_OK);
    cr_assert_eq(put_with("lock/7", LEASE), GRPC_OK);
    enable_authentication();
    req.user = (char *)"ann";
    req.lease = LEASE;
    as_root("/kvd.v1.Sharing/EndUserLease", &req,
            &kvd__v1__end_user_lease_response__descriptor);
    assert_gone_at_once();
    cr_assert(exists_at(follower, LEASE));
}

Test(renewal_cover, a_user_without_the_permission_is_denied)
{
    Etcdserverpb__AuthUserRevokeRoleRequest req =
        ETCDSERVERPB__AUTH_USER_REVOKE_ROLE_REQUEST__INIT;

    cr_assert_eq(grant(LEASE, 10), GRPC_OK);
    cr_assert_eq(put_with("key", LEASE), GRPC_OK);
    enable_authentication();
    req.name = (char *)"ann";
    req.role = (char *)"root";
    as_root("/etcdserverpb.Auth/UserRevokeRole", &req,
            &etcdserverpb__auth_user_revoke_role_response__descriptor);
    keep_at(follower, false);
    stall_ms(600000);
    keep(LEASE);
    cr_assert_lt(await_keeper(), 700);
    cr_assert(n_kept == 0 && keeper_code == GRPC_PERMISSION_DENIED, "%s", keeper_text);
}

/* The follower's read is answered before the grant, but ends after the renewal arrives.
 */
Test(renewal_cover, a_read_before_the_arrival_is_not_used)
{
    cr_assert_eq(grant(OTHER, 10), GRPC_OK);
    keep_at(follower, false);
    sim_net_set_link_delay(sim_world_net(world), leader, follower, 800 * SIM_MS);
    keep(OTHER);
    run_ms(600);
    cr_assert(members[follower].node->cover.is_reading);
    cr_assert_eq(grant(LEASE, 10), GRPC_OK);
    keep(LEASE);
    run_ms(2000);
    cr_assert(n_kept == 2 && kept[1].ttl == 10, "%s", keeper_text);
}

/* ---- waits beyond the timeout ---- */

Test(renewal_cover, a_lease_at_risk_outlasts_the_timeout)
{
    stall_with_lease(follower, 30, 10000);
    assert_renewed_after(30, 10000);
    assert_renewed_after(30, 10000);
}

Test(renewal_cover, a_long_lease_times_out_until_the_stall_puts_it_at_risk)
{
    stall_with_lease(follower, 60, 10000);
    for (int i = 0; i < 3; i++) {
        assert_times_out();
        keep_at(i % 3 + 1, false);
    }
    assert_renewed_after(60, 10000);
}

Test(renewal_cover, a_wait_that_is_longer_than_the_rest_of_the_lease_times_out)
{
    stall_with_lease(follower, 60, 50000);
    assert_times_out();
}

Test(renewal_cover, the_timeout_of_one_stream_spares_another_of_the_same_command)
{
    Etcdserverpb__LeaseKeepAliveRequest req =
        ETCDSERVERPB__LEASE_KEEP_ALIVE_REQUEST__INIT;

    cr_assert_eq(grant(OTHER, 3600), GRPC_OK);
    stall_with_lease(follower, 30, 10000);
    connect_to(follower);
    drop_answer();
    req.id = OTHER;
    sim_host_freeze(members[follower].host, sim_world_now(world) + 20 * SIM_MS);
    sim_rpc_begin(&client, "/etcdserverpb.Lease/LeaseKeepAlive", false);
    sim_rpc_send(&client, &req.base);
    keep(LEASE);
    run_ms(200);
    cr_assert_eq(members[follower].node->renewals.n, 2);
    cr_assert_eq(members[follower].node->renewals.n_submitted, 1);
    run_ms(TIMEOUT_MS);
    cr_assert(answered && answer_code == GRPC_UNAVAILABLE);
    await_keeper();
    cr_assert(n_kept == 1 && kept[0].ttl == 30, "%s", keeper_text);
}

/* The younger lease is not at risk, and its timeout falls into the older one's wait. */
Test(renewal_cover, a_younger_lease_does_not_end_the_stream_of_one_at_risk)
{
    cr_assert_eq(grant(OTHER, 60), GRPC_OK);
    run_ms(12000);
    stall_with_lease(follower, 60, 8000);
    keep(OTHER);
    run_ms(12000);
    keep(LEASE);
    run_ms(9000);
    cr_assert(n_kept == 2 && !keeper_ended, "%s", keeper_text);
    cr_assert(kept[0].ttl == 60 && kept[1].ttl == 60);
}

Test(renewal_cover, an_equal_wait_does_not_end_the_stream_of_a_lease_at_risk)
{
    cr_assert_eq(grant(OTHER, 3600), GRPC_OK);
    cr_assert_eq(grant(LEASE, 30), GRPC_OK);
    keep_at(follower, false);
    keep(OTHER);
    keep(LEASE);
    run_ms(10000);
    stall_ms(600000);
    keep(OTHER);
    keep(LEASE);
    run_ms(11000);
    cr_assert(n_kept == 4 && !keeper_ended, "%s", keeper_text);
}

Test(renewal_cover, a_much_longer_wait_does_not_hold_up_a_lease_at_risk)
{
    cr_assert_eq(grant(OTHER, 3600), GRPC_OK);
    run_ms(60000);
    stall_with_lease(follower, 10, 1000);
    keep(OTHER);
    keep(LEASE);
    cr_assert_leq(await_keeper(), TIMEOUT_MS + 50);
    cr_assert(keeper_ended);
}

static void wait_beyond_the_timeout(uint64_t stall_for_ms)
{
    stall_with_lease(follower, 60, 25000);
    stall_ms(stall_for_ms);
    keep(LEASE);
    run_ms(TIMEOUT_MS + 500);
    cr_assert(!keeper_ended && n_kept == 0, "%s", keeper_text);
}

Test(renewal_cover, the_wait_ends_with_the_stall)
{
    wait_beyond_the_timeout(TIMEOUT_MS + 1000);
    cr_assert_lt(await_keeper(), 1000);
    cr_assert(n_kept == 1 && kept[0].ttl == 60, "%s", keeper_text);
}

Test(renewal_cover, the_wait_ends_when_the_reads_fail)
{
    wait_beyond_the_timeout(600000);
    sim_net_cut(sim_world_net(world), follower, leader, true);
    cr_assert_leq(await_keeper(), 3100);
    cr_assert(keeper_ended && n_kept == 0);
    cr_assert(list_empty(&members[follower].node->renewals.overdue));
}

/* The follower never forwards it. */
Test(renewal_cover, the_wait_ends_when_cluster_time_runs_without_the_command)
{
    stall_with_lease(follower, 60, 25000);
    stall_ms(TIMEOUT_MS + 1000);
    members[follower].node->proposals->hold_until_ms = UINT64_MAX;
    keep(LEASE);
    run_ms(TIMEOUT_MS + 500);
    cr_assert_not(keeper_ended, "%s", keeper_text);
    cr_assert_leq(await_keeper(), TIMEOUT_MS + 1500);
    cr_assert(keeper_ended && n_kept == 0);
}

Test(renewal_cover, a_client_that_leaves_meanwhile_leaves_nothing_behind)
{
    wait_beyond_the_timeout(600000);
    sim_rpc_drop(&keeper);
    run_ms(100);
    cr_assert_not(renewals_are_pending(&members[follower].node->renewals));
}

/* The leak sanitizer checks the rest. */
Test(renewal_cover, a_member_can_close_meanwhile)
{
    wait_beyond_the_timeout(600000);
    kill_member(follower);
    run_ms(100);
    cr_assert(keeper_ended && n_kept == 0);
}
