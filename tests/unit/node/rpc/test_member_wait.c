/* Membership calls and the Raft configuration behind them. */
#include "node/rpc/member_wait.h"

#include "tests/unit/node/members.h"

#define HEALTHY_MS 5500 /* members accept changes once they were connected for 5 s */

static void open_healthy(uint32_t n)
{
    open_world(n);
    run_until_ready();
    run_ms(HEALTHY_MS);
}

TestSuite(member_wait, .fini = close_world);

static uint64_t id_of(uint32_t number)
{
    return members[number].node->members.self;
}

static void begin_removal(uint64_t id, uint64_t timeout_ms)
{
    Etcdserverpb__MemberRemoveRequest req = ETCDSERVERPB__MEMBER_REMOVE_REQUEST__INIT;

    req.id = id;
    begin("/etcdserverpb.Cluster/MemberRemove", &req, NULL, timeout_ms);
}

static int remove_member(uint64_t id, uint64_t timeout_ms)
{
    begin_removal(id, timeout_ms);
    return wait_answer();
}

static void remove_the_leader_of_two(bool through_itself)
{
    uint32_t leader;

    open_healthy(2);
    leader = leader_number();
    sim_net_set_link_delay(sim_world_net(world), 1, 2, 10 * SIM_MS);
    sim_net_set_link_delay(sim_world_net(world), 2, 1, 10 * SIM_MS);
    connect_to(through_itself ? leader : 3 - leader);

    cr_assert_eq(remove_member(id_of(leader), 20000), GRPC_OK, "%s", answer_text);
    kill_member(leader);

    connect_to(3 - leader);
    cr_expect_eq(put("k", "v"), GRPC_OK, "%s", answer_text);
}

Test(member_wait, the_last_member_serves_once_the_removal_is_acknowledged)
{
    remove_the_leader_of_two(false);
}

Test(member_wait, a_member_acknowledges_its_own_removal)
{
    remove_the_leader_of_two(true);
}

/* The follower applies the command; the leader, which must act on it, does not. */
Test(member_wait, a_pending_removal_times_out_and_a_repeated_call_completes_it)
{
    static const uint64_t timeouts_ms[] = {20000, 500}; /* the server's; the client's */
    uint32_t leader;
    uint64_t id;

    open_healthy(3);
    leader = leader_number();
    keep_leadership(leader);
    id = id_of((leader + 1) % 3 + 1);
    connect_to(leader % 3 + 1);
    for (size_t i = 0; i < ARRAY_LEN(timeouts_ms); i++) {
        begin_removal(id, timeouts_ms[i]);
        run_stalled_ms(leader, 9000);
        cr_assert(answered);
        cr_expect_str_eq(answer_text, api_status_text(API_TIMEOUT));
    }
    begin_removal(0, 20000); /* from a client that no longer knows the ID */
    run_stalled_ms(leader, 9000);
    cr_expect_str_eq(answer_text, api_status_text(API_TIMEOUT));

    cr_expect_eq(remove_member(id, 20000), GRPC_OK, "%s", answer_text);
    cr_expect_eq(raftlog_committed_configuration(members[leader].node->log).n, 2);
    cr_expect_eq(remove_member(id, 20000), GRPC_NOT_FOUND, "%s", answer_text);
    cr_expect_eq(remove_member(0, 20000), GRPC_NOT_FOUND, "%s", answer_text);
}

Test(member_wait, a_leader_with_a_backlog_leaves_the_configuration_alone)
{
    Etcdserverpb__MemberAddRequest req = ETCDSERVERPB__MEMBER_ADD_REQUEST__INIT;
    char url[] = "http://10.0.0.7:2380";
    char *urls[] = {url};
    uint32_t leader;
    uint32_t next;
    uint64_t index;

    open_healthy(3);
    leader = leader_number();
    next = leader % 3 + 1;
    connect_to(leader);
    req.n_peerurls = 1;
    req.peerurls = urls;
    begin("/etcdserverpb.Cluster/MemberAdd", &req, NULL, 20000);
    run_stalled_ms(next, 500);
    cr_assert_eq(wait_answer(), GRPC_OK, "%s", answer_text);
    index = raftlog_configuration(members[leader].node->log)->index;

    cr_assert_eq(raftlog_transfer(members[leader].node->log, id_of(next)), 0);
    run_stalled_ms(next, 2000);
    cr_assert_eq(leader_number(), next);
    run_ms(1000);

    cr_expect_eq(raftlog_configuration(members[next].node->log)->n, 4);
    cr_expect_eq(raftlog_configuration(members[next].node->log)->index, index);
}
