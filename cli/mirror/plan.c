/* Decides whether a mirror may write to a target. The target must be empty, contain only
 * unmodified data from this mirror, or be the cluster that the source took over from. Any
 * other target requires --replace. */
#include <stdlib.h>

#include "cli/files/layout.h"
#include "cli/mirror/alarm.h"
#include "cli/mirror/lost_deletes.h"
#include "cli/mirror/standby.h"
#include "cli/mirror/state.h"
#include "cli/pages.h"
#include "cli/print/quote.h"

#define REPLACE "--replace overwrites the target with the source's data"

int plan_find_newer(struct side *side, int64_t revision, char **key, struct err *err)
{
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    const Etcdserverpb__RangeResponse *page;
    struct pages pages;
    int rc;

    *key = NULL;
    pages_open_keys(&pages, side->client, side->prefix, 0, &arena);
    pages.page_bytes = SIDE_PAGE_BYTES;
    while ((rc = pages_next(&pages, &page, err)) == 0 && page != NULL && *key == NULL) {
        for (size_t i = 0; i < page->n_kvs && *key == NULL; i++) {
            struct slice name = api_slice(page->kvs[i]->key);

            if (page->kvs[i]->mod_revision > revision && !scope_is_own(name)) {
                *key = quote_text(name, 64);
            }
        }
    }
    pages_close(&pages);
    arena_close(&arena);
    return rc;
}

/* Fails if any key other than mirror metadata was modified after the revision. */
static int check_unchanged(struct mirror *m, int64_t revision, struct err *err)
{
    char *key;
    int rc = plan_find_newer(&m->to, revision, &key, err);

    if (rc == 0 && key != NULL) {
        rc = mirror_refuse(m, err,
                           "the target contains data that is not from the source, for "
                           "example the key %s. If that data is not needed, " REPLACE,
                           key);
    }
    free(key);
    return rc;
}

static bool overlap(struct slice one, struct slice other)
{
    return slice_starts_with(one, other) || slice_starts_with(other, one);
}

/* Fails if another mirror writes to an overlapping prefix of the target. */
static int check_neighbours(struct mirror *m, struct err *err)
{
    static const struct slice all = {(const uint8_t *)OWN_KEYS "state/",
                                     sizeof(OWN_KEYS "state/") - 1};
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    const Etcdserverpb__RangeResponse *page;
    struct pages pages;
    int rc;

    pages_open_keys(&pages, m->to.client, all, 0, &arena);
    while ((rc = pages_next(&pages, &page, err)) == 0 && page != NULL) {
        for (size_t i = 0; rc == 0 && i < page->n_kvs; i++) {
            struct slice key = api_slice(page->kvs[i]->key);
            struct slice prefix = slice_of(key.ptr + all.len, key.len - all.len);

            if (!slice_eq(prefix, m->scope.to) && overlap(prefix, m->scope.to)) {
                char *text = quote_text(prefix, 64);

                rc = mirror_refuse(
                    m, err,
                    "another mirror writes to the overlapping target prefix %s; if "
                    "that mirror is no longer in use, delete its keys under " OWN_KEYS,
                    text);
                free(text);
            }
        }
        if (rc != 0) {
            break;
        }
    }
    pages_close(&pages);
    arena_close(&arena);
    return rc;
}

/* Reads the source's record of a cutover from this target to it. */
static int read_reverse_cutover(struct mirror *m, struct cutover *before, struct err *err)
{
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    const Mvccpb__KeyValue *kv;
    int rc = side_get(&m->from, scope_own(OWN_CUTOVER, m->scope.from, &arena), &arena,
                      &kv, err);

    *before = (struct cutover){0};
    if (rc == 0 && kv != NULL) {
        rc = cutover_read(api_slice(kv->value), before, err);
    }
    if (before->stage != CUTOVER_DONE || before->source != m->to.cluster) {
        *before = (struct cutover){0};
    }
    arena_close(&arena);
    return rc;
}

int plan_is_superseded(struct mirror *m, bool *is, struct err *err)
{
    struct cutover before = {0};
    int rc = m->cutover.stage == CUTOVER_DONE ? read_reverse_cutover(m, &before, err) : 0;

    *is = rc == 0 && before.stage == CUTOVER_DONE &&
          before.source_revision >= m->cutover_revision;
    return rc;
}

/* Checks a target that has no mirror state. If the source took over from it, the target
 * must be unchanged since that cutover. */
static int check_new(struct mirror *m, struct err *err)
{
    struct cutover before;
    uint64_t n_deleted = 0;
    int rc = check_neighbours(m, err);

    rc = rc == 0 ? read_reverse_cutover(m, &before, err) : rc;
    if (rc == 0 && before.stage == CUTOVER_DONE) {
        rc = lost_deletes_report(m, &before, &n_deleted, err);
    }
    if (rc == 0 && !m->replaces) {
        rc = check_unchanged(m, before.source_revision, err);
    }
    if (rc == 0 && n_deleted > 0 && m->options.standby && !m->replaces) {
        return mirror_refuse(m, err,
                             "the mirror would restore keys that the target has deleted. "
                             "Delete them at the source too, or " REPLACE);
    }
    if (rc == 0 && n_deleted > 0) {
        report_print(&m->report, "Warning: the mirror restores these deleted keys.");
    }
    if (rc != 0 || before.alarm == 0) {
        return rc;
    }
    if (m->options.standby) { /* first, so that the target is never open to clients */
        rc = standby_begin(m, err);
        return rc == 0 ? alarm_disarm(&m->to, before.alarm, err) : rc;
    }
    report_print(&m->report,
                 "The source took over from this target, which now becomes its mirror. "
                 "The target accepts writes again, but clients must not use it.");
    return alarm_disarm(&m->to, before.alarm, err);
}

/* Checks a target that has the state of this or another mirror. */
static int check_known(struct mirror *m, struct err *err)
{
    bool is_primary = m->cutover.stage == CUTOVER_DONE;

    if (is_primary && m->cutover.source == m->from.cluster) {
        return !m->options.once
                   ? 0
                   : mirror_refuse(
                         m, err,
                         "the target has taken over from this source, so nothing is "
                         "copied; see kvctl mirror cutover --undo");
    }
    if (m->replaces) {
        m->must_compare = true;
        return is_primary ? state_delete(m, err) : 0;
    }
    if (m->mark.source != m->from.cluster ||
        m->mark.prefix != mark_prefix(m->scope.from)) {
        m->report.diverged = m->mark.source != m->from.cluster;
        return mirror_refuse(
            m, err,
            "the target is the mirror of another cluster (%llx) or of "
            "another prefix; it is unchanged and may hold the only copy. "
            "Check the source and the prefix. If the mirrored cluster is lost, stop its "
            "members and promote the target with kvctl mirror cutover --source-lost "
            "--force. If the target's data is not needed, " REPLACE,
            (unsigned long long)m->mark.source);
    }
    return m->mark.state == MARK_EXACT ? check_unchanged(m, m->mark_revision, err) : 0;
}

int plan_check(struct mirror *m, struct err *err)
{
    bool superseded;
    int rc;

    if (m->from.cluster == m->to.cluster && overlap(m->scope.from, m->scope.to)) {
        return mirror_refuse(m, err, "source and target are the same cluster");
    }
    if (m->checked) {
        return 0;
    }
    rc = m->options.standby ? standby_check(&m->to, err) : 0;
    m->refused |= rc == ERR_UNSAFE;
    rc = rc == 0 ? plan_is_superseded(m, &superseded, err) : rc;
    if (rc == 0) {
        rc =
            m->mark_revision > 0 && !superseded ? check_known(m, err) : check_new(m, err);
    }
    rc = rc == 0 && superseded ? state_delete(m, err) : rc;
    m->checked = rc == 0;
    return rc;
}
