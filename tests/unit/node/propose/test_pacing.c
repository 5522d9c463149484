/* A flood of heavy transactions takes turns with other clients. */
#include "api/bytes.h"
#include "node/propose/proposals_private.h"
#include "tests/unit/node/leases.h"

#define N_FLOOD 6
#define N_READS 20 /* of a value of 1 MiB: only one such transaction is submitted */

struct flooder {
    struct sim_rpc rpc;
    bool is_answered;
    int code;
};

static struct flooder flooders[N_FLOOD];
static uint32_t follower;

static void flooder_answered(void *owner, int code, const char *text, struct slice reply)
{
    struct flooder *flooder = owner;

    flooder->is_answered = true;
    flooder->code = code;
}

static void flooder_lost(void *owner)
{
}

static void flooder_changed(void *owner, bool up)
{
}

static const struct sim_rpc_events flooder_events = {
    .answered = flooder_answered, .lost = flooder_lost, .changed = flooder_changed};

static void open_three(void)
{
    char *value = mem_zero(MIB + 1);
    char address[32];

    open_leases(3);
    follower = leader_number() % 3 + 1;
    connect_to(follower);
    cr_assert_eq(put("large", memset(value, 'v', MIB)), GRPC_OK, "%s", answer_text);
    free(value);
    (void)snprintf(address, sizeof(address), "10.0.0.%u:2379", follower);
    for (size_t i = 0; i < N_FLOOD; i++) {
        sim_rpc_open(&flooders[i].rpc, sim_host_env(client_host), &flooder_events,
                     &flooders[i]);
        sim_rpc_connect(&flooders[i].rpc, address);
    }
    run_ms(100);
}

static void close_three(void)
{
    for (size_t i = 0; i < N_FLOOD; i++) {
        sim_rpc_close(&flooders[i].rpc);
    }
    close_leases();
}

TestSuite(pacing, .init = open_three, .fini = close_three);

static void flood(void)
{
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    Etcdserverpb__Compare compare = ETCDSERVERPB__COMPARE__INIT;
    Etcdserverpb__PutRequest write = ETCDSERVERPB__PUT_REQUEST__INIT;
    Etcdserverpb__RequestOp op = ETCDSERVERPB__REQUEST_OP__INIT;
    Etcdserverpb__RequestOp *ops[] = {&op};
    Etcdserverpb__Compare *compares[N_READS];

    compare.key = api_bytes(slice_str("large"));
    compare.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE;
    compare.result = ETCDSERVERPB__COMPARE__COMPARE_RESULT__GREATER;
    for (size_t i = 0; i < N_READS; i++) {
        compares[i] = &compare;
    }
    write.key = api_bytes(slice_str("heavy"));
    op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    op.request_put = &write;
    txn.compare = compares;
    txn.n_compare = N_READS;
    txn.success = ops;
    txn.n_success = 1;
    for (size_t i = 0; i < N_FLOOD; i++) {
        sim_rpc_call(&flooders[i].rpc, "/etcdserverpb.KV/Txn", &txn.base, 60000);
    }
}

static size_t count_answers(int code)
{
    size_t n = 0;

    for (size_t i = 0; i < N_FLOOD; i++) {
        n += flooders[i].is_answered && flooders[i].code == code;
    }
    return n;
}

static int64_t heavy_applied(void)
{
    cr_assert_eq(get("heavy", false), GRPC_OK, "%s", answer_text);
    return got()->n_kvs > 0 ? got()->kvs[0]->version : 0;
}

Test(pacing, a_light_write_passes_a_flood_of_heavy_ones)
{
    Etcdserverpb__PutRequest light = ETCDSERVERPB__PUT_REQUEST__INIT;
    int64_t before = kv_revision(members[follower].node->kv);

    light.key = api_bytes(slice_str("light"));
    light.prev_kv = true;
    flood();
    run_stalled_ms(follower, 200);
    begin("/etcdserverpb.KV/Put", &light, &etcdserverpb__put_response__descriptor, 20000);
    run_stalled_ms(follower, 200);

    cr_assert_eq(wait_answer(), GRPC_OK, "%s", answer_text);
    cr_expect_eq(((Etcdserverpb__PutResponse *)answer_reply)->header->revision,
                 before + 2);
    run_ms(1000);
    cr_expect_eq(count_answers(GRPC_OK), N_FLOOD);
    cr_expect_eq(heavy_applied(), N_FLOOD);
}

Test(pacing, heavy_commands_rest_after_a_long_command_of_another_member)
{
    struct proposals *proposals = members[follower].node->proposals;
    uint64_t now_ms = env_mono_ms(members[follower].node->env);

    proposals->entry_ms = now_ms - 500;
    pacing_busy(proposals);
    flood();
    run_ms(450);

    cr_expect_eq(count_answers(GRPC_OK), 0);
    run_ms(1000);
    cr_expect_eq(count_answers(GRPC_OK), N_FLOOD);
}

/* Those that were submitted have an unknown outcome. */
Test(pacing, a_command_that_is_held_for_too_long_is_rejected_and_not_applied)
{
    size_t n_rejected;

    flood();
    run_stalled_ms(follower, 8000);
    run_ms(1000);
    n_rejected = count_answers(GRPC_RESOURCE_EXHAUSTED);

    cr_expect_geq(n_rejected, N_FLOOD - 2);
    cr_expect_eq(heavy_applied(), N_FLOOD - n_rejected);
}

Test(pacing, a_held_command_whose_client_left_is_not_applied)
{
    flood();
    run_stalled_ms(follower, 200);
    for (size_t i = 0; i < N_FLOOD; i++) {
        sim_rpc_drop(&flooders[i].rpc);
    }
    run_stalled_ms(follower, 200);
    run_ms(1000);

    cr_expect_eq(heavy_applied(), 1);
    cr_expect_eq(proposals_pending(members[follower].node->proposals), 0);
}
