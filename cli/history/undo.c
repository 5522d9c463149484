/* A watch finds the keys that the revision changed. They are read in batches, at the
 * preceding and the current revision. Each batch is reverted in one transaction, on
 * condition that its keys are unchanged since the revision. If the condition fails or the
 * outcome is unknown, the batch is read again. */
#include "cli/history/undo.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/limits.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "cli/errors.h"
#include "cli/history/recover.h"
#include "cli/lib/refusal.h"
#include "cli/print/quote.h"
#include "cli/release/period_history.h"
#include "cli/txn/txn_build.h"

#define PROGRESS_MS 200 /* without events, before requesting a progress notification */
#define TRIES       5   /* per batch, after concurrent changes or lease expiry */

static int refuse_changed(struct undo *undo, struct kvd_bytes key, struct err *err)
{
    struct key_range range = {.key = api_bytes(slice_of(key.ptr, key.len))};
    struct last_writer writer;
    int64_t changed;
    char *name, *when;
    int rc = last_writer_of_range(&undo->source, &range, 0, &changed, &writer, err);

    if (rc != 0) {
        return rc;
    }
    name = quote_unless_plain(slice_of(key.ptr, key.len));
    when = changed > 0 ? mem_printf(", at revision %" PRId64, changed) : mem_strdup("");
    err_set(err, ERR_CONFLICT, "%s has since been changed%s%s%s", name,
            *last_writer_name(&writer) != '\0' ? " by " : "", last_writer_name(&writer),
            when);
    free(name);
    free(when);
    return ERR_CONFLICT;
}

/* ---- finding the keys ---- */

static void add_keys(struct undo *undo, const struct kvd_news *news)
{
    size_t capacity = undo->n + news->n_events;

    undo->keys = mem_grow(undo->keys, (capacity + 1) * sizeof(*undo->keys));
    for (size_t i = 0; i < news->n_events; i++) {
        const struct kvd_event *event = &news->events[i];

        if (event->kv.mod_revision == undo->revision) {
            struct slice key =
                arena_dup(&undo->arena, slice_of(event->kv.key.ptr, event->kv.key.len));

            undo->keys[undo->n++] = (struct undo_key){
                .key = kvd_bytes_of(key.ptr, key.len), .deleted = event->deleted};
        }
    }
}

static int refuse_compacted(const struct undo *undo, struct err *err)
{
    return err_set(err, KVD_COMPACTED,
                   "the state before revision %" PRId64
                   " is compacted; a backup may contain it",
                   undo->revision);
}

/* Waits for the events of the revision or a later one. Requests progress only when idle,
 * because etcd 3.4 reports progress before it has sent the events. */
static int await_events(struct undo *undo, struct kvd_watch *watch, struct err *err)
{
    int64_t left_ms = undo->session->settings.command_timeout_ms;
    const struct kvd_news *news;
    struct kvd_error error;
    int rc;

    for (;;) {
        rc = kvd_watch_next(watch, PROGRESS_MS, &news, &error);
        if (rc == KVD_TIMEOUT && left_ms > 0) {
            left_ms -= PROGRESS_MS;
            kvd_watch_ask_progress(watch);
        } else if (rc != 0) {
            return err_from_public(err, rc, &error);
        } else if (news->kind == KVD_NEWS_COMPACTED) {
            return refuse_compacted(undo, err);
        } else if (news->kind == KVD_NEWS_ENDED) {
            return err_from_public(err, news->error.code, &news->error);
        } else if (news->kind == KVD_NEWS_EVENTS || news->revision >= undo->revision) {
            add_keys(undo, news);
            return 0;
        }
    }
}

static int list_keys(struct undo *undo, struct err *err)
{
    struct kvd_watch_options options = {.start_revision = undo->revision};
    struct kvd_watch *watch;
    struct kvd_error error;
    int rc = kvd_watch_open(undo->client, undo->range, &options, &watch, &error);

    if (rc != 0) {
        return err_from_public(err, rc, &error);
    }
    rc = await_events(undo, watch, err);
    kvd_watch_close(watch);
    return rc != 0 || undo->n > 0
               ? rc
               : err_set(err, KVD_NOT_FOUND,
                         "revision %" PRId64 " changed none of these keys",
                         undo->revision);
}

static int check_revision(const struct undo *undo, struct err *err)
{
    struct kvd_get_options options = {.count_only = true};
    struct kvd_result *result;
    struct kvd_error error;
    int64_t newest;
    int rc = kvd_get(undo->client, undo->range, &options, &result, &error);

    if (rc != 0) {
        return err_from_public(err, rc, &error);
    }
    newest = result->revision;
    kvd_result_free(result);
    return undo->revision <= newest
               ? 0
               : err_set(err, KVD_NOT_FOUND,
                         "there is no revision %" PRId64 " yet; the newest is %" PRId64,
                         undo->revision, newest);
}

static struct kvd_keys keys_of(const struct key_range *range)
{
    struct slice end = slice_of(range->range_end.data, range->range_end.len);

    return (struct kvd_keys){.span = end.len == 0                     ? KVD_ONE
                                     : slice_eq(end, slice_of("", 1)) ? KVD_FROM
                                                                      : KVD_UNTIL,
                             .key = kvd_bytes_of(range->key.data, range->key.len),
                             .end = kvd_bytes_of(end.ptr, end.len)};
}

/* Finds the author of the revision, and whether the range has changed since. */
static int read_author(struct undo *undo, const struct key_range *range, struct err *err)
{
    struct last_writer writer;
    int64_t changed;
    int rc = last_writer_of_range(&undo->source, range, undo->revision, &changed,
                                  &undo->by, err);

    rc = rc == 0 ? last_writer_of_range(&undo->source, range, 0, &changed, &writer, err)
                 : rc;
    undo->quiet = changed == 0 || changed == undo->revision;
    return rc;
}

int undo_open(struct undo *undo, struct session *session, const struct key_range *range,
              int64_t revision, struct err *err)
{
    int rc;

    *undo = (struct undo){.session = session,
                          .source = {.session = session},
                          .range = keys_of(range),
                          .revision = revision,
                          .ops_max = LIMIT_TXN_OPS};
    arena_init(&undo->arena, LIMIT_CLIENT_ARENA);
    if (session_kvd(session, &undo->client, err) != EXIT_OK) {
        return err->code;
    }
    rc = check_revision(undo, err);
    rc = rc == 0 ? list_keys(undo, err) : rc;
    return rc == 0 ? read_author(undo, range, err) : rc;
}

void undo_close(struct undo *undo)
{
    free(undo->keys);
    arena_close(&undo->arena);
}

/* ---- checking the keys ---- */

struct pair {
    const struct kvd_kv *was;
    const struct kvd_kv *now;
};

struct batch {
    size_t first; /* index in undo->keys */
    size_t n;
    struct pair pairs[LIMIT_TXN_OPS];
    struct kvd_txn_result *results[LIMIT_TXN_OPS]; /* own the pairs */
    size_t n_results;
};

static void batch_close(struct batch *batch)
{
    for (size_t i = 0; i < batch->n_results; i++) {
        kvd_txn_result_free(batch->results[i]);
    }
    batch->n_results = 0;
}

static const struct kvd_kv *only_pair(const struct kvd_result *result)
{
    return result->n_kvs > 0 ? &result->kvs[0] : NULL;
}

/* Reads the previous and current state of n keys in one transaction. */
static int read_pairs(struct undo *undo, struct batch *batch, size_t from, size_t n,
                      struct err *err)
{
    struct kvd_get_options before = {.revision = undo->revision - 1};
    struct kvd_txn *txn = kvd_txn_new();
    struct kvd_txn_result *result;
    struct kvd_error error;
    int rc;

    for (size_t i = 0; i < n; i++) {
        struct kvd_keys one = {
            KVD_ONE, undo->keys[batch->first + from + i].key, {NULL, 0}};

        kvd_txn_get(txn, KVD_THEN, one, &before);
        kvd_txn_get(txn, KVD_THEN, one, NULL);
    }
    rc = kvd_txn_commit(undo->client, txn, 0, &result, &error);
    kvd_txn_free(txn);
    if (rc != 0) {
        return rc == KVD_COMPACTED ? refuse_compacted(undo, err)
                                   : err_from_public(err, rc, &error);
    }
    batch->results[batch->n_results++] = result;
    for (size_t i = 0; i < n; i++) {
        batch->pairs[from + i] =
            (struct pair){.was = only_pair(&result->results[2 * i]),
                          .now = only_pair(&result->results[2 * i + 1])};
    }
    return 0;
}

/* Reads as many keys from first on as one transaction can restore. */
static int batch_read(struct undo *undo, size_t first, struct batch *batch,
                      struct err *err)
{
    int rc;

    do {
        size_t left = u64_min(undo->n - first, undo->ops_max);

        *batch = (struct batch){.first = first};
        for (rc = 0; rc == 0 && left > 0;) {
            size_t n = u64_min(left, u64_max(undo->ops_max / 2, 1));

            rc = read_pairs(undo, batch, batch->n, n, err);
            batch->n += n;
            left -= n;
        }
        if (rc != 0) {
            batch_close(batch);
        }
    } while (refusal_txn_too_large(rc, err) && undo->ops_max > 1 && (undo->ops_max /= 2));
    return rc;
}

enum state {
    KEY_SAME,    /* already has its previous state */
    KEY_ENDED,   /* cannot be restored: its lease has ended */
    KEY_LOCK,    /* must not be restored: see lock_state.h */
    KEY_READY,   /* unchanged since the revision */
    KEY_CHANGED, /* changed since the revision */
};

static bool is_same(const struct pair *pair)
{
    const struct kvd_kv *was = pair->was;
    const struct kvd_kv *now = pair->now;

    return was == NULL || now == NULL
               ? was == now
               : was->lease == now->lease &&
                     slice_eq(slice_of(was->value.ptr, was->value.len),
                              slice_of(now->value.ptr, now->value.len));
}

static int check_lease(struct undo *undo, int64_t lease, struct err *err)
{
    struct kvd_error error;
    int rc;

    if (undo->lease == lease) {
        return 0;
    }
    rc = recover_lease_takes_keys(undo->client, lease, &undo->lease_exists, &error);
    if (rc != 0) {
        return err_from_public(err, rc, &error);
    }
    undo->lease = lease;
    return 0;
}

/* An absent key was either deleted by the revision or has changed since. */
static int classify_absent(struct undo *undo, const struct undo_key *key,
                           enum state *state, struct err *err)
{
    struct key_range range = {.key = api_bytes(slice_of(key->key.ptr, key->key.len))};
    struct last_writer writer;
    int64_t changed = 0;
    int rc = key->deleted && !undo->quiet
                 ? last_writer_of_range(&undo->source, &range, 0, &changed, &writer, err)
                 : 0;

    *state = key->deleted && changed <= undo->revision ? KEY_READY : KEY_CHANGED;
    return rc;
}

static int classify(struct undo *undo, const struct undo_key *key,
                    const struct pair *pair, enum state *state, struct err *err)
{
    struct slice name = slice_of(key->key.ptr, key->key.len);
    enum lock_state lock =
        lock_state_check(name, key_state_of_kv(pair->now), key_state_of_kv(pair->was));
    int rc;

    *state = KEY_SAME;
    if (is_same(pair)) {
        return 0;
    }
    if (pair->was != NULL && pair->was->lease != 0) {
        rc = check_lease(undo, pair->was->lease, err);
        if (rc != 0 || !undo->lease_exists) {
            *state = KEY_ENDED;
            return rc;
        }
    }
    rc = period_history_resolve(session_client(undo->session), name,
                                pair->now != NULL ? pair->now->mod_revision : 0, &lock,
                                err);
    if (rc != 0 || lock != LOCK_STATE_NONE) {
        *state = KEY_LOCK;
        return rc;
    }
    if (pair->now == NULL) {
        return classify_absent(undo, key, state, err);
    }
    *state = pair->now->mod_revision == undo->revision ? KEY_READY : KEY_CHANGED;
    return 0;
}

static void plan_key(struct preflight *check, struct undo_key *key,
                     const struct pair *pair)
{
    struct slice name = slice_of(key->key.ptr, key->key.len);
    size_t size = pair->now != NULL ? pair->now->value.len : PREFLIGHT_ABSENT;
    const struct kvd_kv *was = pair->was;

    preflight_add(check, was != NULL ? GUARD_PUT : GUARD_DELETE, name, size,
                  was != NULL ? slice_of(was->value.ptr, was->value.len)
                              : slice_of(NULL, 0));
    key->stage = preflight_stage(check, name, size,
                                 was != NULL ? was->value.len : PREFLIGHT_ABSENT);
}

static int by_stage(const void *a, const void *b)
{
    const struct undo_key *left = a;
    const struct undo_key *right = b;

    return left->stage != right->stage
               ? (int)left->stage - (int)right->stage
               : slice_cmp(slice_of(left->key.ptr, left->key.len),
                           slice_of(right->key.ptr, right->key.len));
}

int undo_check(struct undo *undo, undo_cb each, void *owner, struct err *err)
{
    struct preflight check;
    int rc = preflight_open(&check, session_client(undo->session), false, err);

    check.ignore_releases = undo->ignore_releases;
    undo->ended = 0;
    undo->locks.n = 0;
    for (size_t at = 0; rc == 0 && at < undo->n;) {
        struct batch batch;

        rc = batch_read(undo, at, &batch, err);
        for (size_t i = 0; rc == 0 && i < batch.n; i++) {
            struct undo_key *key = &undo->keys[at + i];
            enum state state;

            rc = classify(undo, key, &batch.pairs[i], &state, err);
            undo->ended += state == KEY_ENDED;
            if (state == KEY_LOCK) {
                lock_skips_add(&undo->locks, slice_of(key->key.ptr, key->key.len));
            } else if (rc == 0 && state == KEY_CHANGED) {
                rc = refuse_changed(undo, key->key, err);
            } else if (rc == 0 && state == KEY_READY) {
                plan_key(&check, key, &batch.pairs[i]);
                rc = each != NULL
                         ? each(owner, batch.pairs[i].now, batch.pairs[i].was, err)
                         : 0;
            }
        }
        at += rc == 0 ? batch.n : 0;
        batch_close(&batch);
    }
    rc = rc == 0 ? preflight_check(&check, err) : rc;
    preflight_close(&check);
    qsort(undo->keys, undo->n, sizeof(*undo->keys), by_stage);
    return rc;
}

/* ---- reverting ---- */

static size_t op_bytes(const struct undo_key *key, const struct pair *pair)
{
    return 2 * (TXN_BUILD_OP_OVERHEAD + key->key.len) +
           (pair->was != NULL ? pair->was->value.len : 0);
}

static void add_key(const struct undo *undo, struct kvd_txn *txn,
                    const struct undo_key *key, const struct pair *pair)
{
    struct kvd_keys one = {KVD_ONE, key->key, {NULL, 0}};

    kvd_txn_if(txn, one, KVD_IF_MOD_REVISION, KVD_EQUAL,
               pair->now != NULL ? undo->revision : 0);
    if (pair->was != NULL) {
        struct kvd_put_options options = {.lease = pair->was->lease};

        kvd_txn_put(txn, KVD_THEN, key->key, pair->was->value, &options);
    } else {
        kvd_txn_delete(txn, KVD_THEN, one, NULL);
    }
}

/* Restores as many keys of a batch as fit. *settled is the number of keys handled. */
static int revert_batch(struct undo *undo, const struct batch *batch, size_t *settled,
                        struct err *err)
{
    struct kvd_txn *txn = kvd_txn_new();
    struct kvd_txn_result *result = NULL;
    struct kvd_error error;
    size_t bytes = TXN_BUILD_ENVELOPE;
    size_t deleted = 0;
    size_t n = 0;
    size_t i;
    int rc = 0;

    for (i = 0; rc == 0 && i < batch->n; i++) {
        const struct undo_key *key = &undo->keys[batch->first + i];
        enum state state;

        rc = classify(undo, key, &batch->pairs[i], &state, err);
        if (rc == 0 && state == KEY_CHANGED) {
            rc = refuse_changed(undo, key->key, err);
        } else if (rc == 0 && state == KEY_READY) {
            bytes += op_bytes(key, &batch->pairs[i]);
            if (n > 0 && bytes > LIMIT_REQUEST_BYTES) {
                break;
            }
            add_key(undo, txn, key, &batch->pairs[i]);
            deleted += batch->pairs[i].was == NULL;
            n++;
        }
    }
    *settled = 0;
    if (rc == 0 && n > 0) {
        rc = kvd_txn_commit(undo->client, txn, 0, &result, &error);
        rc = rc != 0 ? err_from_public(err, rc, &error) : 0;
    }
    if (rc == 0 && (n == 0 || result->succeeded)) {
        *settled = i;
        undo->done += n;
        undo->deleted += deleted;
        undo->done_at = n > 0 ? result->revision : undo->done_at;
    }
    kvd_txn_result_free(result);
    kvd_txn_free(txn);
    return rc;
}

int undo_do(struct undo *undo, struct err *err)
{
    int tries = 0;
    int rc = 0;

    for (size_t at = 0; rc == 0 && at < undo->n;) {
        struct batch batch;
        size_t settled = 0;

        rc = batch_read(undo, at, &batch, err);
        if (rc != 0) {
            break;
        }
        rc = revert_batch(undo, &batch, &settled, err);
        batch_close(&batch);
        at += settled;
        tries = settled > 0 ? 0 : tries + 1;
        undo->lease = 0; /* the lease may end meanwhile */
        if (refusal_txn_too_large(rc, err) && undo->ops_max > 1) {
            undo->ops_max /= 2;
            rc = 0;
        } else if ((rc == KVD_NOT_FOUND || rc == KVD_UNKNOWN) && tries < TRIES) {
            rc = 0;
        } else if (rc == 0 && tries == TRIES) {
            rc = err_set(err, ERR_CONFLICT,
                         "the keys keep changing concurrently; try again");
        }
    }
    return rc;
}
