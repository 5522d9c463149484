/* Normal flow: create the key NAME/LEASE unless it exists, then read the leader until it
 * is that key. Only a linearizable read elects the candidate. The watch between two reads
 * merely says when to read, so it may fail or stall without harm. */
#include "cli/lib/campaign.h"

#include <inttypes.h>
#include <stdio.h>

#include "api/status.h"
#include "base/limits.h"
#include "base/minmax.h"
#include "cli/lib/refusal.h"
#include "cli/lib/socket.h"
#include "v3election.pb-c.h"

#define SUFFIX_MAX 18   /* "/", 16 digits and the terminator */
#define GRACE_MS   1000 /* for calls after the deadline, which limits only the waiting */
#define REREAD_MS  4000 /* without an event */

struct campaign {
    struct claim *claim;
    int64_t deadline_ms; /* -1: none */
    struct kvd_bytes key;
    int64_t token;
    struct kvd_bytes leader; /* key of the leader that was read last */
    int64_t revision;        /* of that read */
    struct arena arena;      /* of the replies of one round */
};

static bool same_key(ProtobufCBinaryData a, struct kvd_bytes b)
{
    return slice_eq(slice_of(a.data, a.len), slice_of(b.ptr, b.len));
}

static int fail_late(struct kvd_error *err)
{
    return kvd_fail(err, KVD_BUSY, "not elected in time");
}

static int ask(struct campaign *c, const struct client_method *method,
               const ProtobufCMessage *message, void *reply, struct kvd_error *err)
{
    int64_t left_ms = c->deadline_ms < 0 ? -1 : c->deadline_ms + GRACE_MS - clock_ms();
    int rc = c->deadline_ms >= 0 && left_ms <= 0
                 ? KVD_TIMEOUT
                 : claim_ask(c->claim, method, message, left_ms, &c->arena, reply, err);

    if (rc == KVD_TIMEOUT || (rc != 0 && err->status == GRPC_DEADLINE_EXCEEDED)) {
        return fail_late(err);
    }
    return rc;
}

static int fail_removed(struct kvd_error *err)
{
    return kvd_fail(err, KVD_LOST, "the candidate was removed from the election");
}

static bool is_ours(const struct campaign *c, const Mvccpb__KeyValue *kv)
{
    return same_key(kv->key, c->key) && kv->create_revision == c->token &&
           kv->lease == kvd_lease_id(c->claim->lease);
}

/* ---- entering ---- */

/* The transaction is idempotent. Its request ID keeps an attempt that a paused member
 * delivers late from queuing a candidate that has left. */
static int commit(struct campaign *c, struct kvd_txn *txn,
                  const Etcdserverpb__TxnResponse **res, struct kvd_error *err)
{
    const ProtobufCMessage *request = kvd_txn_message(txn);
    struct client_method method = client_txn;
    int rc;

    method.repeatable = true;
    rc = request != NULL ? ask(c, &method, request, res, err)
                         : kvd_fail(err, KVD_TOO_BIG, "the value is too large");
    kvd_txn_free(txn);
    return rc == 0 && (*res)->header == NULL
               ? kvd_fail(err, KVD_CORRUPT, "a reply to Txn has no header")
               : rc;
}

/* Writes the key if it has the token as its create revision; 0: if it does not exist. */
static struct kvd_txn *put_if_created(const struct campaign *c, struct kvd_bytes value)
{
    struct kvd_put_options put = {.lease = kvd_lease_id(c->claim->lease)};
    struct kvd_keys key = {.key = c->key};
    struct kvd_txn *txn = kvd_txn_new();

    kvd_txn_if(txn, key, KVD_IF_CREATE_REVISION, KVD_EQUAL, c->token);
    kvd_txn_put(txn, KVD_THEN, c->key, value, &put);
    kvd_txn_get(txn, KVD_ELSE, key, NULL);
    return txn;
}

static const Mvccpb__KeyValue *existing_key(const Etcdserverpb__TxnResponse *res)
{
    const Etcdserverpb__ResponseOp *op = res->n_responses == 1 ? res->responses[0] : NULL;

    return op != NULL &&
                   op->response_case ==
                       ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_RANGE &&
                   op->response_range->n_kvs == 1
               ? op->response_range->kvs[0]
               : NULL;
}

/* A key that the lease already has keeps its place and gets the new value. */
static int enter(struct campaign *c, struct kvd_bytes value, struct kvd_error *err)
{
    const Etcdserverpb__TxnResponse *res;
    const Mvccpb__KeyValue *kv;
    int rc = commit(c, put_if_created(c, value), &res, err);

    if (rc != 0) {
        return rc;
    }
    if (res->succeeded) {
        c->token = res->header->revision;
        return 0;
    }
    kv = existing_key(res);
    if (kv == NULL) {
        return kvd_fail(err, KVD_CORRUPT, "a reply to Txn lacks the candidate's key");
    }
    c->token = kv->create_revision;
    if (!is_ours(c, kv)) {
        return kvd_fail(err, KVD_REFUSED, "%s", api_status_text(API_LOCK_KEY_TAKEN));
    }
    return same_key(kv->value, value) ? 0
                                      : commit(c, put_if_created(c, value), &res, err);
}

/* ---- waiting ---- */

static int read_leader(struct campaign *c, bool *leads, struct kvd_error *err)
{
    V3electionpb__LeaderRequest request = V3ELECTIONPB__LEADER_REQUEST__INIT;
    const V3electionpb__LeaderResponse *res;
    int rc;

    request.name = kvd_binary(c->claim->name);
    rc = ask(c, &client_leader, &request.base, &res, err);
    if (rc != 0) {
        return refusal_in_public(err) == REFUSAL_ELECTION_NO_LEADER ? fail_removed(err)
                                                                    : rc;
    }
    if (res->header == NULL || res->kv == NULL) {
        return kvd_fail(err, KVD_CORRUPT, "a reply to Leader names no leader");
    }
    c->leader = kvd_bytes_in(res->kv->key);
    c->revision = res->header->revision;
    *leads = is_ours(c, res->kv);
    return 0;
}

static int check_queued(struct campaign *c, struct kvd_error *err)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    const Etcdserverpb__RangeResponse *res;
    int rc;

    request.key = kvd_binary(c->key);
    rc = ask(c, &client_range, &request.base, &res, err);
    return rc == 0 && (res->n_kvs != 1 || !is_ours(c, res->kvs[0])) ? fail_removed(err)
                                                                    : rc;
}

static bool calls_for_read(const struct campaign *c, const struct watch_news *news)
{
    size_t n = news->kind == WATCH_EVENTS ? news->response->n_events : 0;

    for (size_t i = 0; i < n; i++) {
        ProtobufCBinaryData key = news->response->events[i]->kv->key;

        if (same_key(key, c->leader) || same_key(key, c->key)) {
            return true;
        }
    }
    return news->kind == WATCH_COMPACTED;
}

/* Returns when the leader's key or the candidate's may have changed. */
static void await_change(struct campaign *c)
{
    Etcdserverpb__WatchCreateRequest request = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
    struct kvd_keys queue = {.span = KVD_PREFIX,
                             .key = {c->key.ptr, c->claim->name.len + 1}};
    int64_t until_ms = clock_ms() + REREAD_MS;
    struct watch_news *news;
    struct watch *watch;
    bool changed = false;

    until_ms = c->deadline_ms < 0 ? until_ms : i64_min(until_ms, c->deadline_ms);
    kvd_range_of(queue, &c->arena, &request.key, &request.range_end);
    request.start_revision = c->revision + 1;
    watch = watch_new(c->claim->part.client->inner, &request, claim_wake, c->claim);
    watch_start(watch);
    while (!changed && claim_sleep(c->claim, until_ms)) {
        while (!changed && watch_take(watch, 0, &news, NULL) == 0) {
            changed = calls_for_read(c, news);
            watch_news_free(news);
        }
    }
    watch_close(watch);
}

static struct kvd_bytes key_of(const struct claim *claim, struct arena *arena)
{
    char *key = arena_alloc(arena, claim->name.len + SUFFIX_MAX);
    int len = snprintf(key + claim->name.len, SUFFIX_MAX, "/%" PRIx64,
                       (uint64_t)kvd_lease_id(claim->lease));

    if (claim->name.len > 0) {
        memcpy(key, claim->name.ptr, claim->name.len);
    }
    return kvd_bytes_of(key, claim->name.len + (size_t)len);
}

int campaign_run(struct claim *claim, struct kvd_bytes value, int64_t wait_ms,
                 struct kvd_error *err)
{
    struct arena names = {.max = LIMIT_CLIENT_ARENA};
    struct campaign c = {.claim = claim,
                         .deadline_ms = wait_ms < 0 ? -1 : clock_after(wait_ms),
                         .key = key_of(claim, &names),
                         .arena = {.max = LIMIT_CLIENT_ARENA}};
    bool leads = false;
    int rc = claim_settle(claim, wait_ms < 0 ? -1 : wait_ms + GRACE_MS, err);

    rc = rc == KVD_TIMEOUT ? fail_late(err) : rc;
    rc = rc == 0 ? enter(&c, value, err) : rc;
    while (rc == 0 && !leads) {
        arena_reset(&c.arena);
        rc = read_leader(&c, &leads, err);
        if (rc == 0 && !leads && c.deadline_ms >= 0 && clock_ms() >= c.deadline_ms) {
            rc = fail_late(err);
        }
        if (rc == 0 && !leads && (rc = check_queued(&c, err)) == 0) {
            await_change(&c);
        }
    }
    rc = rc == 0 ? claim_arm(claim, c.key, c.token, c.revision, err) : rc;
    arena_close(&c.arena);
    arena_close(&names);
    return rc;
}
