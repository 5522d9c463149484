/* Request IDs in the state machine. Each command goes to two stores: `fx` has the client,
 * `other` has none and is never restarted. Their state hashes must stay equal. */
#include "api/cluster_version.h"
#include "base/log.h"
#include "tests/sim/world/sim_rng.h"
#include "tests/unit/kv/auths.h"
#include "tests/unit/kv/copying.h"

static struct fixture fx;
static struct fixture other;

static void drop_line(void *owner, const char *line)
{
}

static void open_stores(void)
{
    log_redirect(drop_line, NULL);
    fixture_open(&fx);
    fixture_open(&other);
    raise_to(&fx, CLUSTER_VERSION_6);
    raise_to(&other, CLUSTER_VERSION_6);
}

static void close_stores(void)
{
    fixture_close(&fx);
    fixture_close(&other);
}

TestSuite(requests, .init = open_stores, .fini = close_stores);

static const char *new_id(void)
{
    static uint64_t n;
    char text[KV_REQUEST_ID_TEXT];

    cr_assert(kv_request_id_new(fx.kv, ++n, text));
    return arena_text(&fx.arena, text);
}

static void apply(struct fixture *to, struct slice payload,
                  const struct kv_waiters *waiters)
{
    const struct kv_entry entry = {.index = kv_applied_index(to->kv) + 1,
                                   .term = kv_applied_term(to->kv),
                                   .cluster_ms = kv_cluster_ms(to->kv) + fx.passed_ms,
                                   .payload = payload};

    kv_begin(to->kv);
    cr_assert(kv_apply(to->kv, &entry, waiters));
    kv_commit(to->kv);
}

/* id may be NULL. */
static enum api_status run_once(const char *id, int request_case, void *request)
{
    Kvd__Command__Command *command = command_new(&fx, request_case, request);
    uint8_t parsed[KV_REQUEST_ID_BYTES];
    struct slice payload;

    if (id != NULL) {
        size_t size = protobuf_c_message_get_packed_size(request);
        uint8_t *bytes = arena_alloc(&fx.arena, size);

        cr_assert(kv_request_id_parse(id, parsed));
        kv_request_id_cover(parsed,
                            slice_of(bytes, protobuf_c_message_pack(request, bytes)));
        command->request_id = (ProtobufCBinaryData){sizeof(parsed), parsed};
    }
    payload = batch_of(&fx, &command, 1);
    apply(&fx, payload, &(struct kv_waiters){fixture_find, fixture_applied, &fx});
    apply(&other, payload, NULL);
    fx.passed_ms = 0;
    cr_assert_eq(kv_state_hash(fx.kv), kv_state_hash(other.kv));
    return fx.status;
}

static enum api_status put_once(const char *id, const char *key, const char *value)
{
    return run_once(id, KVD__COMMAND__COMMAND__REQUEST_PUT, put_new(&fx, key, value));
}

/* A write whose reply contains the value of the key "large". */
static enum api_status read_large_once(const char *id)
{
    return run_once(
        id, KVD__COMMAND__COMMAND__REQUEST_TXN,
        txn_new(&fx, NULL, THEN(op_put(&fx, "k", ""), op_get(&fx, "large", NULL)), NULL));
}

static void put_large(size_t len)
{
    char *value = arena_zero(&fx.arena, len + 1);

    memset(value, 'v', len);
    cr_assert_eq(put_once(NULL, "large", value), API_OK);
}

Test(requests, an_error_is_replayed_after_its_cause_is_gone)
{
    Etcdserverpb__PutRequest *req = put_new(&fx, "k", "");
    const char *id = new_id();

    req->ignore_value = true;
    cr_assert_eq(run_once(id, KVD__COMMAND__COMMAND__REQUEST_PUT, req),
                 API_KEY_NOT_FOUND);
    cr_assert_eq(put_once(NULL, "k", "v"), API_OK);
    fixture_reopen(&fx);

    cr_assert_eq(run_once(id, KVD__COMMAND__COMMAND__REQUEST_PUT, req),
                 API_KEY_NOT_FOUND);
}

Test(requests, a_quota_neither_rejects_a_replay_nor_admits_a_rejected_write_later)
{
    Kvd__V1__SetQuotaRequest quota = KVD__V1__SET_QUOTA_REQUEST__INIT;
    const char *applied = new_id();
    const char *rejected = new_id();

    quota.prefix = bytes_of(&fx, "q/");
    quota.keys_limit_case = KVD__V1__SET_QUOTA_REQUEST__KEYS_LIMIT_MAX_KEYS;
    quota.max_keys = 1;
    cr_assert_eq(run_once(NULL, KVD__COMMAND__COMMAND__REQUEST_SET_QUOTA, &quota),
                 API_OK);
    cr_assert_eq(put_once(applied, "q/a", "v"), API_OK);
    cr_assert_eq(put_once(rejected, "q/b", "v"), API_PREFIX_QUOTA);
    cr_assert_eq(run_once(NULL, KVD__COMMAND__COMMAND__REQUEST_DELETE_RANGE,
                          delete_new(&fx, "q/a", NULL)),
                 API_OK);

    cr_assert_eq(put_once(rejected, "q/b", "v"), API_PREFIX_QUOTA);
    cr_assert_eq(put_once(new_id(), "q/b", "v"), API_OK);
    cr_assert_eq(put_once(applied, "q/a", "v"), API_OK);
    expect(&fx, "put @2");
}

/* Otherwise a user could read another's reply, or suppress their write. */
Test(requests, each_user_has_their_own_result_for_an_id)
{
    static const char *const users[] = {"ann", "bob", "an", "anna"};
    struct fixture *stores[] = {&fx, &other};
    const char *id;

    for (size_t s = 0; s < ARRAY_LEN(stores); s++) {
        for (size_t i = 0; i < ARRAY_LEN(users); i++) {
            user_with_role(stores[s], users[i]);
            role_grant(stores[s], users[i], READWRITE, "k", "l");
        }
        auth_on(stores[s]);
    }
    id = new_id();

    for (size_t i = 0; i < 2 * ARRAY_LEN(users); i++) {
        act_as(&fx, users[i % ARRAY_LEN(users)]);
        cr_assert_eq(put_once(id, "k", "v"), API_OK);
        cr_assert_eq(((Etcdserverpb__PutResponse *)fx.response)->header->revision,
                     2 + i % ARRAY_LEN(users));
    }
}

/* The retry has another user, so it would not find the result of its first attempt. */
Test(requests, enabling_or_disabling_authentication_expires_all_ids)
{
    const char *anonymous = new_id();
    const char *of_root;

    cr_assert_eq(put_once(anonymous, "k", "v"), API_OK);
    auth_on(&fx);
    auth_on(&other);
    cr_expect_eq(put_once(anonymous, "k", "v"), API_REQUEST_ID_EXPIRED);
    of_root = new_id();
    cr_assert_eq(put_once(of_root, "k", "v"), API_OK);

    cr_assert_eq(run_disable(&fx), API_OK);
    cr_assert_eq(run_disable(&other), API_OK);

    cr_expect_eq(put_once(of_root, "k", "v"), API_REQUEST_ID_EXPIRED);
    cr_expect_eq(kv_revision(fx.kv), 3);
}

Test(requests, a_member_may_try_another_lease_id_of_its_own_choice)
{
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    Kvd__Command__Command *command =
        command_new(&fx, KVD__COMMAND__COMMAND__REQUEST_LEASE_GRANT, &grant);
    const struct kv_waiters waiters = {fixture_find, fixture_applied, &fx};
    uint8_t id[KV_REQUEST_ID_BYTES];

    grant.ttl = 60;
    grant.id = 1;
    apply(&fx, batch_of(&fx, &command, 1), &waiters);
    cr_assert(kv_request_id_parse(new_id(), id));
    kv_request_id_set_picks_lease(id);
    command->request_id = (ProtobufCBinaryData){sizeof(id), id};

    apply(&fx, batch_of(&fx, &command, 1), &waiters);
    cr_assert_eq(fx.status, API_LEASE_EXIST);
    for (grant.id = 2; grant.id <= 3; grant.id++) {
        apply(&fx, batch_of(&fx, &command, 1), &waiters);
        expect(&fx, "grant @1 2 60");
    }
}

Test(requests, members_agree_on_which_replies_are_too_large_to_keep)
{
    int n_kept = 0;
    int n_dropped = 0;

    for (size_t len = LIMIT_REQUEST_REPLY - 60; len <= LIMIT_REQUEST_REPLY + 4;
         len += 4) {
        const char *id = new_id();
        int64_t revision;

        put_large(len);
        cr_assert_eq(read_large_once(id), API_OK);
        revision = kv_revision(fx.kv);
        read_large_once(id);
        cr_assert_eq(kv_revision(fx.kv), revision);
        n_kept += fx.status == API_OK;
        n_dropped += fx.status == API_REQUEST_REPLY_NOT_KEPT;
    }
    cr_assert(n_kept > 0 && n_dropped > 0 && n_kept + n_dropped == 17);
}

Test(requests, results_expire_by_cluster_time)
{
    const char *used = new_id();
    const char *unused = new_id();

    cr_assert_eq(put_once(used, "k", "v"), API_OK);
    fx.passed_ms = LIMIT_REQUEST_KEEP_MS;
    cr_assert_eq(put_once(used, "k", "v"), API_OK);
    expect(&fx, "put @2");
    fx.passed_ms = 1;
    cr_assert_eq(put_once(used, "k", "v"), API_REQUEST_ID_EXPIRED);
    fixture_reopen(&fx);
    cr_assert_eq(put_once(unused, "k", "v"), API_REQUEST_ID_EXPIRED);

    used = new_id(); /* an idle cluster evicts nothing that is newer than this ID */
    fx.passed_ms = 100 * LIMIT_REQUEST_KEEP_MS;
    cr_assert_eq(put_once(used, "k", "v"), API_OK);
    expect(&fx, "put @3");
}

Test(requests, results_are_bounded_in_memory_and_in_the_database)
{
    const char *first = new_id();
    const char *last = NULL;
    struct kv_stats stats;

    put_large(LIMIT_REQUEST_REPLY - 100);
    cr_assert_eq(read_large_once(first), API_OK);
    for (size_t i = 0; i < 3 * LIMIT_REQUEST_LOG_BYTES / LIMIT_REQUEST_REPLY / 2; i++) {
        last = new_id();
        cr_assert_eq(read_large_once(last), API_OK);
        fixture_turn(&fx, 10);
    }
    fixture_reopen(&fx);

    cr_assert_eq(read_large_once(first), API_REQUEST_ID_EXPIRED);
    cr_assert_eq(read_large_once(last), API_OK);
    kv_get_stats(fx.kv, &stats);
    cr_assert_lt(stats.db_bytes_in_use, LIMIT_REQUEST_LOG_BYTES + 4 * MIB);
}

Test(requests, a_restore_expires_all_ids)
{
    static const char *const urls[] = {"http://p:1"};
    const struct kv_member member = {
        .id = 7, .name = "m1", .peer_urls = urls, .n_peer_urls = 1};
    const struct kv_restore how = {
        .members = &member, .n_members = 1, .configuration = slice_str("c")};
    const char *ids[2] = {new_id()};

    cr_assert_eq(put_once(ids[0], "k", "v"), API_OK);
    ids[1] = new_id();
    cr_assert_eq(kv_restore(fx.kv, &how, NULL), 0);
    cr_assert_eq(kv_restore(other.kv, &how, NULL), 0);
    fixture_reopen(&fx);

    cr_assert_eq(put_once(ids[0], "k", "v"), API_REQUEST_ID_EXPIRED);
    cr_assert_eq(put_once(ids[1], "k", "v"), API_REQUEST_ID_EXPIRED);
    cr_assert_eq(put_once(new_id(), "k", "v"), API_OK);
}

/* `other` plays the history that a rollback to the common state has undone. */
Test(requests, an_id_from_a_lost_history_is_never_applied)
{
    Kvd__Command__Command *command =
        command_new(&fx, KVD__COMMAND__COMMAND__REQUEST_PUT, put_new(&fx, "k", "v"));
    char text[KV_REQUEST_ID_TEXT];
    uint8_t id[KV_REQUEST_ID_BYTES];

    for (int i = 0; i < 3; i++) {
        put(&other, "lost", "v");
    }
    cr_assert(kv_request_id_new(other.kv, 1, text));
    cr_assert(kv_request_id_parse(text, id));
    command->request_id = (ProtobufCBinaryData){sizeof(id), id};

    for (uint64_t i = 0; i < 6; i++) {
        const struct kv_entry entry = {.index = kv_applied_index(fx.kv) + 1,
                                       .term = kv_applied_term(other.kv) + (i > 0),
                                       .payload = batch_of(&fx, &command, 1)};

        kv_begin(fx.kv);
        kv_apply(fx.kv, &entry, &(struct kv_waiters){fixture_find, fixture_applied, &fx});
        kv_commit(fx.kv);
        cr_assert_eq(fx.status, API_REQUEST_ID_EXPIRED);
    }
}

Test(requests, a_member_with_a_wrong_state_hash_accepts_the_same_ids)
{
    char ours[KV_REQUEST_ID_TEXT];
    char theirs[KV_REQUEST_ID_TEXT];

    other.kv->meta.state_sum ^= 1;
    fx.wall_ms = other.wall_ms = 60000; /* a clock step begins a timeline */
    put(&fx, "k", "v");
    put(&other, "k", "v");

    cr_assert_eq(kv_timelines(fx.kv)->n, 2);
    cr_assert(kv_request_id_new(fx.kv, 1, ours) &&
              kv_request_id_new(other.kv, 1, theirs));
    cr_assert_str_eq(ours, theirs);
}

Test(requests, a_damaged_table_is_found_at_open)
{
    static const char *const harms[] = {
        "UPDATE request SET records = CAST(replace(records, 'secret', 'sacred') AS BLOB)",
        "DELETE FROM request WHERE row > 0",
        "DELETE FROM request WHERE row = 0",
        "UPDATE request SET row = row + 1 WHERE row > 0",
        "DROP TABLE request",
    };
    const char *path = copy_path(&fx);

    put_once(NULL, "large", "secret");
    read_large_once(new_id());
    for (size_t i = 0; i <= ARRAY_LEN(harms); i++) {
        struct kv_copy copy;
        struct kv *opened = NULL;
        sqlite3 *conn;

        copy_make(&fx, path, &copy);
        if (i < ARRAY_LEN(harms)) {
            cr_assert_eq(sqlite3_open(path, &conn), SQLITE_OK);
            cr_assert_eq(sqlite3_exec(conn, harms[i], NULL, NULL, NULL), SQLITE_OK);
            sqlite3_close(conn);
        }
        cr_assert_eq(copy_open(&fx, path, &opened),
                     i < ARRAY_LEN(harms) ? ERR_CORRUPT : 0, "%zu: %s", i, fx.err.text);
        if (i < 4) { /* without the table, only the state hash differs */
            cr_expect_not_null(strstr(fx.err.text, "the request table is damaged"),
                               "%zu: %s", i, fx.err.text);
        }
        kv_close(opened);
        copy_remove(path);
    }
}

/* The model: an ID returns its first result until it has expired, and then for ever not.
 * Meanwhile it refuses any other request. */
Test(requests, random_retries_match_a_model)
{
    enum { IDS = 400 };
    struct {
        const char *id;
        int64_t revision; /* 0: not applied */
        bool expired;
    } model[IDS] = {0};
    struct sim_rng rng = {1};
    int n_replays = 0;
    int n_expired = 0;

    kv_set_request_bytes(other.kv, 1000);
    for (size_t n = 0; n < IDS;) {
        int64_t before = kv_revision(fx.kv);
        uint64_t dice = sim_rng_between(&rng, 0, 99);
        size_t i;

        if (n == 0 || dice < 30) {
            model[n++].id = new_id();
        } else if (dice < 33) {
            fixture_reopen(&fx);
        } else if (dice < 45) {
            fixture_turn(&fx, 100);
        } else if (dice < 47) {
            fx.passed_ms = LIMIT_REQUEST_KEEP_MS * 2 / 3;
        }
        kv_set_request_bytes(fx.kv, 1000);
        i = sim_rng_between(&rng, n > 30 ? n - 30 : 0, n - 1);
        if (put_once(model[i].id, "k", "v") == API_OK) {
            bool is_first = model[i].revision == 0;

            cr_assert_not(model[i].expired);
            model[i].revision = is_first ? before + 1 : model[i].revision;
            cr_assert_eq(((Etcdserverpb__PutResponse *)fx.response)->header->revision,
                         model[i].revision);
            before += is_first;
            n_replays += !is_first;
            cr_assert_eq(put_once(model[i].id, "k", "other"), API_REQUEST_ID_REUSED);
        } else {
            cr_assert_eq(fx.status, API_REQUEST_ID_EXPIRED);
            model[i].expired = true;
            n_expired++;
        }
        cr_assert_eq(kv_revision(fx.kv), before);
    }
    cr_assert(n_replays > 50 && n_expired > 50, "%d, %d", n_replays, n_expired);
}
