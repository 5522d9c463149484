/* A write whose leader fails is applied exactly once, by the next leader. */
#include "node/propose/own_command.h"
#include "node/propose/proposals_private.h"
#include "tests/sim/world/sim_net.h"
#include "tests/unit/node/members.h"

static void three(void)
{
    open_world(3);
    run_until_ready();
}

TestSuite(resubmit, .init = three, .fini = close_world);

static void begin_put(void)
{
    Etcdserverpb__PutRequest req = ETCDSERVERPB__PUT_REQUEST__INIT;

    req.key = (ProtobufCBinaryData){.data = (uint8_t *)"k", .len = 1};
    begin("/etcdserverpb.KV/Put", &req, &etcdserverpb__put_response__descriptor, 20000);
}

/* How often it was written. */
static int64_t version(void)
{
    cr_assert_eq(get("k", false), GRPC_OK, "%s", answer_text);
    return got()->n_kvs == 0 ? 0 : got()->kvs[0]->version;
}

static void cut_off(uint32_t member, bool cut)
{
    for (uint32_t i = 1; i <= n_members; i++) {
        if (i != member) {
            sim_net_cut(sim_world_net(world), i, member, cut);
            sim_net_cut(sim_world_net(world), member, i, cut);
        }
    }
}

/* The leader dies at any point of a write that was sent to a follower. */
Test(resubmit, a_write_through_a_follower_outlives_the_leader)
{
    for (uint64_t i = 0; i < 40; i++) {
        uint32_t leader = leader_number();
        uint64_t begun;

        connect_to(leader % 3 + 1);
        begun = sim_world_now(world);
        begin_put();
        while (sim_world_step(world, begun + i * 50 * SIM_US)) {
        }
        kill_member(leader);
        cr_assert_eq(wait_answer(), GRPC_OK, "%s", answer_text);
        cr_assert_lt(sim_world_now(world) - begun, 300 * SIM_MS);
        cr_assert_eq(version(), (int64_t)i + 1);
        start_member(leader);
        run_until_ready();
    }
}

static struct raftlog_status status_of(uint32_t member)
{
    struct raftlog_status status;

    raftlog_get_status(members[member].node->log, &status);
    return status;
}

/* A follower that has voted in the new term holds the write until it hears the winner. */
Test(resubmit, a_write_after_a_transfer_is_applied_by_the_next_leader)
{
    uint32_t old = leader_number();
    uint32_t follower = old % 3 + 1;
    uint32_t next = follower % 3 + 1;
    uint64_t term = status_of(old).term;
    uint64_t begun;

    connect_to(follower);
    cr_assert_eq(raftlog_transfer(members[old].node->log, status_of(next).id), 0);
    begun = sim_world_now(world);
    while (status_of(follower).term == term) {
        cr_assert(sim_world_step(world, begun + 5000 * SIM_MS));
    }
    cr_assert_eq(status_of(follower).leader, 0);
    sim_net_cut(sim_world_net(world), next, follower, true);
    sim_net_cut(sim_world_net(world), old, follower, true);
    begun = sim_world_now(world);
    begin_put();
    run_ms(20);
    sim_net_cut(sim_world_net(world), next, follower, false);

    cr_assert_eq(wait_answer(), GRPC_OK, "%s", answer_text);
    cr_expect_lt(sim_world_now(world) - begun, 500 * SIM_MS, "%d ms",
                 (int)((sim_world_now(world) - begun) / SIM_MS));
    cr_assert_eq(version(), 1);
}

/* The old leader's refusal arrives while the new leader's copy is still in flight. */
Test(resubmit, a_write_during_a_transfer_over_slow_links_is_applied_once)
{
    struct sim_net *net = sim_world_net(world);

    for (int64_t i = 0; i < 60; i++) {
        uint32_t old = leader_number();
        uint32_t follower = old % 3 + 1;
        uint32_t next = follower % 3 + 1;

        connect_to(follower);
        for (uint32_t from = 1; from <= 3; from++) {
            for (uint32_t to = 1; to <= 3; to++) {
                sim_net_set_link_delay(net, from, to, (to == old ? 130 : 30) * SIM_MS);
            }
        }
        cr_assert_eq(raftlog_transfer(members[old].node->log, status_of(next).id), 0);
        sim_host_wake(members[old].host);
        run_ms(5 * (uint64_t)i);
        begin_put();
        cr_assert_eq(wait_answer(), GRPC_OK, "%s", answer_text);
        run_ms(600);
        cr_assert_eq(version(), i + 1);
    }
}

/* Its entry has been overwritten by the time the member returns. */
Test(resubmit, a_deposed_leaders_write_is_applied_by_the_next_leader)
{
    uint32_t old = leader_number();

    connect_to(old);
    cut_off(old, true);
    begin_put();
    run_ms(3000);
    cr_assert_not(answered);
    cr_assert_neq(leader_number(), 0);
    cut_off(old, false);

    cr_assert_eq(wait_answer(), GRPC_OK, "%s", answer_text);
    cr_assert_eq(version(), 1);
}

/* Commands forwarded before the leader's links stalled arrive in its next term. */
Test(resubmit, a_leader_rejects_commands_of_an_earlier_term)
{
    struct node *node = members[leader_number()].node;
    uint64_t other = members[leader_number() % 3 + 1].node->members.self;
    Kvd__Peer__Forward frame = KVD__PEER__FORWARD__INIT;
    Kvd__Command__Command command = KVD__COMMAND__COMMAND__INIT;
    Etcdserverpb__PutRequest req = ETCDSERVERPB__PUT_REQUEST__INIT;
    uint64_t sequence = 5;
    uint8_t packed[64];
    ProtobufCBinaryData bytes = {.data = packed};

    req.key = (ProtobufCBinaryData){.data = (uint8_t *)"k", .len = 1};
    command.origin = other;
    command.sequence = sequence;
    command.request_case = KVD__COMMAND__COMMAND__REQUEST_PUT;
    command.put = &req;
    bytes.len = kvd__command__command__pack(&command, packed);
    frame.n_commands = 1;
    frame.commands = &bytes;
    frame.n_sequences = 1;
    frame.sequences = &sequence;
    connect_to(leader_number());

    frame.term = node->status.term - 1;
    proposals_forwarded(node->proposals, other, &frame);
    run_ms(200);
    cr_assert_eq(version(), 0);
    frame.term = node->status.term;
    proposals_forwarded(node->proposals, other, &frame);
    run_ms(200);
    cr_assert_eq(version(), 1);
}

static void expect_ok(struct own_command *own, enum api_status status)
{
    cr_expect_eq(status, API_OK);
}

/* The term does not change, so only the refusal can show that the command is lost. */
Test(resubmit, a_write_sent_to_a_follower_is_refused_and_sent_to_the_leader)
{
    uint32_t sender = leader_number() % 3 + 1;
    struct raftlog_status recipient = status_of(sender % 3 + 1);
    struct proposals *proposals = members[sender].node->proposals;
    Etcdserverpb__PutRequest req = ETCDSERVERPB__PUT_REQUEST__INIT;
    struct own_command own;

    connect_to(sender);
    run_ms(200);
    req.key = (ProtobufCBinaryData){.data = (uint8_t *)"k", .len = 1};
    own_command_init(&own, MIB, expect_ok);
    own_command_submit(&own, proposals, &req.base);
    forward_queued(proposals, recipient.id, recipient.term);
    cr_assert_eq(own.op.state, MACHINE_FORWARDED);
    cr_assert_eq(proposals->batch.n, 0, "it would be sent a second time");
    run_ms(500);

    cr_assert_not(own.under_way);
    cr_assert_eq(version(), 1);
    own_command_close(&own);
}
