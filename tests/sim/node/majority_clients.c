#include "tests/sim/node/majority_clients.h"

#include <stdlib.h>
#include <string.h>

#include "api/status.h"
#include "base/check.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "node/node_parts.h"
#include "rpc.pb-c.h"
#include "tests/sim/node/node_machines.h"
#include "tests/sim/world/sim_caller.h"

#define CONNECT_MS 200
#define APART_MS   5
#define RETRY_MS   200
#define TIMEOUT_MS 8000

struct writer {
    struct sim_caller caller;
    uint64_t due_ms;
};

struct majority_clients {
    struct node_cluster *cluster;
    struct sim_host *host;
    struct sim_place place;
    struct writer writers[MAJORITY_WRITERS_MAX];
    uint32_t n_writers;
    ProtobufCBinaryData value;
    uint64_t interval_ms;
    struct sim_caller operator;
    struct node_member *changed; /* NULL: no change is pending */
    uint64_t removed_id;         /* 0: the change is an addition */
    uint64_t change_ms;
};

static uint64_t now_ms(const struct majority_clients *clients)
{
    return env_mono_ms(clients->place.env);
}

/* ---- writers ---- */

static void on_written(void *owner, int code, const char *text, struct slice reply)
{
}

/* The comparison fails, because the key does not exist. */
static void write_value(struct majority_clients *clients, struct writer *writer)
{
    static uint8_t name[] = "absent";
    ProtobufCBinaryData key = {sizeof(name) - 1, name};
    Etcdserverpb__Compare compare = ETCDSERVERPB__COMPARE__INIT;
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    Etcdserverpb__RequestOp op = ETCDSERVERPB__REQUEST_OP__INIT;
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    Etcdserverpb__Compare *compares[] = {&compare};
    Etcdserverpb__RequestOp *ops[] = {&op};

    compare.key = key;
    compare.result = ETCDSERVERPB__COMPARE__COMPARE_RESULT__GREATER;
    compare.target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_VERSION;
    put.key = key;
    put.value = clients->value;
    op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    op.request_put = &put;
    txn.n_compare = 1;
    txn.compare = compares;
    txn.n_success = 1;
    txn.success = ops;
    sim_caller_call(&writer->caller, "/etcdserverpb.KV/Txn", &txn.base, TIMEOUT_MS);
}

static void step_writer(struct majority_clients *clients, struct writer *writer)
{
    sim_caller_step(&writer->caller);
    if (now_ms(clients) >= writer->due_ms) {
        writer->due_ms += clients->interval_ms;
        if (sim_caller_ready(&writer->caller)) {
            write_value(clients, writer);
        }
    }
}

void majority_clients_write(struct majority_clients *clients, uint32_t n_writers,
                            size_t bytes, uint64_t interval_ms)
{
    struct sim_place last = clients->place;

    CHECK(clients->n_writers == 0);
    CHECK(n_writers <= MAJORITY_WRITERS_MAX);
    last.addresses += last.n_addresses - 1;
    last.n_addresses = 1;
    clients->n_writers = n_writers;
    clients->value = (ProtobufCBinaryData){bytes, mem_zero(bytes)};
    clients->interval_ms = interval_ms;
    for (uint32_t i = 0; i < n_writers; i++) {
        sim_caller_open(&clients->writers[i].caller, &last, on_written, NULL);
        clients->writers[i].due_ms =
            now_ms(clients) + CONNECT_MS + (uint64_t)i * APART_MS;
    }
    sim_host_wake(clients->host);
}

/* ---- the operator ---- */

static void on_join(void *owner, uint64_t number)
{
    node_member_join(owner, true);
}

/* An earlier attempt with an unknown outcome may have been applied. */
static void on_changed(void *owner, int code, const char *text, struct slice reply)
{
    struct majority_clients *clients = owner;
    const char *repeated =
        clients->removed_id != 0 ? "member not found" : "Peer URLs already exists";

    clients->change_ms = now_ms(clients) + RETRY_MS;
    if (code != GRPC_OK && (text == NULL || strstr(text, repeated) == NULL)) {
        sim_caller_leave(&clients->operator);
        return;
    }
    if (clients->removed_id == 0) {
        sim_world_at(clients->cluster->world, 0, on_join, clients->changed, 0);
    }
    clients->changed = NULL;
}

static void request_change(struct majority_clients *clients)
{
    Etcdserverpb__MemberRemoveRequest remove = ETCDSERVERPB__MEMBER_REMOVE_REQUEST__INIT;
    Etcdserverpb__MemberAddRequest add = ETCDSERVERPB__MEMBER_ADD_REQUEST__INIT;

    if (clients->removed_id != 0) {
        remove.id = clients->removed_id;
        sim_caller_call(&clients->operator, "/etcdserverpb.Cluster/MemberRemove",
                        &remove.base, TIMEOUT_MS);
    } else {
        add.n_peerurls = 1;
        add.peerurls = &clients->changed->config.advertise_peer.items[0].text;
        sim_caller_call(&clients->operator, "/etcdserverpb.Cluster/MemberAdd", &add.base,
                        TIMEOUT_MS);
    }
}

void majority_clients_add(struct majority_clients *clients, struct node_member *machine,
                          uint64_t at)
{
    clients->changed = machine;
    clients->change_ms = at / SIM_MS;
    sim_host_wake(clients->host);
}

void majority_clients_remove(struct majority_clients *clients, struct node_member *member,
                             uint64_t at)
{
    clients->removed_id = member->node->members.self;
    node_cluster_let_go(clients->cluster, clients->removed_id);
    majority_clients_add(clients, member, at);
}

bool majority_clients_await_change(const struct majority_clients *clients)
{
    for (uint32_t i = 0; clients->removed_id != 0 && i < clients->cluster->n_members;
         i++) {
        const struct node_member *member = &clients->cluster->members[i];

        if (node_member_is_up(member) &&
            kv_member(member->node->kv, clients->removed_id) == NULL) {
            return false;
        }
    }
    return clients->changed != NULL;
}

/* ---- their host ---- */

static bool may_request(const struct majority_clients *clients)
{
    return clients->changed != NULL && sim_caller_ready(&clients->operator);
}

static void turn(void *owner)
{
    struct majority_clients *clients = owner;

    for (uint32_t i = 0; i < clients->n_writers; i++) {
        step_writer(clients, &clients->writers[i]);
    }
    if (clients->changed != NULL) {
        sim_caller_step(&clients->operator);
    }
    if (may_request(clients) && now_ms(clients) >= clients->change_ms) {
        request_change(clients);
    }
}

static uint64_t deadline_ms(void *owner)
{
    const struct majority_clients *clients = owner;
    uint64_t due_ms = UINT64_MAX;

    if (may_request(clients)) {
        due_ms = clients->change_ms;
    } else if (clients->changed != NULL) {
        due_ms = now_ms(clients) + RETRY_MS;
    }
    for (uint32_t i = 0; i < clients->n_writers; i++) {
        due_ms = u64_min(due_ms, clients->writers[i].due_ms);
    }
    return due_ms;
}

struct majority_clients *majority_clients_open(struct node_cluster *cluster,
                                               uint32_t host, const char **addresses,
                                               uint32_t n_addresses, struct sim_rng rng)
{
    static const struct sim_program program = {turn, deadline_ms, NULL};
    struct majority_clients *clients = mem_zero(sizeof(*clients));

    clients->cluster = cluster;
    clients->host = sim_host_new(cluster->world, host, NULL);
    sim_host_keep_true_time(clients->host);
    clients->place =
        (struct sim_place){sim_host_env(clients->host), addresses, n_addresses, rng};
    sim_caller_open(&clients->operator, & clients->place, on_changed, clients);
    sim_host_run(clients->host, &program, clients);
    return clients;
}

void majority_clients_close(struct majority_clients *clients)
{
    sim_host_run(clients->host, NULL, NULL);
    for (uint32_t i = 0; i < clients->n_writers; i++) {
        sim_caller_close(&clients->writers[i].caller);
    }
    sim_caller_close(&clients->operator);
    free(clients->value.data);
    free(clients);
}
