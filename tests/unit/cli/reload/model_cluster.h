/* The cluster of test_model.c: a history of keys with watches, compaction and restore,
 * behind the calls of libkvd that a host makes. */
#ifndef KVD_TESTS_UNIT_CLI_RELOAD_MODEL_CLUSTER_H
#define KVD_TESTS_UNIT_CLI_RELOAD_MODEL_CLUSTER_H

#include <stdlib.h>

#include "cli/lib/kvd_parts.h"
#include "cli/lib/refusal.h"
#include "cli/session.h"
#include "tests/unit/cli/reload/model_faults.h"

#define DENIED  "etcdserver: permission denied"
#define LEASE_S (7 * 24 * 3600)

struct change {
    char key[48];
    char value[3600]; /* a full halt marker */
    int64_t lease;
    bool deleted;
    int64_t rev;
    int64_t replaced; /* the revision of the key's next change */
};

struct fake_watch {
    bool open, ended;
    bool pending; /* for kvd_watch_next */
    char key[48], end[48];
    struct kvd_watch_options options; /* start_revision advances */
};

struct fake_lease {
    int64_t id; /* 0: unused */
    int64_t renewed_ms;
};

struct kvd_lock {
    char name[48];
    int64_t ticket; /* its place in the queue; 0: none */
    struct kvd_client *waiter;
};

struct kvd_txn {
    char key[48];
    int64_t rev;
    const char *value; /* NULL: the key is deleted */
};

static struct {
    int64_t rev;
    int64_t compacted;
    struct fake_watch watches[16 * HOSTS];
    int64_t renewed_ms; /* the lease of the reports */
    int64_t muted_ms;   /* when the host last had a reason not to report */
    bool inherited;     /* the report is that of an earlier run */
    struct fake_lease leases[4 * HOSTS];
    struct kvd_lock locks[HOSTS];
    int64_t n_tickets;
    void (*meanwhile)(void); /* may change the store during a read */
    size_t n;
} cluster;

static struct change history[3000];

/* ---- the store ---- */

static bool is_visible(const struct change *change, int64_t rev)
{
    return change->rev <= rev && change->replaced > rev && !change->deleted;
}

static const struct change *find(const char *key)
{
    for (size_t i = cluster.n; i-- > 0;) {
        if (strcmp(history[i].key, key) == 0) {
            return history[i].deleted ? NULL : &history[i];
        }
    }
    return NULL;
}

/* Adds to the next revision. value NULL: the key is deleted. */
static void change_key(const char *key, const char *value)
{
    struct change *change = &history[cluster.n];

    CHECK(cluster.n < ARRAY_LEN(history));
    for (size_t i = 0; i < cluster.n; i++) {
        if (history[i].replaced == NEVER && strcmp(history[i].key, key) == 0) {
            history[i].replaced = cluster.rev + 1;
        }
    }
    CHECK(value == NULL || strlen(value) < sizeof(change->value));
    change->deleted = value == NULL;
    change->rev = cluster.rev + 1;
    change->replaced = NEVER;
    change->lease = 0;
    snprintf(change->key, sizeof(change->key), "%s", key);
    snprintf(change->value, sizeof(change->value), "%s", value != NULL ? value : "");
    fprintf(stderr, "[%lld] %s = %s\n", (long long)now_ms, key, change->value);
    cluster.n++;
}

static bool in_range(const char *key, const char *from, const char *end)
{
    return *end == '\0' ? strcmp(key, from) == 0
                        : strcmp(key, from) >= 0 && strcmp(key, end) < 0;
}

static bool is_denied(const char *key)
{
    return lasts(FAULT_READS_DENIED) ||
           (lasts(FAULT_KEYS_DENIED) && strncmp(key, "/db/", 4) == 0);
}

static void notify(struct fake_watch *watch)
{
    static struct kvd_event events[ARRAY_LEN(history)];
    struct kvd_watch_options *options = &watch->options;
    struct kvd_news news = {.kind = KVD_NEWS_EVENTS, .events = events};
    size_t first = cluster.n;

    while (first > 0 && history[first - 1].rev >= options->start_revision) {
        first--;
    }
    for (const struct change *c = history + first; c < history + cluster.n; c++) {
        if (in_range(c->key, watch->key, watch->end) &&
            (c->deleted || !options->no_puts)) {
            events[news.n_events++].kv =
                (struct kvd_kv){.key = kvd_str(c->key), .mod_revision = c->rev};
        }
    }
    if (is_denied(watch->key) || options->start_revision < cluster.compacted) {
        news = (struct kvd_news){.kind = is_denied(watch->key) ? KVD_NEWS_ENDED
                                                               : KVD_NEWS_COMPACTED};
        watch->ended = true;
    }
    options->start_revision = cluster.rev + 1;
    if (!watch->ended && news.n_events == 0) {
        return;
    }
    if (options->cb != NULL) {
        options->cb(options->owner, (struct kvd_watch *)watch, &news);
    } else {
        watch->pending = true;
        wake(watch);
    }
}

static void notify_all(void)
{
    for (size_t i = 0; i < ARRAY_LEN(cluster.watches) && !lasts(FAULT_CLUSTER); i++) {
        if (cluster.watches[i].open && !cluster.watches[i].ended) {
            notify(&cluster.watches[i]);
        }
    }
}

static void commit(void)
{
    cluster.rev++;
    notify_all();
}

static void put(const char *key, const char *value)
{
    change_key(key, value);
    commit();
}

static void compact(void)
{
    commit();
    cluster.compacted = cluster.rev;
}

/* Like a real restore, it skips revisions and compacts them. */
static void restore(int64_t rev)
{
    fprintf(stderr, "[%lld] restore\n", (long long)now_ms);
    while (history[cluster.n - 1].rev > rev) {
        cluster.n--;
    }
    for (size_t i = 0; i < cluster.n; i++) {
        history[i].replaced = history[i].replaced > rev ? NEVER : history[i].replaced;
    }
    cluster.rev += 100;
    cluster.compacted = cluster.rev;
    cluster.muted_ms = now_ms;
    notify_all();
}

/* ---- reads and watches ---- */

static int reach(struct kvd_error *err)
{
    bool failed =
        (running->on_host && faults.offline[running->host]) || fails(FAULT_CLUSTER);

    pause_ms(failed ? 1000 : draw(20));
    return failed ? kvd_fail(err, KVD_NETWORK, "no endpoint responds") : 0;
}

static void copy_text(char to[48], const void *bytes, size_t len)
{
    snprintf(to, 48, "%.*s", (int)len, len > 0 ? (const char *)bytes : "");
}

static int by_key(const void *a, const void *b)
{
    return strcmp((const char *)(*(Mvccpb__KeyValue *const *)a)->key.data,
                  (const char *)(*(Mvccpb__KeyValue *const *)b)->key.data);
}

static ProtobufCBinaryData binary_of(struct arena *arena, const char *text)
{
    return (ProtobufCBinaryData){strlen(text), (uint8_t *)arena_text(arena, text)};
}

static Etcdserverpb__RangeResponse *range(const Etcdserverpb__RangeRequest *request,
                                          struct arena *arena)
{
    Etcdserverpb__RangeResponse *res = arena_zero(arena, sizeof(*res));
    int64_t rev = request->revision != 0 ? request->revision : cluster.rev;
    char key[48], end[48];

    copy_text(key, request->key.data, request->key.len);
    copy_text(end, request->range_end.data, request->range_end.len);
    res->header = arena_zero(arena, sizeof(*res->header));
    res->header->revision = cluster.rev;
    res->kvs = arena_alloc(arena, (cluster.n + 1) * sizeof(Mvccpb__KeyValue *));
    for (const struct change *c = history; c < history + cluster.n; c++) {
        if (is_visible(c, rev) && in_range(c->key, key, end)) {
            Mvccpb__KeyValue *kv = arena_zero(arena, sizeof(*kv));

            kv->key = binary_of(arena, c->key);
            kv->value = binary_of(arena, request->keys_only ? "" : c->value);
            kv->create_revision = kv->mod_revision = c->rev;
            kv->lease = c->lease;
            res->kvs[res->n_kvs++] = kv;
        }
    }
    qsort(res->kvs, res->n_kvs, sizeof(Mvccpb__KeyValue *), by_key);
    return res;
}

static struct fake_lease *find_lease(int64_t id)
{
    for (size_t i = 0; i < ARRAY_LEN(cluster.leases); i++) {
        if (cluster.leases[i].id == id) {
            return &cluster.leases[i];
        }
    }
    return NULL;
}

/* The calls that only a publisher makes. */
static void *answer_publisher(const struct client_method *method, const void *message,
                              struct arena *arena)
{
    if (method == &client_list_timelines) {
        return arena_zero(arena, sizeof(Kvd__V1__ListTimelinesResponse));
    }
    if (method == &client_put) {
        const Etcdserverpb__PutRequest *request = message;
        Etcdserverpb__PutResponse *res = arena_zero(arena, sizeof(*res));
        char key[48];

        copy_text(key, request->key.data, request->key.len);
        put(key, "");
        res->header = arena_zero(arena, sizeof(*res->header));
        res->header->revision = cluster.rev;
        return res;
    }
    const Etcdserverpb__LeaseTimeToLiveRequest *request = message;
    Etcdserverpb__LeaseTimeToLiveResponse *res = arena_zero(arena, sizeof(*res));

    CHECK(method == &client_lease_time_to_live);
    res->grantedttl = LEASE_S;
    res->ttl = find_lease(request->id) == NULL
                   ? -1
                   : LEASE_S - (now_ms - find_lease(request->id)->renewed_ms) / 1000;
    return res;
}

FAKE(int, client_call)
(struct client *client, const struct client_method *method,
 const ProtobufCMessage *message, struct arena *arena, void *reply, struct err *err)
{
    const Etcdserverpb__RangeRequest *request = (const void *)message;
    char key[48];

    if (method != &client_range) {
        *(void **)reply = answer_publisher(method, message, arena);
        return 0;
    }
    copy_text(key, request->key.data, request->key.len);
    if (reach(NULL) != 0 || lasts(FAULT_SLOW_READ)) {
        n_injected[FAULT_SLOW_READ] += lasts(FAULT_SLOW_READ);
        return err_set(err, ERR_TIMEOUT, "no response in time");
    }
    if (is_denied(key)) {
        n_injected[lasts(FAULT_READS_DENIED) ? FAULT_READS_DENIED : FAULT_KEYS_DENIED]++;
        return refusal_explain(err, "Range", 7, DENIED);
    }
    if (fails(FAULT_READS_DENIED)) {
        return refusal_explain(err, "Range", 8, "etcdserver: too many requests");
    }
    if (cluster.meanwhile != NULL) {
        cluster.meanwhile();
    }
    if (request->revision != 0 && request->revision < cluster.compacted) {
        return refusal_explain(err, "Range", 11,
                               "etcdserver: mvcc: required revision has been compacted");
    }
    *(Etcdserverpb__RangeResponse **)reply = range(request, arena);
    return 0;
}

FAKE(int, kvd_watch_open)
(struct kvd_client *client, struct kvd_keys keys, const struct kvd_watch_options *options,
 struct kvd_watch **out, struct kvd_error *err)
{
    struct fake_watch *watch = cluster.watches;
    int rc = reach(err);

    while (watch->open) {
        watch++;
        CHECK(watch < cluster.watches + ARRAY_LEN(cluster.watches));
    }
    *watch = (struct fake_watch){.options = *options};
    copy_text(watch->key, keys.key.ptr, keys.key.len);
    copy_text(watch->end, keys.end.ptr, keys.end.len);
    if (keys.span == KVD_PREFIX) {
        copy_text(watch->end, keys.key.ptr, keys.key.len);
        watch->end[keys.key.len - 1]++;
    }
    if (rc == 0 && is_denied(watch->key)) {
        rc = kvd_fail(err, KVD_REFUSED, "Watch: " DENIED);
    }
    if (rc == 0) {
        watch->open = true;
        *out = (struct kvd_watch *)watch;
        notify(watch);
    }
    return rc;
}

FAKE(void, kvd_watch_close)(struct kvd_watch *watch)
{
    if (watch != NULL) {
        ((struct fake_watch *)watch)->open = false;
    }
}

FAKE(int, kvd_watch_next)
(struct kvd_watch *opaque, int64_t timeout_ms, const struct kvd_news **news,
 struct kvd_error *err)
{
    struct fake_watch *watch = (struct fake_watch *)opaque;
    bool pending;

    if (!watch->pending) {
        await(watch, now_ms + timeout_ms);
    }
    pending = watch->pending;
    watch->pending = false;
    return pending ? 0 : KVD_TIMEOUT;
}

/* ---- reports and slots ---- */

static int reach_to_report(struct kvd_error *err)
{
    int rc = reach(err);

    cluster.muted_ms = rc != 0 ? now_ms : cluster.muted_ms;
    return rc;
}

static struct kvd_result *result_of(const struct change *found)
{
    struct arena *arena;
    struct kvd_result *result = kvd_new(sizeof(*result), &arena);
    struct kvd_kv *kv = arena_zero(arena, sizeof(*kv));

    *result = (struct kvd_result){.revision = cluster.rev, .kvs = kv};
    if (found != NULL) {
        kv->value = kvd_copy(arena, kvd_str(found->value));
        kv->key = kvd_copy(arena, kvd_str(found->key));
        kv->lease = found->lease;
        kv->mod_revision = found->rev;
        result->n_kvs = 1;
    }
    return result;
}

FAKE(int, kvd_get)
(struct kvd_client *client, struct kvd_keys keys, const struct kvd_get_options *options,
 struct kvd_result **out, struct kvd_error *err)
{
    int rc = reach_to_report(err);
    char key[48];

    copy_text(key, keys.key.ptr, keys.key.len);
    if (rc == 0) {
        *out = result_of(find(key));
    }
    return rc;
}

FAKE(int, kvd_put)
(struct kvd_client *client, struct kvd_bytes key, struct kvd_bytes value,
 const struct kvd_put_options *options, struct kvd_result **out, struct kvd_error *err)
{
    int rc = reach_to_report(err);

    if (rc == 0 && faults.unwritable != NULL &&
        strncmp(key.ptr, faults.unwritable, strlen(faults.unwritable)) == 0) {
        rc = kvd_fail(err, KVD_REFUSED, "Put: " DENIED " (PermissionDenied)");
    }
    if (rc == 0 && fails(FAULT_REPORT_DENIED)) {
        if (!lasts(FAULT_REPORT_DENIED)) {
            cluster.muted_ms = now_ms;
        }
        rc = kvd_fail(err, KVD_REFUSED, "Put: " DENIED " (PermissionDenied)");
    }
    if (rc == 0 && options != NULL && options->lease != 0 &&
        find_lease(options->lease) == NULL) {
        rc = kvd_fail(err, KVD_NOT_FOUND, "the lease does not exist");
    }
    if (rc == 0) {
        const struct change *previous = find(key.ptr);

        change_key(key.ptr, value.ptr); /* both end with a zero byte */
        history[cluster.n - 1].lease = options != NULL ? options->lease : 0;
        cluster.inherited = false;
        commit();
        if (out != NULL) {
            *out = result_of(options != NULL && options->prev_kv ? previous : NULL);
        }
    }
    return rc;
}

FAKE(int, kvd_lease_renew)
(struct kvd_client *client, int64_t id, int64_t *ttl_s, struct kvd_error *err)
{
    int rc = reach_to_report(err);

    if (rc == 0) {
        cluster.renewed_ms = find_lease(id)->renewed_ms = now_ms;
    }
    return rc;
}

FAKE(int, kvd_lease_grant)
(struct kvd_client *client, int64_t ttl_s, int64_t id, int64_t *granted_id,
 int64_t *granted_s, struct kvd_error *err)
{
    int rc = reach_to_report(err);

    if (rc != 0 || find_lease(id) != NULL) {
        return rc != 0 ? rc : kvd_fail(err, KVD_EXISTS, "the lease exists");
    }
    cluster.renewed_ms = now_ms;
    *find_lease(0) = (struct fake_lease){id, now_ms};
    return 0;
}

FAKE(int, kvd_lease_get)
(struct kvd_client *client, int64_t id, bool with_keys, struct kvd_lease_state **out,
 struct kvd_error *err)
{
    int rc = reach_to_report(err);
    struct kvd_bytes *keys;
    struct arena *arena;

    if (rc != 0) {
        return rc;
    }
    *out = kvd_new(sizeof(**out), &arena);
    keys = arena_alloc(arena, (cluster.n + 1) * sizeof(*keys));
    **out = (struct kvd_lease_state){.keys = keys};
    for (const struct change *c = history; c < history + cluster.n; c++) {
        if (c->lease == id && is_visible(c, cluster.rev)) {
            keys[(*out)->n_keys++] = kvd_copy(arena, kvd_str(c->key));
        }
    }
    return 0;
}

FAKE(int, kvd_delete)
(struct kvd_client *client, struct kvd_keys keys,
 const struct kvd_delete_options *options, struct kvd_result **out, struct kvd_error *err)
{
    int rc = reach_to_report(err);
    char key[48];

    copy_text(key, keys.key.ptr, keys.key.len);
    if (rc == 0) {
        put(key, NULL);
    }
    return rc;
}

/* A transaction writes one key if it has a certain modification revision. */
FAKE(struct kvd_txn *, kvd_txn_new)(void)
{
    return mem_zero(sizeof(struct kvd_txn));
}

FAKE(void, kvd_txn_if)
(struct kvd_txn *txn, struct kvd_keys keys, enum kvd_target target,
 enum kvd_relation relation, int64_t number)
{
    copy_text(txn->key, keys.key.ptr, keys.key.len);
    txn->rev = number;
}

FAKE(void, kvd_txn_put)
(struct kvd_txn *txn, enum kvd_branch branch, struct kvd_bytes key,
 struct kvd_bytes value, const struct kvd_put_options *options)
{
    txn->value = value.ptr;
}

FAKE(void, kvd_txn_delete)
(struct kvd_txn *txn, enum kvd_branch branch, struct kvd_keys keys,
 const struct kvd_delete_options *options)
{
}

FAKE(int, kvd_txn_commit)
(struct kvd_client *client, struct kvd_txn *txn, int64_t timeout_ms,
 struct kvd_txn_result **out, struct kvd_error *err)
{
    int rc = reach(err);
    const struct change *found = find(txn->key);
    struct arena *arena;

    if (rc != 0) {
        return rc;
    }
    *out = kvd_new(sizeof(**out), &arena);
    **out = (struct kvd_txn_result){.succeeded =
                                        txn->rev == (found != NULL ? found->rev : 0)};
    if ((*out)->succeeded) {
        put(txn->key, txn->value);
    }
    return 0;
}

FAKE(void, kvd_txn_free)(struct kvd_txn *txn)
{
    free(txn);
}

/* Only to revoke a lease. */
FAKE(int, client_ask)
(struct client *client, struct client_request *request, struct arena *arena, void *reply,
 struct err *err)
{
    const Etcdserverpb__LeaseRevokeRequest *revoke = (const void *)request->message;

    CHECK(request->method == &client_lease_revoke);
    if (reach(NULL) != 0) {
        return ERR_TIMEOUT;
    }
    if (find_lease(revoke->id) == NULL) {
        return ERR_NOT_FOUND;
    }
    find_lease(revoke->id)->id = 0;
    for (size_t i = 0, n = cluster.n; i < n; i++) {
        if (history[i].lease == revoke->id && is_visible(&history[i], cluster.rev)) {
            char key[48];

            memcpy(key, history[i].key, sizeof(key));
            change_key(key, NULL);
        }
    }
    commit();
    return 0;
}

static bool is_granted(const struct kvd_lock *lock, uint32_t slots)
{
    uint32_t ahead = 0;

    for (const struct kvd_lock *l = cluster.locks; l < cluster.locks + HOSTS; l++) {
        ahead += l->ticket != 0 && l->ticket < lock->ticket &&
                 strcmp(l->name, lock->name) == 0;
    }
    return ahead < slots;
}

static void leave_queue(struct kvd_lock *lock)
{
    lock->ticket = 0;
    for (size_t i = 0; i < HOSTS; i++) {
        if (cluster.locks[i].waiter != NULL) {
            wake(cluster.locks[i].waiter);
        }
    }
}

FAKE(int, kvd_lock_acquire)
(struct kvd_client *client, struct kvd_bytes name, const struct kvd_lock_options *options,
 struct kvd_lock **out, struct kvd_error *err)
{
    struct kvd_lock *lock = &cluster.locks[running->host];
    int rc = reach(err);

    CHECK(lock->ticket == 0);
    *lock = (struct kvd_lock){.ticket = ++cluster.n_tickets, .waiter = client};
    copy_text(lock->name, name.ptr, name.len);
    while (rc == 0 && !client->canceled &&
           (!is_granted(lock, options->slots) || fails(FAULT_SLOTS_TAKEN))) {
        await(client, is_granted(lock, options->slots) ? now_ms + 1000 : NEVER);
    }
    lock->waiter = NULL;
    rc = client->canceled ? kvd_fail(err, KVD_CANCELED, "canceled") : rc;
    if (rc == 0) {
        *out = lock;
    } else {
        leave_queue(lock);
    }
    return rc;
}

FAKE(int64_t, kvd_lock_left_ms)(const struct kvd_lock *lock)
{
    return 30000;
}

FAKE(int, kvd_lock_release)(struct kvd_lock *lock, struct kvd_error *err)
{
    leave_queue(lock);
    return 0;
}

/* ---- clients ---- */

FAKE(int, kvd_scope)
(struct kvd_client *client, struct kvd_client **out, struct kvd_error *err)
{
    *out = mem_zero(sizeof(**out));
    return 0;
}

FAKE(void, kvd_cancel)(struct kvd_client *client)
{
    client->canceled = true;
    wake(client);
}

FAKE(void, kvd_close)(struct kvd_client *client)
{
    free(client);
}

FAKE(struct client *, kvd_inner)(struct kvd_client *client)
{
    return NULL;
}

FAKE(struct client *, session_client)(struct session *session)
{
    return NULL;
}

FAKE(int, session_begin_with)(struct session *session, unsigned number, struct err *err)
{
    return 0;
}

FAKE(enum exit_code, session_kvd)
(struct session *session, struct kvd_client **out, struct err *err)
{
    *out = NULL;
    return EXIT_OK;
}

#endif
