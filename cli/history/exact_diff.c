/* A merge of two cursors. Both sides have the same order after their prefixes. */
#include "cli/history/exact_diff.h"

#include "base/limits.h"
#include "cli/lib/refusal.h"
#include "cli/print/print_ops.h"
#include "cli/release/period_history.h"
#include "cli/release/preflight.h"

#define DIFF_PAGE_BYTES (512 * KIB) /* a larger response delays other clients */

/* ---- one key ---- */

/* The state of kvd, mirrors and rollouts. */
static bool is_record(struct slice key)
{
    return slice_starts_with(key, slice_str("_kvd/")) ||
           slice_ends_with(key, LAYOUT_HOSTS ".stopped") ||
           slice_ends_with(key, LAYOUT_HOSTS ".sync");
}

static enum exact_action decide(struct slice key, struct key_state then,
                                struct key_state now)
{
    if (lock_state_resembles_entry(key, then.lease) ||
        lock_state_resembles_entry(key, now.lease)) {
        return EXACT_LOCK;
    }
    if (then.lease != 0 || now.lease != 0) {
        return EXACT_LEASED;
    }
    if (then.exists && now.exists && slice_eq(then.value, now.value)) {
        return EXACT_UNCHANGED;
    }
    if (lock_state_resembles_period(key, now, then) || is_record(key)) {
        return EXACT_RECORD;
    }
    if (!then.exists) {
        return EXACT_DELETE;
    }
    return now.exists ? EXACT_OVERWRITE : EXACT_CREATE;
}

static struct slice after(struct slice prefix, struct slice key)
{
    return slice_of(key.ptr + prefix.len, key.len - prefix.len);
}

/* decide misses a period's record that would be overwritten with something else. */
static int spare_record(struct exact_diff *diff, struct exact_change *change,
                        struct key_state then, struct key_state now, struct err *err)
{
    enum lock_state state = lock_state_check(change->key, now, then);
    int rc = period_history_resolve(session_client(diff->source->session), change->key,
                                    change->mod_revision, &state, err);

    if (state != LOCK_STATE_NONE) {
        change->action = EXACT_RECORD;
    }
    return rc;
}

/* One of then and now may be NULL. */
static int visit(struct exact_diff *diff, const Mvccpb__KeyValue *then,
                 const Mvccpb__KeyValue *now, struct arena *arena, struct err *err)
{
    struct exact_change change = {.old_size = PREFLIGHT_ABSENT};
    struct key_state earlier = key_state_of_message(then);
    struct key_state current = key_state_of_message(now);
    int rc = 0;

    if (then != NULL) {
        change.value = api_slice(then->value);
        change.key = slice_join(diff->target,
                                after(diff->source->prefix, api_slice(then->key)), arena);
    }
    if (now != NULL) {
        change.key = api_slice(now->key);
        change.old_size = now->value.len;
        change.mod_revision = now->mod_revision;
    }
    if (change.key.len == 0) {
        return err_set(err, KVD_INVALID,
                       "a key equals the prefix, so --to-prefix cannot be empty");
    }
    change.action = decide(change.key, earlier, current);
    if (change.action == EXACT_OVERWRITE) {
        rc = spare_record(diff, &change, earlier, current, err);
    }
    return rc == 0 ? diff->visit(diff->owner, &change, err) : rc;
}

/* ---- the merge ---- */

static int read_current(void *owner, Etcdserverpb__RangeRequest request,
                        struct arena *arena, Etcdserverpb__RangeResponse **out,
                        struct err *err)
{
    struct exact_diff *diff = owner;
    struct client *client = session_client(diff->source->session);
    int rc;

    request.revision = diff->consistent ? diff->revision : 0;
    rc = client_call(client, &client_range, &request.base, arena, out, err);
    if (rc != 0 && refusal_in(err) == REFUSAL_COMPACTED) {
        diff->consistent = false;
        request.revision = 0;
        rc = client_call(client, &client_range, &request.base, arena, out, err);
    }
    if (rc != 0 || diff->revision != 0) {
        return rc;
    }
    if ((*out)->header == NULL) {
        return err_set(err, KVD_CORRUPT, "the server's response has no revision");
    }
    diff->revision = (*out)->header->revision;
    return 0;
}

static struct key_range range_under(const struct exact_diff *diff, struct slice prefix,
                                    struct arena *arena)
{
    struct key_range range = key_range_of_prefix(prefix, arena);

    if (diff->last.len > 0) {
        struct slice first = slice_join(prefix, after(diff->target, diff->first), arena);
        struct slice last = slice_join(prefix, after(diff->target, diff->last), arena);

        if (first.len > 0) {
            range.key = api_bytes(first);
        }
        if (last.len > 0) {
            range.range_end = api_bytes(slice_join(last, slice_of("", 1), arena));
        }
    }
    return range;
}

/* Negative if the earlier key comes first. An exhausted side comes last. */
static int compare(const struct exact_diff *diff, const Mvccpb__KeyValue *then,
                   const Mvccpb__KeyValue *now)
{
    if (then == NULL || now == NULL) {
        return then == NULL ? 1 : -1;
    }
    return slice_cmp(after(diff->source->prefix, api_slice(then->key)),
                     after(diff->target, api_slice(now->key)));
}

static int merge(struct exact_diff *diff, struct key_cursor *earlier,
                 struct key_cursor *current, struct arena *arena, struct err *err)
{
    const Mvccpb__KeyValue *then = NULL, *now = NULL;
    struct arena_mark mark = arena_mark(arena);
    int order = 0;
    int rc = 0;

    while (rc == 0) {
        if (order <= 0) {
            rc = key_cursor_next(earlier, &then, err);
        }
        if (rc == 0 && order >= 0) {
            rc = key_cursor_next(current, &now, err);
        }
        if (rc != 0 || (then == NULL && now == NULL)) {
            break;
        }
        order = compare(diff, then, now);
        rc = visit(diff, order <= 0 ? then : NULL, order >= 0 ? now : NULL, arena, err);
        arena_rewind(arena, mark);
    }
    return rc;
}

int exact_diff_run(struct exact_diff *diff, struct err *err)
{
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    struct key_cursor earlier, current;
    int rc;

    diff->revision = 0;
    recover_source_cursor(diff->source, range_under(diff, diff->source->prefix, &arena),
                          DIFF_PAGE_BYTES, &earlier);
    key_cursor_open(&current, read_current, diff, range_under(diff, diff->target, &arena),
                    DIFF_PAGE_BYTES);
    rc = merge(diff, &earlier, &current, &arena, err);
    key_cursor_close(&current);
    key_cursor_close(&earlier);
    arena_close(&arena);
    return rc;
}
