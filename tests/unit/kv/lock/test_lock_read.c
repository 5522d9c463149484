/* Reads of locks after random changes, against a model. */
#include "tests/unit/kv/draw.h"
#include "tests/unit/kv/locks.h"

#define LEASES 3
#define STEPS  400

/* In byte order. Only a plain put can create the lock with the empty name. */
static const char *const names[] = {"", "a", "a/x", "ab", "b"};

struct model_hold {
    char key[16];
    int64_t token;   /* 0: the key does not exist */
    int64_t written; /* its mod revision */
    int64_t former;  /* the token of an earlier hold with this key */
};

static struct fixture fx;
static struct model_hold model[ARRAY_LEN(names)][LEASES];

static const struct model_hold *first_of(size_t name)
{
    const struct model_hold *first = NULL;

    for (size_t i = 0; i < LEASES; i++) {
        const struct model_hold *hold = &model[name][i];

        if (hold->token != 0 && (first == NULL || hold->token < first->token)) {
            first = hold;
        }
    }
    return first;
}

static void change(struct model_hold *hold, int64_t lease)
{
    if (draw(2) == 0) {
        hold->written = hand_put(&fx, hold->key, lease);
        hold->token = hold->token != 0 ? hold->token : hold->written;
    } else if (hold->token != 0) {
        hand_delete(&fx, hold->key);
        hold->former = hold->token;
        hold->token = hold->written = 0;
    }
}

static void check_hold(size_t name, const struct model_hold *hold)
{
    struct slice key = slice_str(hold->key);
    enum kv_lock_state state = hold == first_of(name) ? KV_LOCK_GRANTED : KV_LOCK_WAITING;

    cr_assert_eq(kv_lock_state(fx.kv, key, hold->token),
                 hold->token != 0 ? state : KV_LOCK_GONE);
    cr_assert_eq(kv_lock_modified(fx.kv, key, hold->token), hold->written);
    cr_assert_eq(kv_lock_state(fx.kv, key, hold->former), KV_LOCK_GONE);
    cr_assert_eq(kv_lock_modified(fx.kv, key, hold->former), 0);
}

static void check_leader(size_t name)
{
    const struct model_hold *first = first_of(name);
    struct slice lock = slice_str(names[name]);
    Mvccpb__KeyValue *leader;

    cr_assert_eq(kv_lock_leader(fx.kv, lock, &fx.arena, &leader), API_OK);
    cr_assert_not(sqlite3_stmt_busy(fx.kv->db.stmts[DB_FETCH]), "a read is still open");
    cr_assert_eq(leader != NULL, first != NULL);
    if (first != NULL) {
        cr_assert_eq(leader->create_revision, first->token);
        cr_assert(kv_lock_leads(fx.kv, lock, first->token, first->written));
        cr_assert_not(kv_lock_leads(fx.kv, lock, first->token, first->written - 1));
    }
}

/* Pages of one lock each list every lock with the prefix once. */
static void check_list(const char *prefix)
{
    Kvd__V1__LockListRequest req = KVD__V1__LOCK_LIST_REQUEST__INIT;
    Kvd__V1__LockListResponse *res = NULL;

    req.prefix = bytes_of(&fx, prefix);
    req.limit = 1;
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        if (first_of(i) == NULL || strncmp(names[i], prefix, strlen(prefix)) != 0) {
            continue;
        }
        cr_assert(res == NULL || res->more);
        cr_assert_eq(kv_lock_list(fx.kv, &req, &fx.arena, &res), API_OK);
        cr_assert_eq(res->n_locks, 1);
        req.after = res->locks[0]->name;
        cr_assert(slice_eq(slice_of(req.after.data, req.after.len), slice_str(names[i])),
                  "prefix \"%s\": expected \"%s\"", prefix, names[i]);
        if (req.after.len == 0) {
            req.after = (ProtobufCBinaryData){1, (uint8_t *)""}; /* empty means unset */
        }
    }
    cr_assert(res == NULL || !res->more);
}

static void check_totals(void)
{
    uint64_t holders = 0, entries = 0;
    struct kv_stats stats;

    for (size_t name = 0; name < ARRAY_LEN(names); name++) {
        holders += first_of(name) != NULL;
        for (size_t i = 0; i < LEASES; i++) {
            entries += model[name][i].token != 0;
        }
    }
    kv_get_stats(fx.kv, &stats);
    cr_assert_eq(stats.lock_holders, holders);
    cr_assert_eq(stats.lock_waiters, entries - holders);
}

Test(lock_read, an_older_key_that_displaces_the_holder_is_counted_once)
{
    struct kv_stats stats;

    fixture_open(&fx);
    grant_leases(&fx, 2);
    hand_put(&fx, "l/1", 0);
    hand_put(&fx, "l/2", 2);
    hand_put(&fx, "l/1", 1);

    kv_get_stats(fx.kv, &stats);
    cr_assert_eq(stats.lock_holders, 1);
    cr_assert_eq(stats.lock_waiters, 1);
    fixture_close(&fx);
}

Test(lock_read, random_changes_match_a_model)
{
    fixture_open(&fx);
    grant_leases(&fx, LEASES);
    draw_rng.state = 1;
    for (int step = 0; step < STEPS; step++) {
        size_t name = draw(ARRAY_LEN(names));
        int lease = 1 + (int)draw(LEASES);
        struct model_hold *hold = &model[name][lease - 1];

        (void)snprintf(hold->key, sizeof(hold->key), "%s/%d", names[name], lease);
        change(hold, lease);
        if (step % 40 == 0) {
            fixture_reopen(&fx);
        }
        check_hold(name, hold);
        check_leader(name);
        check_totals();
        check_list(names[draw(ARRAY_LEN(names))]);
    }
    fixture_close(&fx);
}
