#include "tests/sim/node/node_cost.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/status.h"
#include "base/check.h"
#include "base/log.h"
#include "base/mem.h"
#include "kv/kv_private.h"
#include "kv/listing.h"
#include "lock.pb-c.h"
#include "node/metrics/trace_spans.h"
#include "node/node_parts.h"
#include "node/rpc/call_trace.h"
#include "rpc.pb-c.h"
#include "tests/sim/node/node_cluster.h"
#include "tests/sim/world/sim_rpc.h"

#define MEMBERS     3
#define CLIENTS     12
#define WATCHERS    3
#define FIRST_HOST  20
#define KEYS        60
#define VALUE_BYTES 256
#define RANGE_KEYS  10
#define LEASE_TTL   3600
#define TIMEOUT_MS  60000
#define SETTLE      (3 * SIM_S)
#define LIMIT       (600 * SIM_S)

#ifdef __clang__
#define COMPILER __VERSION__
#else
#define COMPILER "gcc " __VERSION__
#endif

struct client {
    struct sim_rpc rpc;
    struct sim_host *host;
    const char *address;
    struct sim_rng rng;
    void (*ask)(struct client *client);
    uint32_t left; /* operations, including the current one */
    bool busy;
    int64_t lease;      /* its newest one */
    uint64_t n_written; /* keys of the initial load */
    uint64_t number;
    char key[32];
    char end[32];
    char issued[KV_REQUEST_ID_TEXT];
    uint8_t value[4 * VALUE_BYTES];
};

struct run {
    struct sim_world *world;
    struct node_cluster cluster;
    struct client clients[CLIENTS + WATCHERS];
    struct trace_queue traces; /* of all members */
};

/* ---- operations ---- */

static void call(struct client *client, const char *path, const ProtobufCMessage *request)
{
    client->busy = true;
    sim_rpc_call(&client->rpc, path, request, TIMEOUT_MS);
}

static uint64_t draw(struct client *client, uint64_t n)
{
    return sim_rng_between(&client->rng, 0, n - 1);
}

static ProtobufCBinaryData key_text(char text[32], uint64_t number)
{
    int len = snprintf(text, 32, "/cost/key-%06" PRIu64, number);

    return (ProtobufCBinaryData){(size_t)len, (uint8_t *)text};
}

static Etcdserverpb__PutRequest some_put(struct client *client, size_t value_bytes)
{
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;

    put.key = key_text(client->key, draw(client, KEYS));
    put.value = (ProtobufCBinaryData){value_bytes, client->value};
    return put;
}

static void ask_put(struct client *client)
{
    Etcdserverpb__PutRequest put = some_put(client, VALUE_BYTES);

    call(client, "/etcdserverpb.KV/Put", &put.base);
}

static void ask_put_with_id(struct client *client)
{
    char id[KV_REQUEST_ID_TEXT + 24];

    snprintf(id, sizeof(id), "%s.%" PRIx64, client->issued, client->n_written++);
    sim_rpc_set_request_id(&client->rpc, id);
    ask_put(client);
}

/* Each client has its own. */
static void ask_next_key(struct client *client)
{
    Etcdserverpb__PutRequest put = some_put(client, VALUE_BYTES);

    put.key = key_text(client->key, client->n_written++ * CLIENTS + client->number);
    call(client, "/etcdserverpb.KV/Put", &put.base);
}

static void ask_range(struct client *client)
{
    Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;
    uint64_t from = draw(client, KEYS);

    range.key = key_text(client->key, from);
    range.range_end = key_text(client->end, from + RANGE_KEYS);
    call(client, "/etcdserverpb.KV/Range", &range.base);
}

static void ask_delete(struct client *client)
{
    Etcdserverpb__DeleteRangeRequest gone = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;

    gone.key = key_text(client->key, draw(client, KEYS));
    call(client, "/etcdserverpb.KV/DeleteRange", &gone.base);
}

/* Updates the key if it exists, and reads it. */
static void ask_txn(struct client *client)
{
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    Etcdserverpb__Compare compare = ETCDSERVERPB__COMPARE__INIT;
    Etcdserverpb__PutRequest put = some_put(client, 1 + draw(client, 4 * VALUE_BYTES));
    Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;
    Etcdserverpb__RequestOp ops[] = {ETCDSERVERPB__REQUEST_OP__INIT,
                                     ETCDSERVERPB__REQUEST_OP__INIT};

    compare.key = range.key = put.key;
    compare.result = ETCDSERVERPB__COMPARE__COMPARE_RESULT__GREATER;
    compare.target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_VERSION;
    ops[0].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    ops[0].request_put = &put;
    ops[1].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
    ops[1].request_range = &range;
    txn.compare = (Etcdserverpb__Compare *[]){&compare};
    txn.n_compare = 1;
    txn.success = (Etcdserverpb__RequestOp *[]){&ops[0], &ops[1]};
    txn.n_success = 2;
    txn.failure = &txn.success[1];
    txn.n_failure = 1;
    call(client, "/etcdserverpb.KV/Txn", &txn.base);
}

static void ask_grant(struct client *client)
{
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;

    grant.id = client->lease = 1 + (int64_t)draw(client, 1ull << 40);
    grant.ttl = LEASE_TTL;
    call(client, "/etcdserverpb.Lease/LeaseGrant", &grant.base);
}

static void ask_revoke(struct client *client)
{
    Etcdserverpb__LeaseRevokeRequest revoke = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;

    revoke.id = client->lease;
    client->lease = 0;
    call(client, "/etcdserverpb.Lease/LeaseRevoke", &revoke.base);
}

/* Does not wait for a lock that another client holds. */
static void ask_lock(struct client *client)
{
    Kvd__V1__AcquireRequest acquire = KVD__V1__ACQUIRE_REQUEST__INIT;

    acquire.name = key_text(client->key, KEYS + draw(client, CLIENTS));
    acquire.lease = client->lease;
    acquire.hold = (char *)"hold";
    call(client, "/kvd.v1.Lock/Acquire", &acquire.base);
}

/* A typical mix of operations under light load. */
static void ask_anything(struct client *client)
{
    static void (*const without_lease[])(struct client * client) = {
        ask_put, ask_put, ask_range, ask_txn, ask_txn, ask_delete, ask_grant};
    static void (*const with_lease[])(struct client * client) = {
        ask_put, ask_put, ask_range, ask_txn, ask_txn, ask_lock, ask_lock, ask_revoke};

    if (client->lease == 0) {
        without_lease[draw(client, ARRAY_LEN(without_lease))](client);
    } else {
        with_lease[draw(client, ARRAY_LEN(with_lease))](client);
    }
}

static void watch(struct client *client)
{
    Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
    Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;

    create.key = key_text(client->key, 0);
    create.range_end = key_text(client->end, KEYS);
    request.request_union_case =
        ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
    request.create_request = &create;
    client->busy = true; /* for ever */
    sim_rpc_begin(&client->rpc, "/etcdserverpb.Watch/Watch", false);
    sim_rpc_send(&client->rpc, &request.base);
}

/* ---- clients ---- */

static void client_turn(void *owner)
{
    struct client *client = owner;

    if (client->rpc.state == SIM_RPC_DOWN) {
        sim_rpc_connect(&client->rpc, client->address);
    } else if (client->rpc.state == SIM_RPC_UP && !client->busy && client->left > 0) {
        client->ask(client);
    }
}

static uint64_t never(void *owner)
{
    (void)owner;
    return UINT64_MAX;
}

/* Healthy members serve every call. */
static void on_answered(void *owner, int code, const char *text, struct slice reply)
{
    struct client *client = owner;

    (void)reply;
    if (code != GRPC_OK) {
        check_fail(__FILE__, __LINE__, text);
    }
    client->busy = false;
    client->left--;
}

/* Checked at the end by the watching clients. */
static void on_lost(void *owner)
{
    CHECK(((struct client *)owner)->ask == watch);
}

static void on_changed(void *owner, bool up)
{
    (void)owner;
    CHECK(up);
}

static void on_response(void *owner, struct slice message)
{
    (void)owner;
    (void)message;
}

static const struct sim_program client_program = {client_turn, never, NULL};
static const struct sim_rpc_events client_events = {on_response, on_answered, on_lost,
                                                    on_changed};

/* ---- the run ---- */

static bool is_done(const struct run *run)
{
    for (size_t i = 0; i < CLIENTS; i++) {
        if (run->clients[i].left > 0) {
            return false;
        }
    }
    return true;
}

/* An operation also costs what the storage thread does for it later. */
static void store_all(struct run *run)
{
    for (size_t i = 0; i < MEMBERS; i++) {
        struct kv *kv = run->cluster.members[i].node->kv;

        while (!kv_idle(kv)) {
            CHECK(sim_world_step(run->world, LIMIT));
        }
        CHECK(storage_flush(kv, NULL) == 0);
    }
}

static void work(struct run *run, void (*ask)(struct client *client), uint32_t n_each)
{
    for (size_t i = 0; i < CLIENTS; i++) {
        run->clients[i].ask = ask;
        run->clients[i].left = n_each;
        sim_host_wake(run->clients[i].host);
    }
    while (!is_done(run)) {
        CHECK(sim_world_step(run->world, LIMIT));
        CHECK(run->cluster.failure[0] == '\0');
    }
    store_all(run);
}

static void open_client(struct run *run, size_t i)
{
    struct client *client = &run->clients[i];

    client->host = sim_host_new(run->world, FIRST_HOST + (uint32_t)i, NULL);
    client->number = i;
    client->address = run->cluster.members[i % MEMBERS].client_address;
    client->rng = (struct sim_rng){i};
    memset(client->value, 'v', sizeof(client->value));
    sim_rpc_open(&client->rpc, sim_host_env(client->host), &client_events, client);
    sim_host_run(client->host, &client_program, client);
}

/* Every key is written, and a leader has applied them. */
static void open_run(struct run *run, uint64_t seed)
{
    run->world = sim_world_new(seed);
    node_cluster_open(&run->cluster, run->world, MEMBERS);
    for (size_t i = 0; i < MEMBERS; i++) {
        run->cluster.members[i].config.read_cache_bytes = MIB; /* quick to set up */
        node_member_start(&run->cluster.members[i]);
        kv_set_cold_reads(run->cluster.members[i].node->kv, 0);
        kv_set_listing_bytes(run->cluster.members[i].node->kv, 64 * KIB,
                             LIMIT_RANGE_BYTES);
    }
    while (sim_world_step(run->world, SETTLE)) {
    }
    for (size_t i = 0; i < CLIENTS + WATCHERS; i++) {
        open_client(run, i);
    }
    work(run, ask_next_key, (KEYS + CLIENTS - 1) / CLIENTS);
}

static void open_watches(struct run *run)
{
    for (size_t i = CLIENTS; i < CLIENTS + WATCHERS; i++) {
        run->clients[i].ask = watch;
        run->clients[i].left = 1;
        sim_host_wake(run->clients[i].host);
    }
}

/* The first write with an ID creates a table, which is not the cost of an operation. */
static void issue_ids(struct run *run)
{
    for (size_t i = 0; i < CLIENTS; i++) {
        CHECK(kv_request_id_new(run->cluster.members[0].node->kv,
                                draw(&run->clients[i], UINT64_MAX),
                                run->clients[i].issued));
    }
    work(run, ask_put_with_id, 1);
}

static void sample_one_percent(struct run *run)
{
    static const struct trace_settings settings = {
        .rate = TRACE_RATE_ALL / 100, .queue_size = 64, .batch_size = 64};

    CHECK(trace_queue_open(&run->traces, &settings, 1, NULL) == 0);
    for (size_t i = 0; i < MEMBERS; i++) {
        call_trace_enable(run->cluster.members[i].node, &run->traces);
    }
}

/* The exporter's work, except sending. */
static void encode_traces(struct run *run)
{
    struct arena arena = {.max = TRACE_SPANS_ARENA};
    size_t n_spans = 0;

    trace_spans_encode(&run->traces, trace_queue_len(&run->traces), 0, &arena, &n_spans);
    CHECK(n_spans > 0);
    arena_close(&arena);
}

static void close_run(struct run *run)
{
    for (size_t i = 0; i < CLIENTS + WATCHERS; i++) {
        sim_host_run(run->clients[i].host, NULL, NULL);
        sim_rpc_close(&run->clients[i].rpc);
    }
    node_cluster_close(&run->cluster);
    trace_queue_close(&run->traces);
    sim_world_free(run->world);
}

static const struct {
    const char *name;
    void (*ask)(struct client *client);
    uint32_t n_each;                  /* operations per client */
    void (*prepare)(struct run *run); /* or NULL */
} stories[] = {
    {"put", ask_put, 16, NULL},
    {"range", ask_range, 8, NULL},
    {"put-id", ask_put_with_id, 16, issue_ids},
    {"mixed", ask_anything, 16, open_watches},
    {"traced", ask_put, 16, sample_one_percent}, /* with the watches of mixed */
};

/* Callgrind finds these two functions by name: it counts inside the one, and dumps its
 * counts after the other. */
__attribute__((noinline)) static void node_cost_count(struct run *run, size_t story)
{
    work(run, stories[story].ask, stories[story].n_each);
    if (stories[story].prepare == sample_one_percent) {
        encode_traces(run);
    }
}

__attribute__((noinline)) static void node_cost_story(struct run *run, size_t story)
{
    if (stories[story].prepare != NULL) {
        stories[story].prepare(run);
    }
    node_cost_count(run, story);
    printf("%s %u\n", stories[story].name, CLIENTS * stories[story].n_each);
}

static void drop_line(void *owner, const char *line)
{
    (void)owner;
    (void)line;
}

int node_cost_main(int argc, char **argv)
{
    struct run *run = mem_zero(sizeof(*run));

    log_setup(LOG_ERROR, LOG_CONSOLE);
    log_redirect(drop_line, NULL);
    puts(COMPILER);
    open_run(run, argc > 1 ? strtoull(argv[1], NULL, 10) : 1);
    for (size_t i = 0; i < ARRAY_LEN(stories); i++) {
        node_cost_story(run, i);
    }
    close_run(run);
    free(run);
    return 0;
}
