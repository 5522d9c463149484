#include "tests/sim/node/auth_client.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/bytes.h"
#include "api/decode.h"
#include "api/status.h"
#include "base/check.h"
#include "base/limits.h"
#include "base/mem.h"
#include "lock.pb-c.h"
#include "rpc.pb-c.h"
#include "tests/sim/node/auth_admin.h"
#include "tests/sim/world/sim_caller.h"

#define TIMEOUT_MS  4000
#define LEASE_FIRST 0x8000000 /* and the place of the ask that grants it */
#define LEASE_TTL   3600      /* s: beyond the end of the run */

enum verb {
    VERB_PUT,
    VERB_DELETE,
    VERB_TXN,
    VERB_READ,
    VERB_ACQUIRE,
    VERB_GRANT,
    VERB_RENEW,
};

static const struct {
    const char *what;
    const char *path;
    const ProtobufCMessageDescriptor *reply;
} verbs[] = {
    [VERB_PUT] = {"put", "/etcdserverpb.KV/Put", &etcdserverpb__put_response__descriptor},
    [VERB_DELETE] = {"delete", "/etcdserverpb.KV/DeleteRange",
                     &etcdserverpb__delete_range_response__descriptor},
    [VERB_TXN] = {"txn", "/etcdserverpb.KV/Txn", &etcdserverpb__txn_response__descriptor},
    [VERB_READ] = {"read", "/etcdserverpb.KV/Range",
                   &etcdserverpb__range_response__descriptor},
    [VERB_ACQUIRE] = {"acquire", "/kvd.v1.Lock/Acquire",
                      &kvd__v1__acquire_response__descriptor},
    [VERB_GRANT] = {"lease", "/etcdserverpb.Lease/LeaseGrant",
                    &etcdserverpb__lease_grant_response__descriptor},
    [VERB_RENEW] = {"renewal", "/etcdserverpb.Lease/LeaseKeepAlive",
                    &etcdserverpb__lease_keep_alive_response__descriptor},
};

struct auth_client {
    struct auth_client_options o;
    struct sim_caller caller;
    struct arena arena; /* of a request, then of its answer */
    size_t user;        /* in the log */
    char name[AUTH_NAME_SIZE];
    int64_t lease; /* 0: none yet */
    enum verb verb;
    size_t place; /* of the ask under way in the log */
    uint64_t due_ms;
    bool stopping;
    char complaint[256];
};

static uint64_t between(struct auth_client *client, uint64_t low, uint64_t high)
{
    return sim_rng_between(&client->o.place.rng, low, high);
}

static bool chance(struct auth_client *client, uint32_t percent)
{
    return sim_rng_chance(&client->o.place.rng, percent * 10000);
}

/* ---- what is needed ---- */

static struct auth_range some_key(struct auth_client *client)
{
    uint8_t digit = (uint8_t)between(client, 0, AUTH_KEYS - 1);

    return (struct auth_range){digit, digit};
}

static struct auth_range some_range(struct auth_client *client)
{
    struct auth_range range = some_key(client);

    if (chance(client, 50)) {
        range.to = (uint8_t)between(client, range.from + 1u, AUTH_KEYS);
    }
    return range;
}

static void need(struct auth_ask *ask, bool write, struct auth_range range)
{
    CHECK(ask->n_needs < AUTH_NEEDS_MAX);
    ask->needs[ask->n_needs++] = (struct auth_need){write, range};
}

/* ---- requests ---- */

static ProtobufCBinaryData key_of(struct auth_client *client, uint8_t digit)
{
    char text[AUTH_KEY_SIZE];

    auth_key(digit, text);
    return api_bytes(arena_dup(&client->arena, slice_str(text)));
}

static ProtobufCBinaryData end_of(struct auth_client *client, struct auth_range range)
{
    return range.to == range.from ? (ProtobufCBinaryData){0} : key_of(client, range.to);
}

/* The ask that comes next writes this. */
static ProtobufCBinaryData value_of(struct auth_client *client, unsigned number)
{
    char text[AUTH_VALUE_SIZE];

    auth_log_value(client->o.log->n, number, text);
    return api_bytes(arena_dup(&client->arena, slice_str(text)));
}

static void send(struct auth_client *client, enum verb verb, struct auth_ask *ask,
                 const ProtobufCMessage *message)
{
    const struct sim_sign_in *signed_in = &client->caller.rpc.signed_in;

    ask->what = verbs[verb].what;
    ask->user = client->user;
    ask->signed_sent = signed_in->sent;
    ask->signed_answered = signed_in->answered;
    ask->signed_revision = signed_in->revision;
    ask->sent = env_mono_ns(client->o.place.env);
    client->verb = verb;
    client->place = auth_log_ask(client->o.log, ask);
    sim_caller_call(&client->caller, verbs[verb].path, message, TIMEOUT_MS);
}

static void fill_put(struct auth_client *client, struct auth_ask *ask,
                     Etcdserverpb__PutRequest *put, struct auth_range key,
                     unsigned number)
{
    etcdserverpb__put_request__init(put);
    put->key = key_of(client, key.from);
    put->value = value_of(client, number);
    put->prev_kv = chance(client, 30);
    put->lease = chance(client, 40) ? client->lease : 0;
    need(ask, true, key);
    if (put->prev_kv) {
        need(ask, false, key);
    }
    if (put->lease != 0) {
        ask->lease = put->lease;
    }
}

static void put(struct auth_client *client)
{
    Etcdserverpb__PutRequest request;
    struct auth_ask ask = {0};

    fill_put(client, &ask, &request, some_key(client), 0);
    send(client, VERB_PUT, &ask, &request.base);
}

static void delete_some(struct auth_client *client)
{
    Etcdserverpb__DeleteRangeRequest request = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    struct auth_range range = some_range(client);
    struct auth_ask ask = {0};

    request.key = key_of(client, range.from);
    request.range_end = end_of(client, range);
    request.prev_kv = chance(client, 30);
    need(&ask, true, range);
    if (request.prev_kv) {
        need(&ask, false, range);
    }
    send(client, VERB_DELETE, &ask, &request.base);
}

static void fill_read(struct auth_client *client, struct auth_ask *ask,
                      Etcdserverpb__RangeRequest *read)
{
    struct auth_range range = some_range(client);

    etcdserverpb__range_request__init(read);
    read->key = key_of(client, range.from);
    read->range_end = end_of(client, range);
    need(ask, false, range);
}

static void read_some(struct auth_client *client)
{
    Etcdserverpb__RangeRequest request;
    struct auth_ask ask = {0};

    fill_read(client, &ask, &request);
    request.serializable = ask.stale = chance(client, 25);
    send(client, VERB_READ, &ask, &request.base);
}

static void fill_compare(struct auth_client *client, struct auth_ask *ask,
                         Etcdserverpb__Compare *compare)
{
    struct auth_range key = some_key(client);

    etcdserverpb__compare__init(compare);
    compare->key = key_of(client, key.from);
    compare->target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__VERSION;
    compare->target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_VERSION;
    compare->result = chance(client, 50) ? ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL
                                         : ETCDSERVERPB__COMPARE__COMPARE_RESULT__GREATER;
    need(ask, false, key);
}

/* If a key is there: a put, and if another one is, one more; else a read. All of it must
 * be permitted, whatever is done. */
static void transact(struct auth_client *client)
{
    Etcdserverpb__TxnRequest txn[2] = {ETCDSERVERPB__TXN_REQUEST__INIT,
                                       ETCDSERVERPB__TXN_REQUEST__INIT};
    Etcdserverpb__Compare compare[2];
    Etcdserverpb__Compare *compares[] = {&compare[0], &compare[1]};
    Etcdserverpb__PutRequest put[2];
    Etcdserverpb__RangeRequest read;
    Etcdserverpb__RequestOp op[4];
    Etcdserverpb__RequestOp *ops[] = {&op[0], &op[1], &op[2], &op[3]};
    struct auth_range key = some_key(client);
    uint8_t other = (uint8_t)((key.from + between(client, 1, AUTH_KEYS - 1)) % AUTH_KEYS);
    struct auth_ask ask = {0};

    for (size_t i = 0; i < ARRAY_LEN(op); i++) {
        etcdserverpb__request_op__init(&op[i]);
    }
    fill_compare(client, &ask, &compare[0]);
    fill_put(client, &ask, &put[0], key, 0);
    op[0].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    op[0].request_put = &put[0];
    op[1].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN;
    op[1].request_txn = &txn[1];
    txn[0].n_compare = 1;
    txn[0].compare = &compares[0];
    txn[0].n_success = chance(client, 50) ? 2 : 1;
    txn[0].success = &ops[0];
    if (txn[0].n_success == 2) {
        fill_compare(client, &ask, &compare[1]);
        fill_put(client, &ask, &put[1], (struct auth_range){other, other}, 1);
    }
    op[2].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    op[2].request_put = &put[1];
    txn[1].n_compare = 1;
    txn[1].compare = &compares[1];
    txn[1].n_success = 1;
    txn[1].success = &ops[2];
    fill_read(client, &ask, &read);
    op[3].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
    op[3].request_range = &read;
    txn[0].n_failure = 1;
    txn[0].failure = &ops[3];
    send(client, VERB_TXN, &ask, &txn[0].base);
}

/* A lock by the name of a key: its holds are under it. */
static void acquire(struct auth_client *client)
{
    Kvd__V1__AcquireRequest request = KVD__V1__ACQUIRE_REQUEST__INIT;
    struct auth_range range = some_key(client);
    struct auth_ask ask = {.lease = client->lease};
    char hold[32];

    snprintf(hold, sizeof(hold), "%zu", client->o.log->n);
    range.to++;
    need(&ask, true, range);
    request.name = key_of(client, range.from);
    request.lease = client->lease;
    request.hold = hold;
    send(client, VERB_ACQUIRE, &ask, &request.base);
}

static void grant(struct auth_client *client)
{
    Etcdserverpb__LeaseGrantRequest request = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    struct auth_ask ask = {0};

    request.id = LEASE_FIRST + (int64_t)client->o.log->n;
    request.ttl = LEASE_TTL;
    send(client, VERB_GRANT, &ask, &request.base);
}

static void renew(struct auth_client *client)
{
    Etcdserverpb__LeaseKeepAliveRequest request =
        ETCDSERVERPB__LEASE_KEEP_ALIVE_REQUEST__INIT;
    struct auth_ask ask = {.lease = client->lease, .renews = true};

    request.id = client->lease;
    send(client, VERB_RENEW, &ask, &request.base);
}

/* ---- answers ---- */

static void done(struct auth_client *client, struct slice reply)
{
    struct auth_ask *ask = &client->o.log->asks[client->place];
    const Etcdserverpb__PutResponse *told; /* each begins with its header */
    struct err err;

    arena_reset(&client->arena);
    told =
        (const void *)api_decode(verbs[client->verb].reply, reply, &client->arena, &err);
    CHECK(told != NULL);
    ask->outcome = AUTH_DONE;
    ask->revision = told->header->revision;
    switch (client->verb) {
    case VERB_PUT:
        ask->wrote = true;
        return;
    case VERB_DELETE:
        ask->wrote = ((const Etcdserverpb__DeleteRangeResponse *)told)->deleted > 0;
        return;
    case VERB_TXN:
        ask->wrote = ((const Etcdserverpb__TxnResponse *)told)->succeeded;
        return;
    case VERB_ACQUIRE:
        ask->granted = ((const Kvd__V1__AcquireResponse *)told)->token;
        ask->wrote = ask->granted == ask->revision;
        return;
    case VERB_GRANT:
        client->lease = ((const Etcdserverpb__LeaseGrantResponse *)told)->id;
        return;
    case VERB_READ:
    case VERB_RENEW:
        return;
    }
    UNREACHABLE();
}

static void on_answered(void *owner, int code, const char *text, struct slice reply)
{
    struct auth_client *client = owner;
    struct auth_ask *ask = &client->o.log->asks[client->place];

    client->due_ms =
        env_mono_ms(client->o.place.env) + between(client, 1, client->o.act_ms_max);
    if (code != SIM_CALLER_LOST) {
        ask->answered = env_mono_ns(client->o.place.env);
    }
    if (code == GRPC_OK) {
        done(client, reply);
    } else if (code == GRPC_PERMISSION_DENIED) {
        ask->outcome = AUTH_DENIED;
    } else if (sim_rpc_says_refused(text)) {
        ask->outcome = AUTH_REFUSED;
    } else if (client->verb == VERB_ACQUIRE &&
               strcmp(text, api_status_text(API_LOCK_LEFT)) == 0) {
        ask->outcome = AUTH_OPEN; /* its lease ended before the grant was confirmed */
    } else if (code != SIM_CALLER_LOST && code != GRPC_UNAVAILABLE &&
               code != GRPC_CANCELLED && code != GRPC_DEADLINE_EXCEEDED &&
               code != GRPC_RESOURCE_EXHAUSTED) {
        snprintf(client->complaint, sizeof(client->complaint),
                 "auth client %" PRIu32 " was told: %d %.200s", client->o.number, code,
                 text);
    }
}

/* ---- acts ---- */

static void become(struct auth_client *client, size_t user)
{
    client->user = user;
    auth_user_name(user, client->name);
    sim_rpc_set_user(&client->caller.rpc, client->name);
    sim_caller_leave(&client->caller);
}

static void act(struct auth_client *client)
{
    size_t newest = client->o.log->n_users - 1;
    uint64_t dice = between(client, 0, 99);

    arena_reset(&client->arena);
    if (client->user != newest && auth_log_rights(client->o.log, newest)->exists &&
        chance(client, 30)) {
        become(client, newest);
    } else if (client->lease == 0 || dice < 4) {
        grant(client);
    } else if (dice < 35) {
        put(client);
    } else if (dice < 55) {
        transact(client);
    } else if (dice < 65) {
        delete_some(client);
    } else if (dice < 75) {
        acquire(client);
    } else if (dice < 85) {
        renew(client);
    } else {
        read_some(client);
    }
}

/* ---- public ---- */

struct auth_client *auth_client_open(const struct auth_client_options *options)
{
    struct auth_client *client = mem_zero(sizeof(*client));

    client->o = *options;
    arena_init(&client->arena, 1 * MIB);
    sim_caller_open(&client->caller, &client->o.place, on_answered, client);
    become(client, 0);
    return client;
}

static void client_close(void *owner)
{
    struct auth_client *client = owner;

    sim_caller_close(&client->caller);
    arena_close(&client->arena);
    free(client);
}

static void client_turn(void *owner)
{
    struct auth_client *client = owner;

    sim_caller_step(&client->caller);
    if (!client->stopping && sim_caller_ready(&client->caller) &&
        env_mono_ms(client->o.place.env) >= client->due_ms) {
        act(client);
    }
}

static uint64_t client_due_ms(void *owner)
{
    const struct auth_client *client = owner;
    uint64_t due = sim_caller_due_ms(&client->caller);

    return due != UINT64_MAX || client->stopping ? due : client->due_ms;
}

static void client_stop(void *owner)
{
    ((struct auth_client *)owner)->stopping = true;
}

static bool client_idle(const void *owner)
{
    return !((const struct auth_client *)owner)->caller.busy;
}

static const char *client_complaint(const void *owner)
{
    const struct auth_client *client = owner;

    return client->complaint[0] != '\0' ? client->complaint : NULL;
}

const struct sim_actor auth_client_actor = {
    .program = {.turn = client_turn, .deadline_ms = client_due_ms},
    .stop = client_stop,
    .idle = client_idle,
    .complaint = client_complaint,
    .close = client_close,
};
