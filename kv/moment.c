/* Finds the revision that was current at a given time: the one before the first later
 * change on the timeline of that time, so that a step of the clock does not mislead the
 * search. Before the first timeline, a clock that went backward is treated as stopped.
 * Rows carry their write time, so a search finds the row from which to scan.
 *
 * Compaction leaves only some rows. If the time falls between the compaction revision,
 * which is still readable, and the next one, the row of the former may be gone; the
 * samples of ages.h then decide whether it already existed. */
#include "base/minmax.h"
#include "kv/kv_private.h"
#include "kv/reply.h"
#include "kv/scan.h"
#include "kv/sqlite/history.h"

#define ROWS_PER_STEP 4096 /* rows examined per step */

struct moment {
    struct kv_scan base;
    int64_t at_ms;
    int64_t after; /* the timeline has the revisions after this one, up to `until` */
    int64_t until;
    int64_t seq;     /* next row to examine; -1 until the search has found the first */
    int64_t last;    /* revision of the last change up to at_ms; 0 if none was seen */
    int64_t next;    /* revision of the first change after at_ms */
    bool is_untimed; /* the last change has no time: it was imported from etcd */
    struct reply reply;
};

/* Whether the revision existed at at_ms. The last entry relates wall time to cluster
 * time, and nothing has changed since that entry. */
static bool existed_at(const struct kv *kv, int64_t revision, int64_t at_ms)
{
    int64_t age_ms = kv->wall_ms > at_ms ? kv->wall_ms - at_ms : 0;

    return kv->wall_ms != 0 && (uint64_t)age_ms <= kv->meta.cluster_ms &&
           ages_revision_at(kv, kv->meta.cluster_ms - (uint64_t)age_ms) >= revision;
}

/* Scans one step's rows; the first few suffice unless a clock went backward. Returns true
 * when the scan is complete. */
static bool scan_rows(struct moment *moment, struct kv *kv)
{
    struct history_cursor cursor;
    struct row row;

    if (moment->seq < 0) {
        int64_t seq = history_up_to(kv, moment->at_ms - kv->setback.most_ms);

        if (cold_has_deferred(kv)) {
            return false;
        }
        moment->seq = seq;
    }
    cursor = history_follow(kv, i64_max(moment->seq - 1, 0), false);
    for (int n = 0; n < ROWS_PER_STEP && moment->next == 0 && history_next(&cursor, &row);
         n++) {
        if (row.rev > moment->until ||
            (row.rev > moment->after && row.author.at_ms > moment->at_ms)) {
            moment->next = row.rev;
        } else {
            moment->last = row.rev;
            moment->is_untimed = row.author.at_ms == 0;
        }
        moment->seq = row.seq + 1;
    }
    history_end(&cursor);
    return moment->next != 0 || cursor.at_end;
}

/* Sets the resulting revision, or returns why it cannot be determined. */
static enum api_status resolve_revision(const struct moment *moment, int64_t *revision)
{
    const struct kv *kv = moment->base.kv;
    const struct timelines *list = kv_timelines(kv);
    int64_t compacted = kv->meta.compact_revision;

    *revision = moment->next > 0 ? moment->next - 1 : kv->meta.revision;
    *revision = *revision < moment->until ? *revision : moment->until;
    if (kv->dead) {
        return API_CORRUPT;
    }
    /* An imported change is known to exist only since the cluster was created. */
    if (moment->is_untimed && list->n > 0 && moment->at_ms < list->items[0].wall_ms) {
        return API_COMPACTED;
    }
    return *revision < compacted ||
                   (*revision == compacted && moment->last != compacted &&
                    !existed_at(kv, *revision, moment->at_ms))
               ? API_COMPACTED
               : API_OK;
}

static int moment_step(struct kv_scan *base, enum api_status *status,
                       ProtobufCMessage **out)
{
    struct moment *moment = container_of(base, struct moment, base);
    struct kv *kv = base->kv;
    Kvd__V1__RevisionAtResponse *res;
    int64_t revision;
    bool complete;

    cold_begin(kv);
    complete = scan_rows(moment, kv);
    base->awaits = cold_end(kv);
    if (!complete && !kv->dead) {
        return 0;
    }
    *status = resolve_revision(moment, &revision);
    res = *status == API_OK
              ? reply_message(&moment->reply, &kvd__v1__revision_at_response__descriptor)
              : NULL;
    if (res != NULL) {
        res->header = reply_header(&moment->reply, kv->meta.revision);
        res->revision = revision;
    }
    *out = (ProtobufCMessage *)res;
    return 1;
}

static void moment_close(struct kv_scan *base)
{
    (void)base;
}

/* Returns false if the time is ambiguous. */
static bool find_timeline(struct moment *moment, const struct timelines *list)
{
    size_t found[2];
    int n = timelines_at(list, moment->at_ms, found);
    size_t next = n > 0 ? found[0] + 1 : 0;

    moment->after = n > 0 ? list->items[found[0]].revision : 0;
    moment->until = next < list->n ? list->items[next].revision : INT64_MAX;
    return n < 2;
}

enum api_status kv_moment(struct kv *kv, const Kvd__V1__RevisionAtRequest *req,
                          struct arena *arena, Kvd__V1__RevisionAtResponse **out,
                          struct kv_scan **scan)
{
    struct moment *moment = arena_zero(arena, sizeof(*moment));
    enum api_status status = API_OK;

    *moment = (struct moment){.base = {kv, 0, moment_step, moment_close},
                              .at_ms = req->at_ms,
                              .seq = -1,
                              .reply = reply_for(arena)};
    if (!find_timeline(moment, kv_timelines(kv))) {
        return API_TIME_AMBIGUOUS;
    }
    if (moment_step(&moment->base, &status, (ProtobufCMessage **)out) == 0) {
        *scan = &moment->base;
    }
    return status;
}
