/* Each batch of keys is read in one transaction and written in a second, on condition
 * that the keys are unchanged in between. If the condition fails or the outcome is
 * unknown, the batch is read again. A batch that the server finds too large is halved. */
#include "cli/history/recover.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "base/minmax.h"
#include "base/slice.h"
#include "cli/errors.h"
#include "cli/lib/kvd_parts.h"
#include "cli/lib/refusal.h"
#include "cli/print/quote.h"
#include "cli/release/period_history.h"
#include "cli/txn/txn_build.h"

#define TRIES      5 /* of a batch, while others change its keys or leases end */
#define OTHER_PASS RECOVER_NOUTCOMES /* another pass deals with the key */

static struct slice slice_from(struct kvd_bytes bytes)
{
    return slice_of(bytes.ptr, bytes.len);
}

static struct kvd_keys only(struct kvd_bytes key)
{
    return (struct kvd_keys){.span = KVD_ONE, .key = key};
}

static bool is_write(enum recover_outcome outcome)
{
    return outcome == RECOVER_CREATED || outcome == RECOVER_OVERWRITTEN;
}

int recover_lease_takes_keys(struct kvd_client *client, int64_t lease, bool *out,
                             struct kvd_error *error)
{
    Etcdserverpb__LeaseTimeToLiveRequest message =
        ETCDSERVERPB__LEASE_TIME_TO_LIVE_REQUEST__INIT;
    struct kvd_call call = {.method = &client_lease_time_to_live,
                            .message = &message.base};
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    const Etcdserverpb__LeaseTimeToLiveResponse *res;
    int rc;

    message.id = lease;
    rc = kvd_ask(client, &call, &arena, &res, error);
    if (rc == 0) {
        *out = res->ttl >= 0 && !res->closed;
    }
    arena_close(&arena);
    return rc;
}

static int check_lease(struct recover *recover, int64_t lease, struct kvd_error *error)
{
    int rc;

    if (recover->lease == lease) {
        return 0;
    }
    rc = recover_lease_takes_keys(recover->client, lease, &recover->lease_exists, error);
    if (rc == 0) {
        recover->lease = lease;
    }
    return rc;
}

static int resolve_period(struct recover *recover, const struct kvd_kv *now,
                          enum lock_state *state, struct kvd_error *error)
{
    struct err why;
    int rc = period_history_resolve(kvd_inner(recover->client), slice_from(now->key),
                                    now->mod_revision, state, &why);

    return rc != 0 ? kvd_fail_from(error, &why, NULL) : 0;
}

/* now is NULL if the key does not exist. */
static int decide(struct recover *recover, const struct recover_key *key,
                  const struct kvd_kv *now, enum recover_outcome *out,
                  struct kvd_error *error)
{
    struct key_state next = {true, slice_from(key->value), key->lease};
    enum lock_state state =
        lock_state_check(slice_from(key->key), key_state_of_kv(now), next);
    int rc;

    if (recover->strict &&
        lock_state_is_leased_or_record(slice_from(key->key), key_state_of_kv(now))) {
        *out = RECOVER_LOCK;
        return 0;
    }
    if (now != NULL && slice_eq(slice_from(now->value), slice_from(key->value))) {
        *out = RECOVER_UNCHANGED;
        return 0;
    }
    if (now != NULL && !recover->overwrite) {
        *out = RECOVER_KEPT;
        return 0;
    }
    rc = now != NULL ? resolve_period(recover, now, &state, error) : 0;
    if (rc != 0) {
        return rc;
    }
    if (lock_state_resembles_entry(slice_from(key->key), key->lease)) {
        *out = RECOVER_LOCK;
    } else if (state != LOCK_STATE_NONE) {
        *out = state == LOCK_STATE_ENTRY ? RECOVER_LOCK : RECOVER_RECORD;
    } else {
        rc = key->lease != 0 ? check_lease(recover, key->lease, error) : 0;
        *out = key->lease != 0 && !recover->lease_exists ? RECOVER_LEASE_ENDED
               : now != NULL                             ? RECOVER_OVERWRITTEN
                                                         : RECOVER_CREATED;
    }
    return rc;
}

/* Adds the necessary writes to txn. */
static int plan_batch(struct recover *recover, const struct recover_key *keys, size_t n,
                      enum recover_outcome *outcomes, size_t *old_sizes,
                      struct kvd_txn *txn, struct kvd_error *error)
{
    struct kvd_txn *reads = kvd_txn_new();
    struct kvd_txn_result *found = NULL;
    int rc;

    for (size_t i = 0; i < n; i++) {
        kvd_txn_get(reads, KVD_THEN, only(keys[i].key), NULL);
    }
    rc = kvd_txn_commit(recover->client, reads, 0, &found, error);
    for (size_t i = 0; rc == 0 && i < n; i++) {
        const struct kvd_kv *now =
            found->results[i].n_kvs > 0 ? found->results[i].kvs : NULL;
        const struct kvd_put_options options = {.lease = keys[i].lease};

        rc = decide(recover, &keys[i], now, &outcomes[i], error);
        old_sizes[i] = now != NULL ? now->value.len : PREFLIGHT_ABSENT;
        if (is_write(outcomes[i])
                ? preflight_stage(&recover->check, slice_from(keys[i].key), old_sizes[i],
                                  keys[i].value.len) > recover->stage
                : recover->resumed &&
                      (!recover->strict || outcomes[i] == RECOVER_UNCHANGED)) {
            outcomes[i] = OTHER_PASS;
        }
        if (rc == 0 && is_write(outcomes[i])) {
            kvd_txn_if(txn, only(keys[i].key), KVD_IF_MOD_REVISION, KVD_EQUAL,
                       now != NULL ? now->mod_revision : 0);
            kvd_txn_put(txn, KVD_THEN, keys[i].key, keys[i].value, &options);
        }
    }
    kvd_txn_result_free(found);
    kvd_txn_free(reads);
    return rc;
}

static int commit_batch(struct recover *recover, const struct recover_key *keys, size_t n,
                        struct kvd_txn *txn, struct kvd_error *error)
{
    struct kvd_txn_result *result = NULL;
    int rc = kvd_txn_commit(recover->client, txn, 0, &result, error);

    if (rc == 0 && !result->succeeded) {
        (void)snprintf(error->text, sizeof(error->text),
                       "other clients keep changing these keys");
        rc = ERR_CONFLICT;
    } else if (rc == KVD_TOO_BIG && n == 1 && recover->strict && !recover->overwrite) {
        (void)snprintf(error->text, sizeof(error->text),
                       "the value is too large for a conditional write; --overwrite "
                       "writes it unconditionally");
    } else if (rc == KVD_TOO_BIG && n == 1) {
        /* A value of the maximum size leaves no space for the condition. */
        const struct kvd_put_options options = {.lease = keys->lease};

        rc = kvd_put(recover->client, keys->key, keys->value, &options, NULL, error);
    }
    kvd_txn_result_free(result);
    return rc;
}

static int run_batch(struct recover *recover, const struct recover_key *keys, size_t n,
                     struct kvd_error *error)
{
    enum recover_outcome outcomes[LIMIT_TXN_OPS] = {0};
    size_t old_sizes[LIMIT_TXN_OPS] = {0};
    struct kvd_txn *txn = kvd_txn_new();
    bool writes = false;
    int rc;

    recover->lease = 0; /* it may have ended since the last batch */
    rc = plan_batch(recover, keys, n, outcomes, old_sizes, txn, error);
    for (size_t i = 0; rc == 0 && i < n; i++) {
        writes |= is_write(outcomes[i]);
    }
    if (rc == 0 && writes && !recover->planning) {
        rc = commit_batch(recover, keys, n, txn, error);
    }
    for (size_t i = 0; rc == 0 && i < n; i++) {
        if (recover->planning) {
            preflight_add(&recover->check, is_write(outcomes[i]) ? GUARD_PUT : GUARD_KEEP,
                          slice_from(keys[i].key), old_sizes[i],
                          slice_from(keys[i].value));
        }
        if (outcomes[i] != OTHER_PASS) {
            recover->report(recover->owner, keys[i].key, outcomes[i]);
        }
    }
    recover->batches += recover->planning;
    kvd_txn_free(txn);
    return rc;
}

/* How many of the first keys fit in one transaction; at least one. */
static size_t batch_size(const struct recover *recover, const struct recover_key *keys,
                         size_t n)
{
    size_t max = u64_min(n, recover->batch_max != 0 ? recover->batch_max : LIMIT_TXN_OPS);
    size_t bytes = TXN_BUILD_ENVELOPE;

    for (size_t i = 0; i < max; i++) {
        bytes += 2 * (TXN_BUILD_OP_OVERHEAD + keys[i].key.len) + keys[i].value.len;
        if (i > 0 && bytes > LIMIT_REQUEST_BYTES) {
            return i;
        }
    }
    return max;
}

int recover_keys(struct recover *recover, const struct recover_key *keys, size_t n,
                 struct err *err)
{
    int tries = 0;

    for (size_t at = 0; at < n;) {
        size_t count = batch_size(recover, keys + at, n - at);
        struct kvd_error error;
        struct err why;
        int rc = run_batch(recover, keys + at, count, &error);
        bool transient = rc == ERR_CONFLICT || rc == KVD_NOT_FOUND || rc == KVD_UNKNOWN;

        if (rc == 0) {
            at += count;
            tries = 0;
            continue;
        }
        err_from_public(&why, rc, &error);
        if (count > 1 && refusal_txn_too_large(rc, &why)) {
            recover->batch_max = count / 2;
        } else if (!transient || ++tries == TRIES) {
            char *key = plain_text(slice_from(keys[at].key), 100);

            err_set_cause(err, rc, why.cause, "stopped at %s: %s", key, why.text);
            free(key);
            return rc;
        }
    }
    return 0;
}

int recover_plan(struct recover *recover, struct err *err)
{
    int rc;

    recover->planning = true;
    recover->stage = PREFLIGHT_POINTER;
    rc = recover->feed(recover->owner, err);
    recover->planning = false;
    recover->check.staged = recover->batches > 1;
    return rc;
}

/* A single transaction needs no order. The last pass writes whatever is left. */
int recover_write(struct recover *recover, struct err *err)
{
    unsigned stages = recover->check.staged ? recover->check.stages : 0;

    for (unsigned stage = 0; stages >> (stage + 1) != 0; stage++) {
        if ((stages >> stage & 1) != 0) {
            int rc;

            recover->stage = stage;
            rc = recover->feed(recover->owner, err);
            if (rc != 0) {
                return rc;
            }
            recover->resumed = true;
        }
    }
    recover->stage = PREFLIGHT_POINTER;
    return recover->feed(recover->owner, err);
}
