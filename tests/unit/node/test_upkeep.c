/* The Raft log and compaction on a member with little space. */
/* STAGE = 2 */
#include "node/upkeep.h"

#include "tests/unit/node/leases.h"

#define SMALL_DISK (180 * MIB)

static void one(void)
{
    open_leases(1);
}

TestSuite(upkeep, .init = one, .fini = close_leases, .timeout = 110);

static void restart_with_space(int64_t space)
{
    kill_member(1);
    members[1].disk.space = space;
    start_member(1);
    run_ms(1000);
}

/* The comparison fails, so only the Raft log stores the value. */
static void write_to_log(size_t len)
{
    static uint8_t value[MIB];
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    Etcdserverpb__Compare compare = ETCDSERVERPB__COMPARE__INIT;
    Etcdserverpb__RequestOp op = ETCDSERVERPB__REQUEST_OP__INIT;
    Etcdserverpb__PutRequest req = ETCDSERVERPB__PUT_REQUEST__INIT;
    Etcdserverpb__Compare *compares[] = {&compare};
    Etcdserverpb__RequestOp *ops[] = {&op};

    compare.key = req.key = (ProtobufCBinaryData){1, (uint8_t *)"k"};
    compare.target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_VERSION;
    compare.version = 999;
    req.value = (ProtobufCBinaryData){len, value};
    op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    op.request_put = &req;
    txn.n_compare = txn.n_success = 1;
    txn.compare = compares;
    txn.success = ops;
    cr_assert_eq(ask("/etcdserverpb.KV/Txn", &txn, NULL), GRPC_OK, "%s", answer_text);
}

Test(upkeep, the_raft_log_stays_under_its_bound_through_many_truncations)
{
    struct sim_rng rng = {7};

    restart_with_space(SMALL_DISK);
    connect_to(1);
    for (int i = 0; i < 400; i++) {
        write_to_log(i / 50 % 4 == 3 ? 100 : sim_rng_between(&rng, 1, MIB));

        cr_assert_lt(members[1].node->status.log_bytes, SMALL_DISK / 6, "write %d", i);
    }
}

Test(upkeep, the_segment_size_follows_the_free_space)
{
    restart_with_space(DISK_RESERVE + 4 * MIB);
    cr_assert_lt(members[1].node->status.segment_bytes, 64 * KIB);

    members[1].disk.space = 4 * GIB;
    run_ms(500);
    connect_to(1);
    write_to_log(100 * KIB);
    cr_assert_eq(members[1].node->status.segment_bytes, 4 * MIB);

    members[1].disk.space = GIB / 4;
    for (int i = 0; i < 5; i++) {
        write_to_log(MIB);
    }
    cr_assert_eq(members[1].node->status.segment_bytes, MIB / 4);
}

Test(upkeep, a_full_disk_gets_back_the_space_of_the_raft_log)
{
    connect_to(1);
    for (int i = 0; i < 20; i++) {
        write_to_log(MIB);
    }
    cr_assert_gt(members[1].node->status.log_bytes, 20 * MIB);

    members[1].disk.space = DISK_RESERVE - MIB;
    run_ms(3000);

    cr_assert_lt(members[1].node->status.log_bytes, 5 * MIB);
}

static void put_small_keys(int round)
{
    enum { N = 128 };
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    Etcdserverpb__PutRequest puts[N];
    Etcdserverpb__RequestOp ops[N];
    Etcdserverpb__RequestOp *list[N];
    char keys[N][16];

    for (int i = 0; i < N; i++) {
        etcdserverpb__put_request__init(&puts[i]);
        puts[i].key.len = (size_t)snprintf(keys[i], sizeof(keys[i]), "%d/%d", round, i);
        puts[i].key.data = (uint8_t *)keys[i];
        etcdserverpb__request_op__init(&ops[i]);
        ops[i].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
        ops[i].request_put = &puts[i];
        list[i] = &ops[i];
    }
    txn.n_success = N;
    txn.success = list;
    cr_assert_eq(ask("/etcdserverpb.KV/Txn", &txn, NULL), GRPC_OK, "%s", answer_text);
}

Test(upkeep, leased_puts_and_reads_proceed_while_a_full_store_is_compacted)
{
    struct kv *kv = members[1].node->kv;
    Etcdserverpb__CompactionRequest req = ETCDSERVERPB__COMPACTION_REQUEST__INIT;

    connect_to(1);
    cr_assert_eq(grant(7, 600), GRPC_OK);
    for (int round = 0; round < 400; round++) {
        put_small_keys(round);
    }
    run_ms(2000);
    members[1].config.quota_bytes = members[1].node->upkeep.stats.db_bytes_in_use;
    kv_set_cold_reads(kv, 200); /* the walk waits for the disk, which takes time */
    req.revision = kv_revision(kv);
    cr_assert_eq(ask("/etcdserverpb.KV/Compact", &req, NULL), GRPC_OK);

    for (int i = 0; i < 3; i++) {
        cr_assert_eq(put_with("service", 7), GRPC_OK, "%s", answer_text);
        cr_assert_eq(get("service", false), GRPC_OK);
    }
    cr_assert_not(kv_compaction_done(kv));
}
