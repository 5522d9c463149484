/* kvd's timelines answer the question exactly. Without them, the evidence is the cluster
 * ID, the revision and the data: the target must equal the source at the stored position.
 * If that revision is compacted, the keys that have not changed since must match. */
#include "cli/mirror/continuity.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "cli/mirror/diff.h"
#include "cli/print/quote.h"

#define KEYS_PER_TICK 256

static int continuity_read(struct mirror *m, struct err *err)
{
    int rc = side_timelines(&m->from, &m->timelines, err);

    m->report.timelines = &m->timelines;
    m->confirmed = rc == 0 ? m->from.revision : 0;
    return rc;
}

/* Frees the evidence. */
static int diverged(struct mirror *m, char *evidence, struct err *err)
{
    int rc = mirror_refuse(
        m, err,
        "the source does not continue the mirrored history: %s. It was probably rebuilt, "
        "restored or rolled back. The target is unchanged and may hold the only copy: "
        "stop the source and promote the target with kvctl mirror cutover --source-lost "
        "--force, or overwrite the target with kvctl mirror --replace",
        evidence);

    m->report.diverged = true;
    free(evidence);
    return rc;
}

/* ---- by the connection ---- */

/* A source without timelines is known to be the same only while the connection to it
 * lasts. A watch without events reports when the connection is lost. */
static int watch_connection(struct mirror *m, struct err *err)
{
    struct kvd_keys keys = {.span = KVD_PREFIX, .key = bytes_of_slice(m->scope.from)};
    struct kvd_watch_options options = {
        .timeout_ms = SIDE_CALL_MS, .no_puts = true, .no_deletes = true};
    struct kvd_error why;
    int rc = kvd_watch_open(m->from.kvd, keys, &options, &m->connection, &why);

    return rc == 0 ? 0 : side_fail(&m->from, rc, &why, err);
}

static bool has_reconnected(struct mirror *m)
{
    const struct kvd_news *news;
    struct kvd_error why;

    return m->connection != NULL &&
           kvd_watch_next(m->connection, 0, &news, &why) != KVD_TIMEOUT;
}

void continuity_close(struct mirror *m)
{
    kvd_watch_close(m->connection);
    m->connection = NULL;
}

/* ---- by the data ---- */

struct evidence {
    struct mirror *m;
    bool exact;       /* the source is read at the stored position */
    uint64_t keys;    /* visited */
    uint64_t shared;  /* keys that both sides had at that position */
    uint64_t removed; /* keys that only the target has */
};

/* Keys with leases prove nothing, because they expire on either side. A key that only the
 * source has may have been deleted at the target; copying it destroys nothing. */
static int visit(void *owner, const Mvccpb__KeyValue *from, const Mvccpb__KeyValue *to,
                 struct err *err)
{
    struct evidence *it = owner;
    int64_t position = it->m->mark.revision;
    bool is_old = from != NULL && from->mod_revision <= position;
    int rc = ++it->keys % KEYS_PER_TICK == 0 ? mirror_tick(it->m, err) : 0;

    it->m->must_compare |= to == NULL && is_old;
    if (rc != 0 || to == NULL || to->lease != 0 || (from != NULL && from->lease != 0)) {
        return rc;
    }
    it->shared += from != NULL && from->create_revision <= position;
    it->removed += from == NULL;
    if (it->m->mark.state == MARK_EXACT &&
        (from == NULL ? it->exact : is_old && !diff_is_equal(from, to))) {
        char *key = quote_text(api_slice(to->key), 64);

        rc = diverged(
            it->m, mem_printf("the key %s differs at revision %" PRId64, key, position),
            err);
        free(key);
    }
    return rc;
}

static int check_data(struct mirror *m, struct err *err)
{
    struct evidence it = {.m = m, .exact = true};
    int rc;

    m->report.phase = PHASE_COMPARING;
    rc = diff_run(&m->from, m->mark.revision, &m->to, 0, visit, &it, err);
    if (rc == SIDE_COMPACTED) {
        it = (struct evidence){.m = m};
        rc = diff_run(&m->from, m->from.revision, &m->to, 0, visit, &it, err);
    }
    return rc == 0 && it.shared == 0 && it.removed > 0
               ? diverged(m, mem_strdup("it has none of the mirrored keys"), err)
               : rc;
}

/* ---- by the position ---- */

int continuity_check(struct mirror *m, struct err *err)
{
    const struct mark *mark = &m->mark;
    int rc = continuity_read(m, err);

    continuity_close(m);
    if (rc == 0 && mirror_timeline(m) == 0) {
        rc = watch_connection(m, err);
    }
    if (rc != 0 || mark->state == MARK_NONE || m->replaces) {
        return rc;
    }
    if (mark->source != m->from.cluster) {
        return diverged(m,
                        mem_printf("its cluster ID changed from %" PRIx64 " to %" PRIx64,
                                   mark->source, m->from.cluster),
                        err);
    }
    if (m->from.revision < mark->revision) {
        return diverged(m,
                        mem_printf("it is at revision %" PRId64 ", but %" PRId64
                                   " was mirrored",
                                   m->from.revision, mark->revision),
                        err);
    }
    if (mark->timeline == 0) {
        return check_data(m, err);
    }
    return timelines_have_revision(&m->timelines, mark->timeline, mark->revision)
               ? 0
               : diverged(m,
                          mem_printf("its history does not include the mirrored revision "
                                     "%" PRId64,
                                     mark->revision),
                          err);
}

int continuity_confirm(struct mirror *m, int64_t revision, struct err *err)
{
    uint64_t timeline = mirror_timeline(m);
    int rc = timeline != 0 && revision > m->confirmed ? continuity_read(m, err) : 0;

    if (rc == 0 && has_reconnected(m)) {
        return err_set(err, ERR_STALE, "reconnected to the source");
    }
    return rc == 0 && mirror_timeline(m) != timeline
               ? err_set(err, ERR_STALE,
                         "the source had an election, a clock step or a revision advance")
               : rc;
}
