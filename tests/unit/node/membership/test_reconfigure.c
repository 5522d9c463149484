/* When members become voters, and when they leave. */
#include "node/membership/reconfigure.h"

#include "tests/unit/node/hung_lane.h"
#include "tests/unit/node/members.h"

#define CONNECTED_MS                                                                     \
    6000 /* members are added to those that were connected for a while                   \
          */
#define VALUE_BYTES (64 * KIB)
#define N_VALUES    400
#define NS_PER_BYTE 100 /* so the new member needs seconds for these values */

static void two(void)
{
    open_world(2);
    run_until_ready();
    connect_to(1);
}

static void three(void)
{
    open_world(3);
    run_until_ready();
}

TestSuite(reconfigure, .init = two, .fini = close_world, .timeout = 60);
TestSuite(reconfigure_three, .init = three, .fini = close_world, .timeout = 60);

static void remove_member(uint32_t number)
{
    Etcdserverpb__MemberRemoveRequest req = ETCDSERVERPB__MEMBER_REMOVE_REQUEST__INIT;

    req.id = members[number].node->members.self;
    cr_assert_eq(ask("/etcdserverpb.Cluster/MemberRemove", &req, NULL), GRPC_OK, "%s",
                 answer_text);
}

static void add_member(uint32_t number)
{
    Etcdserverpb__MemberAddRequest req = ETCDSERVERPB__MEMBER_ADD_REQUEST__INIT;
    char *url = members[number].config.advertise_peer.items[0].text;

    req.n_peerurls = 1;
    req.peerurls = &url;
    cr_assert_eq(ask("/etcdserverpb.Cluster/MemberAdd", &req, NULL), GRPC_OK, "%s",
                 answer_text);
}

static void put_much(void)
{
    char *value = mem_zero(VALUE_BYTES + 1);

    memset(value, 'v', VALUE_BYTES);
    for (int i = 0; i < N_VALUES; i++) {
        cr_assert_eq(put("much", value), GRPC_OK, "%s", answer_text);
    }
    free(value);
}

/* Once the second member is a voter, every write needs it. */
Test(reconfigure, writes_do_not_wait_for_a_new_member_to_catch_up)
{
    uint64_t end;

    run_ms(CONNECTED_MS);
    remove_member(2);
    run_ms(3000);
    lose_disk(2);
    put_much();
    sim_net_set_speed(sim_world_net(world), NS_PER_BYTE);
    add_member(2);
    members[2].config.cluster_new = false;
    start_joining(2);
    end = sim_world_now(world) + 30000 * SIM_MS;
    while (membership_voters(&members[1].node->members) == 1) {
        uint64_t before = sim_world_now(world);

        cr_assert_eq(put("k", "v"), GRPC_OK, "%s", answer_text);
        cr_assert_leq(sim_world_now(world) - before, 200 * SIM_MS);
        cr_assert_lt(before, end, "it never gets its vote");
    }
    for (int i = 0; i < 20; i++) {
        uint64_t before = sim_world_now(world);

        cr_assert_eq(put("k", "v"), GRPC_OK, "%s", answer_text);
        cr_assert_leq(sim_world_now(world) - before, 200 * SIM_MS);
    }
}

/* The silent voter may only be refusing the removed leader's key. */
Test(reconfigure_three, a_removed_leader_hands_over_although_a_voter_is_silent)
{
    Etcdserverpb__MemberRemoveRequest req = ETCDSERVERPB__MEMBER_REMOVE_REQUEST__INIT;
    uint32_t removed = leader_number();
    uint32_t successor = removed % 3 + 1;

    members[successor].config.strict_reconfig = false;
    kill_member(successor % 3 + 1);
    run_ms(1000);
    connect_to(successor);

    req.id = members[removed].node->members.self;
    begin("/etcdserverpb.Cluster/MemberRemove", &req, NULL, 1000);
    run_ms(2000);

    cr_assert_eq(leader_number(), successor);
    connect_to(successor);
    cr_assert_eq(put("k", "v"), GRPC_OK, "the removed member must still vote");
}

/* The new leader has a removal in its configuration, but has not applied it. */
Test(reconfigure_three, a_leader_with_an_old_member_list_undoes_no_change)
{
    uint32_t first = leader_number();
    uint32_t next = first % 3 + 1;
    struct node *node = members[next].node;
    uint64_t index;

    run_ms(CONNECTED_MS);
    hang_lane(next, ENV_LANE_MARK);
    keep_leadership(next);
    connect_to(first);
    remove_member(next % 3 + 1);
    kill_member(next % 3 + 1);
    run_ms(100);
    cr_expect_eq(raftlog_configuration(node->log)->n, 2);
    index = raftlog_configuration(node->log)->index;

    cr_expect_eq(raftlog_transfer(members[first].node->log, node->members.self), 0);
    run_ms(200);
    cr_expect(node->status.ready);
    cr_expect_eq(node->members.n, 3);

    resume_lane();
    run_ms(200);
    cr_expect_eq(node->members.n, 2);
    cr_expect_eq(raftlog_configuration(node->log)->index, index);
}
