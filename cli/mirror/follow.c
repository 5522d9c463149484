/* Reads events from a watch and groups them by revision. A batch is written when it is
 * full or no more events are pending. A reconnection ends the attempt, because the
 * source may now have another history. */
#include <stdlib.h>

#include "cli/lib/socket.h"
#include "cli/mirror/advance_revision.h"
#include "cli/mirror/apply.h"
#include "cli/mirror/continuity.h"
#include "cli/mirror/lag.h"
#include "cli/mirror/state.h"

#define IDLE_MS      250
#define SAVE_IDLE_MS 5000 /* between saves of an idle mirror's position */

struct follow {
    struct mirror *m;
    struct kvd_watch *watch;
    struct batch batch;
    int64_t revision;       /* last revision in the batch */
    struct change *changes; /* of one revision */
    size_t capacity;
    int64_t save_ms;    /* when the position is next saved while idle */
    struct arena arena; /* holds their keys */
};

/* Replaces the leases that ended on both sides while their keys were in transit. The
 * deletions of those keys follow. */
static int drop_ended_leases(struct follow *f, struct err *err)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < f->batch.n; i++) {
        if (f->batch.changes[i].lease != 0) {
            rc = mirror_leases_missing(f->m, &f->batch.changes[i].lease, err);
        }
    }
    return rc;
}

static bool creates_lock_key(const struct batch *batch)
{
    for (size_t i = 0; i < batch->n; i++) {
        const struct change *change = &batch->changes[i];
        struct slice queue;

        if (change->created && lock_queue_of_key(change->key, change->lease, &queue)) {
            return true;
        }
    }
    return false;
}

static int flush(struct follow *f, struct err *err)
{
    struct mirror *m = f->m;
    int rc;

    if (f->revision <= m->mark.revision || f->batch.n == 0) {
        return 0; /* the position alone is not worth a write */
    }
    rc = continuity_confirm(m, f->revision, err);
    if (rc == 0 && creates_lock_key(&f->batch)) {
        rc = advance_for_locks(m, f->revision, err);
    }
    rc = rc == 0 ? apply_revisions(m, &f->batch, f->revision, err) : rc;
    if (rc == ERR_NOT_FOUND) {
        rc = drop_ended_leases(f, err);
        rc = rc == 0 ? apply_revisions(m, &f->batch, f->revision, err) : rc;
    }
    for (size_t i = 0; rc == 0 && i < f->batch.n; i++) {
        m->report.copied += !f->batch.changes[i].deleted;
        m->report.deleted += f->batch.changes[i].deleted;
    }
    m->report.bytes += rc == 0 ? f->batch.bytes : 0;
    m->report.revision = rc == 0 ? f->revision : m->report.revision;
    mirror_batch_clear(&f->batch);
    return rc;
}

static int change_of(struct follow *f, const struct kvd_event *event, struct change *out,
                     struct err *err)
{
    const struct kvd_kv *kv = &event->kv;

    *out = (struct change){
        .key =
            scope_target_key(&f->m->scope, slice_of(kv->key.ptr, kv->key.len), &f->arena),
        .value = slice_of(kv->value.ptr, kv->value.len),
        .lease = kv->lease,
        .deleted = event->deleted,
        .created = !event->deleted && kv->create_revision == kv->mod_revision};
    return event->deleted ? 0 : mirror_leases_ensure(f->m, &out->lease, err);
}

/* Adds the events of one revision to the batch. */
static int add_revision(struct follow *f, const struct kvd_event *events, size_t n,
                        struct err *err)
{
    size_t n_changes = 0;
    int rc = 0;

    if (f->capacity < n) {
        f->capacity = n;
        f->changes = mem_grow(f->changes, n * sizeof(*f->changes));
    }
    arena_reset(&f->arena);
    for (size_t i = 0; rc == 0 && i < n; i++) {
        if (!scope_is_own(slice_of(events[i].kv.key.ptr, events[i].kv.key.len))) {
            rc = change_of(f, &events[i], &f->changes[n_changes++], err);
        }
    }
    if (rc == 0 && !mirror_batch_fits(&f->batch, f->changes, n_changes, &f->m->limits)) {
        rc = flush(f, err);
    }
    if (rc == 0) {
        mirror_batch_add(&f->batch, f->changes, n_changes);
        f->revision = events[0].kv.mod_revision;
    }
    return rc;
}

static int add_events(struct follow *f, const struct kvd_news *news, struct err *err)
{
    size_t at = 0;
    int rc = 0;

    f->m->report.source_revision = news->store_revision;
    while (rc == 0 && at < news->n_events) {
        size_t end = at + 1;

        while (end < news->n_events &&
               news->events[end].kv.mod_revision == news->events[at].kv.mod_revision) {
            end++;
        }
        rc = add_revision(f, news->events + at, end - at, err);
        rc = rc == 0 ? mirror_tick(f->m, err) : rc;
        at = end;
    }
    return rc;
}

/* Saves the position of an idle mirror, so that the source's compaction does not pass
 * it. */
static int save_progress(struct follow *f, int64_t revision, struct err *err)
{
    struct mark mark = f->m->mark;
    int rc;

    if (f->batch.n > 0 || revision <= mark.revision) {
        return 0;
    }
    f->revision = revision;
    mark.revision = revision;
    rc = continuity_confirm(f->m, revision, err);
    return rc == 0 ? state_save(f->m, &mark, err) : rc;
}

/* Within one cluster, each save is itself a new revision of the source. */
static int save_idle_position(struct follow *f, struct err *err)
{
    struct mirror *m = f->m;
    int64_t revision = kvd_watch_revision(f->watch);

    if (clock_ms() < f->save_ms ||
        (m->from.cluster == m->to.cluster && revision == m->mark_revision)) {
        return 0;
    }
    f->save_ms = clock_ms() + SAVE_IDLE_MS;
    return save_progress(f, revision, err);
}

static int on_watch_update(struct follow *f, const struct kvd_news *news, struct err *err)
{
    if (f->m->report.disconnected && news->kind != KVD_NEWS_DISCONNECTED) {
        return err_set(err, ERR_STALE, "reconnected to the source");
    }
    switch (news->kind) {
    case KVD_NEWS_EVENTS:
        return add_events(f, news, err);
    case KVD_NEWS_PROGRESS:
        return save_progress(f, news->revision, err);
    case KVD_NEWS_DISCONNECTED:
        side_fail(&f->m->from, news->error.code, &news->error, err);
        report_failure(&f->m->report, err, "retrying");
        f->m->report.disconnected = true;
        return 0;
    case KVD_NEWS_RESUMED:
        return err_set(err, ERR_STALE, "reconnected to the source");
    case KVD_NEWS_COMPACTED:
        return err_set(err, SIDE_COMPACTED,
                       "the source has compacted changes that were not yet mirrored");
    case KVD_NEWS_ENDED:
        break;
    }
    return side_fail(&f->m->from, news->error.code, &news->error, err);
}

static int loop(struct follow *f, struct err *err)
{
    const struct kvd_news *news;
    struct kvd_error why;
    int rc = 0;

    while (rc == 0) {
        int taken = kvd_watch_next(f->watch, f->batch.n > 0 ? 0 : IDLE_MS, &news, &why);

        if (taken == 0) {
            rc = on_watch_update(f, news, err);
        } else if (taken == KVD_TIMEOUT) {
            rc = flush(f, err);
            /* A connected source would have reported more. */
            if (rc == 0 && !f->m->report.disconnected) {
                f->m->report.caught_up_ms = clock_ms();
                f->m->report.revision = f->m->report.source_revision;
                rc = save_idle_position(f, err);
                rc = rc == 0 ? lag_record(f->m, err) : rc;
            }
        } else {
            rc = side_fail(&f->m->from, taken, &why, err);
        }
        rc = rc == 0 ? mirror_tick(f->m, err) : rc;
    }
    return rc;
}

int follow_run(struct mirror *m, struct err *err)
{
    struct kvd_keys keys = {.span = KVD_PREFIX, .key = bytes_of_slice(m->scope.from)};
    struct kvd_watch_options options = {.timeout_ms = SIDE_CALL_MS,
                                        .start_revision = m->mark.revision + 1,
                                        .progress = true};
    struct follow f = {
        .m = m, .revision = m->mark.revision, .save_ms = clock_ms() + SAVE_IDLE_MS};
    struct kvd_error why;
    int rc = kvd_watch_open(m->from.kvd, keys, &options, &f.watch, &why);

    if (rc != 0) {
        return side_fail(&m->from, rc, &why, err);
    }
    m->report.phase = PHASE_FOLLOWING;
    m->report.disconnected = false;
    m->report.revision = m->mark.revision;
    m->report.source_revision = m->from.revision;
    mirror_batch_open(&f.batch);
    arena_init(&f.arena, LIMIT_CLIENT_ARENA);
    /* The source may have been replaced since it was checked; from now on that ends the
     * watch. */
    m->confirmed = 0;
    rc = continuity_confirm(m, m->mark.revision, err);
    rc = rc == 0 ? loop(&f, err) : rc;
    kvd_watch_close(f.watch);
    mirror_batch_close(&f.batch);
    arena_close(&f.arena);
    free(f.changes);
    return rc;
}
