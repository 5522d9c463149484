/* Each function reads the list of failures, edits it, and writes it back if no other host
 * has written in between. */
#include "cli/reload/halt_marker.h"

#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "cli/lib/refusal.h"
#include "cli/print/quote.h"

#define ATTEMPTS   (2 * HALT_FAILURES_MAX)
#define HOST_SHOWN 64
#define WHY_SHOWN  420

struct edit {
    const char *host;
    const struct halt_change *change;
    const struct halt_failure *added; /* by halt_marker_add, with all new releases */
    struct err *halt;                 /* by halt_marker_admit */
};

typedef void (*edit_cb)(const struct edit *edit, struct halt_list *list);
typedef bool (*suspect_cb)(const struct edit *edit, const struct halt_list *list,
                           struct halt_id id);

/* ---- failures ---- */

static bool is_own(const struct edit *edit, const struct halt_failure *failure)
{
    return strcmp(failure->host, edit->host) == 0;
}

static bool same_cause(const struct halt_failure *failure,
                       const struct halt_change *change)
{
    return *failure->cause != '\0' && strcmp(failure->cause, change->cause) == 0;
}

static size_t count_shared(const struct halt_ids *ids, const struct halt_ids *others)
{
    size_t n = 0;

    for (size_t i = 0; i < ids->n; i++) {
        n += halt_ids_have(others, ids->items[i]);
    }
    return n;
}

static bool is_subset(const struct halt_ids *ids, const struct halt_ids *all)
{
    return count_shared(ids, all) == ids->n;
}

static bool halts(const struct halt_failure *failure, const struct halt_change *change)
{
    if (failure->until != 0 && change->revision >= failure->until) {
        return false;
    }
    for (size_t i = 0; i < change->pointers.n; i++) {
        const struct halt_pointer *pointer = &change->pointers.items[i];

        if (halt_pointers_find(&failure->pointers, pointer->layer) != NULL &&
            pointer->revision > failure->revision) {
            return false;
        }
    }
    return same_cause(failure, change) ||
           count_shared(&failure->suspects, &change->new_inputs[failure->kind]) > 0;
}

/* ---- frozen: layers and templates ---- */

/* Is the release part of an earlier failure, all of whose releases the change has? */
static bool failed_before(const struct edit *edit, const struct halt_list *list,
                          struct halt_id id)
{
    for (size_t i = 0; i < list->n; i++) {
        const struct halt_failure *failure = &list->items[i];

        if (failure->until == 0 && halt_ids_have(&failure->suspects, id) &&
            is_subset(&failure->suspects, &edit->change->new_inputs[HALT_RELEASES])) {
            return true;
        }
    }
    return false;
}

static bool was_not_spared(const struct edit *edit, const struct halt_list *list,
                           struct halt_id id)
{
    for (size_t i = 0; i < list->n; i++) {
        if (halt_ids_have(&list->items[i].spared, id)) {
            return false;
        }
    }
    return true;
}

/* Spares the releases that are not suspect, unless that would leave none. */
static bool narrow(const struct edit *edit, const struct halt_list *list,
                   struct halt_failure *added, suspect_cb is_suspect)
{
    struct halt_ids suspects = {0}, spared = {0};

    for (size_t i = 0; i < added->suspects.n; i++) {
        struct halt_id id = added->suspects.items[i];

        halt_ids_add(is_suspect(edit, list, id) ? &suspects : &spared, id);
    }
    if (suspects.n > 0) {
        added->suspects = suspects;
        added->spared = spared;
    }
    return suspects.n > 0;
}

/* A host that is stuck on one layer's release fails again with every change of the other
 * layers. That says nothing about those changes, so other hosts may try them. They stay
 * spared when the failed releases are replaced by ones that fail too. */
static void spare_other_layers(const struct edit *edit, const struct halt_list *list,
                               struct halt_failure *added)
{
    if (added->kind == HALT_RELEASES && !narrow(edit, list, added, failed_before)) {
        narrow(edit, list, added, was_not_spared);
    }
}

static bool same_pointers(const struct halt_pointers *a, const struct halt_pointers *b)
{
    for (size_t i = 0; i < a->n; i++) {
        const struct halt_pointer *other = halt_pointers_find(b, a->items[i].layer);

        if (other == NULL || other->revision != a->items[i].revision) {
            return false;
        }
    }
    return a->n > 0 && a->n == b->n;
}

/* If the failed host has succeeded with other key values, only hosts that read the keys
 * earlier can still have the failed ones. Of several releases that failed together, those
 * that it now runs halt no host any more. */
static void overcome_partly(struct halt_failure *failure,
                            const struct halt_change *change)
{
    struct halt_ids rest = {0};

    if (failure->until == 0 && same_pointers(&failure->pointers, &change->pointers)) {
        failure->cause = "";
        failure->until = change->revision;
        return;
    }
    for (size_t i = 0; i < failure->suspects.n; i++) {
        if (!halt_ids_have(&change->inputs[HALT_RELEASES], failure->suspects.items[i])) {
            halt_ids_add(&rest, failure->suspects.items[i]);
        }
    }
    failure->suspects = rest;
}

/* ---- the key ---- */

/* Sets *done unless the key has changed since rev. An empty value deletes it. */
static int store(const struct halt_marker *marker, const char *value, int64_t rev,
                 bool *done, struct kvd_error *error)
{
    struct kvd_txn *txn = kvd_txn_new();
    struct kvd_txn_result *result = NULL;
    int rc;

    kvd_txn_if(txn, kvd_key(marker->key), KVD_IF_MOD_REVISION, KVD_EQUAL, rev);
    if (*value != '\0') {
        kvd_txn_put(txn, KVD_THEN, kvd_str(marker->key), kvd_str(value), NULL);
    } else {
        kvd_txn_delete(txn, KVD_THEN, kvd_key(marker->key), NULL);
    }
    rc = kvd_txn_commit(marker->client, txn, 0, &result, error);
    *done = rc == 0 && result->succeeded;
    kvd_txn_result_free(result);
    kvd_txn_free(txn);
    return rc;
}

static int update(const struct halt_marker *marker, edit_cb cb, const struct edit *edit,
                  struct err *err)
{
    struct kvd_error error = {0};
    bool done = false;
    int rc = 0;

    for (int i = 0; rc == 0 && !done && i < ATTEMPTS; i++) {
        struct arena arena = {.max = LIMIT_CLIENT_ARENA};
        struct kvd_result *found;
        struct kvd_kv kv;
        struct halt_list *list;
        struct slice before, after;

        rc = kvd_get(marker->client, kvd_key(marker->key), NULL, &found, &error);
        if (rc != 0) {
            break;
        }
        kv = found->n_kvs == 1 ? found->kvs[0] : (struct kvd_kv){0};
        list = halt_list_parse(slice_of(kv.value.ptr, kv.value.len), &arena);
        before = halt_list_format(list, &arena);
        cb(edit, list);
        after = halt_list_format(list, &arena);
        done = slice_eq(before, after);
        if (!done) {
            rc = store(marker, slice_text(after, &arena), kv.mod_revision, &done, &error);
        }
        arena_close(&arena);
        kvd_result_free(found);
    }
    if (rc != 0) {
        return err_from_public(err, rc == KVD_REFUSED ? ERR_REFUSED : ERR_NETWORK,
                               &error);
    }
    return done ? 0
                : err_set(err, ERR_NETWORK, "other hosts keep writing %s", marker->key);
}

/* ---- edits ---- */

/* A repeated attempt differs only in its revision, which is not worth a write. */
static bool repeats(const struct halt_failure *added, const struct halt_failure *failure)
{
    struct halt_failure again = *added;

    again.revision = failure->revision;
    return halt_failure_equal(&again, failure);
}

/* All hosts read the same keys, but they may still be assigned an earlier release. */
static bool replaces(const struct halt_failure *added, const struct halt_failure *failure)
{
    return failure->kind == added->kind &&
           (failure->kind == HALT_KEYS ||
            is_subset(&failure->suspects, &added->suspects));
}

/* A full list gives up the oldest failure of another change. */
static void add(const struct edit *edit, struct halt_list *list)
{
    struct halt_failure added = *edit->added;

    spare_other_layers(edit, list, &added);
    for (size_t i = 0; i < list->n; i++) {
        const struct halt_failure *failure = &list->items[i];

        if (is_own(edit, failure) && failure->kind == added.kind &&
            (repeats(&added, failure) ||
             (failure->trial && !added.trial && halts(failure, edit->change)))) {
            return;
        }
    }
    for (size_t i = list->n; i-- > 0;) {
        if (is_own(edit, &list->items[i]) && replaces(&added, &list->items[i])) {
            halt_list_remove(list, i);
        }
    }
    for (size_t i = 0; i < list->n && list->n == HALT_FAILURES_MAX; i++) {
        if (!halts(&list->items[i], edit->change)) {
            halt_list_remove(list, i);
        }
    }
    if (list->n < HALT_FAILURES_MAX) {
        list->items[list->n++] = added;
    } else if (added.trial) { /* unlike a refusal, it is not repeated */
        list->items[HALT_FAILURES_MAX - 1] = added;
    }
}

static void explain(const struct halt_failure *failure, struct err *err)
{
    char *host = plain_text(slice_str(failure->host), HOST_SHOWN);
    char *why = plain_text(slice_str(failure->why), WHY_SHOWN);

    err_set(err, ERR_STALE, "it failed on %s%s%s", host, *why != '\0' ? ": " : "", why);
    free(why);
    free(host);
}

static void admit(const struct edit *edit, struct halt_list *list)
{
    bool retries = false;

    edit->halt->code = 0;
    for (size_t i = list->n; i-- > 0;) {
        const struct halt_failure *failure = &list->items[i];

        if (!halts(failure, edit->change)) {
            continue;
        }
        if (!is_own(edit, failure)) {
            explain(failure, edit->halt);
        } else if (failure->trial) {
            retries = true;
        } else {
            halt_list_remove(list, i);
        }
    }
    edit->halt->code = retries ? 0 : edit->halt->code;
}

/* A host that was merely given another release has not shown that the failed one works.
 */
static void remove_overcome(const struct edit *edit, struct halt_list *list)
{
    const struct halt_change *change = edit->change;

    for (size_t i = list->n; i-- > 0;) {
        struct halt_failure *failure = &list->items[i];

        if (!is_own(edit, failure)) {
            continue;
        }
        if (same_cause(failure, change) ||
            (failure->suspects.n > 0 &&
             is_subset(&failure->suspects, &change->inputs[failure->kind]))) {
            halt_list_remove(list, i);
        } else {
            overcome_partly(failure, change);
        }
    }
}

int halt_marker_add(const struct halt_marker *marker, const struct halt_change *change,
                    bool trial, const char *why, struct err *err)
{
    enum halt_kind kind =
        change->new_inputs[HALT_RELEASES].n > 0 ? HALT_RELEASES : HALT_KEYS;
    struct halt_failure added = {.host = marker->host,
                                 .why = why,
                                 .cause = change->cause,
                                 .trial = trial,
                                 .revision = change->revision,
                                 .pointers = change->pointers,
                                 .kind = kind,
                                 .suspects = change->new_inputs[kind]};
    struct edit edit = {.host = marker->host, .change = change, .added = &added};

    return update(marker, add, &edit, err);
}

int halt_marker_admit(const struct halt_marker *marker, const struct halt_change *change,
                      struct err *err)
{
    struct err halt = {0};
    struct edit edit = {.host = marker->host, .change = change, .halt = &halt};
    int rc = update(marker, admit, &edit, err);

    return rc == 0 && halt.code != 0 ? err_set(err, ERR_STALE, "%s", halt.text) : rc;
}

int halt_marker_remove(const struct halt_marker *marker, const struct halt_change *change,
                       struct err *err)
{
    struct edit edit = {.host = marker->host, .change = change};

    return update(marker, remove_overcome, &edit, err);
}
