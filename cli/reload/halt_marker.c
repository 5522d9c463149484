/* Each function reads the list of failures, edits it, and writes it back if no other host
 * has written in between. Any client can write the key, so invalid members are ignored.
 */
#include "cli/reload/halt_marker.h"

#include <stdlib.h>
#include <string.h>

#include "cli/files/json_text.h"
#include "cli/lib/refusal.h"
#include "cli/print/quote.h"

#define FAILURES_MAX 8 /* also bounds the writes when a whole fleet refuses a change */
#define ATTEMPTS     (2 * FAILURES_MAX)
#define HOST_SHOWN   64
#define WHY_SHOWN    420

struct edit {
    const char *host;
    json_t *change;
    json_t *added;    /* by halt_marker_add, with all new releases */
    struct err *halt; /* by halt_marker_admit */
};

typedef void (*edit_cb)(struct edit *edit, json_t *failures);
typedef bool (*suspect_cb)(const struct edit *edit, const json_t *failures,
                           const json_t *id);

/* ---- failures ---- */

static const char *text_in(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));

    return text != NULL ? text : "";
}

static bool is_own(const struct edit *edit, const json_t *failure)
{
    return strcmp(text_in(failure, "host"), edit->host) == 0;
}

static bool was_trial(const json_t *failure)
{
    return json_is_true(json_object_get(failure, "trial"));
}

static const char *kind_of(const json_t *failure)
{
    return json_object_get(failure, "releases") != NULL ? "releases" : "keys";
}

static bool same_cause(const json_t *failure, const json_t *change)
{
    const char *cause = text_in(failure, "cause");

    return *cause != '\0' && strcmp(cause, text_in(change, "cause")) == 0;
}

/* A repeated attempt differs only in its revision, which is not worth a write. */
static bool repeats(json_t *again, const json_t *failure)
{
    json_t *copy = json_copy(again);
    bool same;

    json_object_set(copy, "revision", json_object_get(failure, "revision"));
    same = json_equal(copy, failure);
    json_decref(copy);
    return same;
}

/* Counts the inputs of the failure that the change has, or only those that are new. */
static size_t count_shared(const json_t *failure, const json_t *change, bool only_new)
{
    const json_t *ids = json_object_get(failure, kind_of(failure));
    const json_t *inputs = json_object_get(change, kind_of(failure));
    size_t n = 0;

    for (size_t i = 0; i < json_array_size(ids); i++) {
        const json_t *input =
            json_object_get(inputs, json_string_value(json_array_get(ids, i)));

        n += only_new ? json_is_true(input) : input != NULL;
    }
    return n;
}

static bool halts(const json_t *failure, const json_t *change)
{
    const char *id;
    const json_t *until = json_object_get(failure, "until");
    const json_t *rev = json_object_get(change, "revision");
    json_int_t failed_rev = json_integer_value(json_object_get(failure, "revision"));

    if (until != NULL && json_integer_value(rev) >= json_integer_value(until)) {
        return false;
    }
    json_object_foreach(json_object_get(change, "pointers"), id, rev)
    {
        if (json_object_get(json_object_get(failure, "pointers"), id) != NULL &&
            json_integer_value(rev) > failed_rev) {
            return false;
        }
    }
    return same_cause(failure, change) || count_shared(failure, change, true) > 0;
}

static json_t *new_inputs(const json_t *change, const char *kind)
{
    json_t *ids = json_array();
    const char *id;
    const json_t *is_new;

    json_object_foreach(json_object_get(change, kind), id, is_new)
    {
        if (json_is_true(is_new)) {
            json_array_append_new(ids, json_string(id));
        }
    }
    return ids;
}

static bool lists(const json_t *failure, const char *member, const json_t *id)
{
    const json_t *ids = json_object_get(failure, member);

    for (size_t i = 0; i < json_array_size(ids); i++) {
        if (json_equal(json_array_get(ids, i), id)) {
            return true;
        }
    }
    return false;
}

/* Is the release part of an earlier failure, all of whose releases the change has? */
static bool failed_before(const struct edit *edit, const json_t *failures,
                          const json_t *id)
{
    for (size_t i = 0; i < json_array_size(failures); i++) {
        const json_t *failure = json_array_get(failures, i);

        if (json_object_get(failure, "until") == NULL && lists(failure, "releases", id) &&
            count_shared(failure, edit->change, true) ==
                json_array_size(json_object_get(failure, "releases"))) {
            return true;
        }
    }
    return false;
}

static bool was_not_spared(const struct edit *edit, const json_t *failures,
                           const json_t *id)
{
    for (size_t i = 0; i < json_array_size(failures); i++) {
        if (lists(json_array_get(failures, i), "spared", id)) {
            return false;
        }
    }
    return true;
}

/* Moves the releases that are not suspect to "spared", unless that would leave none. */
static bool narrow(const struct edit *edit, const json_t *failures, json_t *added,
                   suspect_cb is_suspect)
{
    const json_t *ids = json_object_get(added, "releases");
    json_t *suspects = json_array();
    json_t *spared = json_array();
    bool found;

    for (size_t i = 0; i < json_array_size(ids); i++) {
        json_t *id = json_array_get(ids, i);

        json_array_append(is_suspect(edit, failures, id) ? suspects : spared, id);
    }
    found = json_array_size(suspects) > 0;
    if (found && json_array_size(spared) > 0) {
        json_object_set(added, "releases", suspects);
        json_object_set(added, "spared", spared);
    }
    json_decref(suspects);
    json_decref(spared);
    return found;
}

/* ---- the key ---- */

static json_t *parse(struct kvd_bytes value)
{
    json_t *stored = json_text_load(slice_of(value.ptr, value.len));
    json_t *failures = json_object_get(stored, "failures");

    if (json_is_array(failures)) {
        json_incref(failures);
    } else if (*text_in(stored, "host") != '\0') {
        failures = json_pack("[{s:s,s:s}]", "host", text_in(stored, "host"), "cause",
                             text_in(stored, "switches"));
    } else {
        failures = json_array();
    }
    json_decref(stored);
    return failures;
}

/* Prefers a failure that halts kvctl 0.5.0. Returns NULL if there is none at all. */
static const json_t *latest_of(const json_t *failures)
{
    for (size_t i = json_array_size(failures); i-- > 0;) {
        if (*text_in(json_array_get(failures, i), "cause") != '\0') {
            return json_array_get(failures, i);
        }
    }
    return json_array_get(failures, 0);
}

/* Sets *done unless the key has changed since rev. */
static int store(const struct halt_marker *marker, json_t *failures, int64_t rev,
                 bool *done, struct kvd_error *error)
{
    const json_t *last = latest_of(failures);
    json_t *stored = json_pack("{s:s,s:s,s:O}", "switches", text_in(last, "cause"),
                               "host", text_in(last, "host"), "failures", failures);
    char *text = json_dumps(stored, JSON_COMPACT);
    struct kvd_txn *txn = kvd_txn_new();
    struct kvd_txn_result *result = NULL;
    int rc;

    kvd_txn_if(txn, kvd_key(marker->key), KVD_IF_MOD_REVISION, KVD_EQUAL, rev);
    if (last != NULL) {
        kvd_txn_put(txn, KVD_THEN, kvd_str(marker->key), kvd_str(text), NULL);
    } else {
        kvd_txn_delete(txn, KVD_THEN, kvd_key(marker->key), NULL);
    }
    rc = kvd_txn_commit(marker->client, txn, 0, &result, error);
    *done = rc == 0 && result->succeeded;
    kvd_txn_result_free(result);
    kvd_txn_free(txn);
    free(text);
    json_decref(stored);
    return rc;
}

static int update(const struct halt_marker *marker, edit_cb cb, struct edit *edit,
                  struct err *err)
{
    struct kvd_error error = {0};
    bool done = false;
    int rc = 0;

    for (int i = 0; rc == 0 && !done && i < ATTEMPTS; i++) {
        struct kvd_result *found;
        json_t *before, *after;

        rc = kvd_get(marker->client, kvd_key(marker->key), NULL, &found, &error);
        if (rc != 0) {
            break;
        }
        before = found->n_kvs == 1 ? parse(found->kvs[0].value) : json_array();
        after = json_copy(before);
        cb(edit, after);
        done = json_equal(before, after);
        if (!done) {
            rc = store(marker, after, found->n_kvs == 1 ? found->kvs[0].mod_revision : 0,
                       &done, &error);
        }
        json_decref(after);
        json_decref(before);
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

static bool is_own_of_kind(const struct edit *edit, const json_t *failure,
                           const json_t *added)
{
    return is_own(edit, failure) && strcmp(kind_of(failure), kind_of(added)) == 0;
}

/* All hosts read the same keys, but they may still be assigned an earlier release. */
static bool replaces(const json_t *added, const json_t *failure)
{
    const json_t *ids = json_object_get(failure, "releases");

    for (size_t i = 0; i < json_array_size(ids); i++) {
        if (!lists(added, "releases", json_array_get(ids, i))) {
            return false;
        }
    }
    return true;
}

/* A full list gives up the oldest failure of another change. */
static void insert(const struct edit *edit, json_t *failures, json_t *added)
{
    for (size_t i = 0; i < json_array_size(failures); i++) {
        const json_t *failure = json_array_get(failures, i);

        if (is_own_of_kind(edit, failure, added) &&
            (repeats(added, failure) ||
             (was_trial(failure) && !was_trial(added) && halts(failure, edit->change)))) {
            return;
        }
    }
    for (size_t i = json_array_size(failures); i-- > 0;) {
        const json_t *failure = json_array_get(failures, i);

        if (is_own_of_kind(edit, failure, added) && replaces(added, failure)) {
            json_array_remove(failures, i);
        }
    }
    for (size_t i = 0; i < FAILURES_MAX && json_array_size(failures) >= FAILURES_MAX;
         i++) {
        if (!halts(json_array_get(failures, i), edit->change)) {
            json_array_remove(failures, i);
        }
    }
    if (json_array_size(failures) < FAILURES_MAX) {
        json_array_append(failures, added);
    } else if (was_trial(added)) { /* unlike a refusal, it is not repeated */
        json_array_set(failures, FAILURES_MAX - 1, added);
    }
}

/* A host that is stuck on one layer's release fails again with every change of the other
 * layers. That says nothing about those changes, so other hosts may try them. */
static void add(struct edit *edit, json_t *failures)
{
    json_t *added = json_copy(edit->added);

    if (!narrow(edit, failures, added, failed_before)) {
        narrow(edit, failures, added, was_not_spared);
    }
    insert(edit, failures, added);
    json_decref(added);
}

static void explain(const json_t *failure, struct err *err)
{
    char *host = plain_text(slice_str(text_in(failure, "host")), HOST_SHOWN);
    char *why = plain_text(slice_str(text_in(failure, "why")), WHY_SHOWN);

    err_set(err, ERR_STALE, "it failed on %s%s%s", host, *why != '\0' ? ": " : "", why);
    free(why);
    free(host);
}

static void admit(struct edit *edit, json_t *failures)
{
    bool retries = false;

    edit->halt->code = 0;
    for (size_t i = json_array_size(failures); i-- > 0;) {
        const json_t *failure = json_array_get(failures, i);

        if (!halts(failure, edit->change)) {
            continue;
        }
        if (!is_own(edit, failure)) {
            explain(failure, edit->halt);
        } else if (was_trial(failure)) {
            retries = true;
        } else {
            json_array_remove(failures, i);
        }
    }
    edit->halt->code = retries ? 0 : edit->halt->code;
}

/* Returns a copy of the failure without the releases that the change has. */
static json_t *without_releases(json_t *failure, const json_t *change)
{
    const json_t *ids = json_object_get(failure, "releases");
    json_t *copy = json_copy(failure);
    json_t *rest = json_array();

    for (size_t i = 0; i < json_array_size(ids); i++) {
        json_t *id = json_array_get(ids, i);

        if (json_object_get(json_object_get(change, "releases"), json_string_value(id)) ==
            NULL) {
            json_array_append(rest, id);
        }
    }
    json_object_set_new(copy, "releases", rest);
    return copy;
}

/* A host that was merely given another release has not shown that the failed one works.
 * One that has succeeded with other key values has not either, but only hosts that read
 * the keys earlier can still have the failed ones. Of several releases that failed
 * together, those that it now runs halt no host any more. */
static void remove_overcome(struct edit *edit, json_t *failures)
{
    for (size_t i = json_array_size(failures); i-- > 0;) {
        json_t *failure = json_array_get(failures, i);
        size_t n = json_array_size(json_object_get(failure, kind_of(failure)));

        if (!is_own(edit, failure)) {
            continue;
        }
        if (same_cause(failure, edit->change) ||
            (n > 0 && count_shared(failure, edit->change, false) == n)) {
            json_array_remove(failures, i);
        } else if (json_object_get(failure, "until") == NULL &&
                   json_equal(json_object_get(failure, "pointers"),
                              json_object_get(edit->change, "pointers"))) {
            json_t *ended = json_copy(failure);

            json_object_del(ended, "cause");
            json_object_set(ended, "until", json_object_get(edit->change, "revision"));
            json_array_set_new(failures, i, ended);
        } else if (json_object_get(failure, "releases") != NULL) {
            json_array_set_new(failures, i, without_releases(failure, edit->change));
        }
    }
}

int halt_marker_add(const struct halt_marker *marker, json_t *change, bool trial,
                    const char *why, struct err *err)
{
    json_t *releases = new_inputs(change, "releases");
    bool switched = json_array_size(releases) > 0;
    struct edit edit = {.host = marker->host, .change = change};
    int rc;

    edit.added = json_pack(
        "{s:s,s:o,s:b,s:s,s:O,s:O,s:o}", "host", marker->host, "why",
        json_text_new(slice_str(why)), "trial", trial, "cause", text_in(change, "cause"),
        "revision", json_object_get(change, "revision"), "pointers",
        json_object_get(change, "pointers"), switched ? "releases" : "keys",
        switched ? json_incref(releases) : new_inputs(change, "keys"));
    rc = update(marker, add, &edit, err);
    json_decref(edit.added);
    json_decref(releases);
    return rc;
}

int halt_marker_admit(const struct halt_marker *marker, json_t *change, struct err *err)
{
    struct err halt = {0};
    struct edit edit = {.host = marker->host, .change = change, .halt = &halt};
    int rc = update(marker, admit, &edit, err);

    return rc == 0 && halt.code != 0 ? err_set(err, ERR_STALE, "%s", halt.text) : rc;
}

int halt_marker_remove(const struct halt_marker *marker, json_t *change, struct err *err)
{
    struct edit edit = {.host = marker->host, .change = change};

    return update(marker, remove_overcome, &edit, err);
}
