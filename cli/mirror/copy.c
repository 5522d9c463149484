/* Makes one pass over both sides, each at a fixed revision, and writes only the
 * differences, so resuming an interrupted copy or updating a stale target writes only
 * what is missing. Batches are sent concurrently; lock and election keys follow last, in
 * order. The state is MARK_COPYING throughout. */
#include <stdlib.h>

#include "base/check.h"
#include "cli/mirror/advance_revision.h"
#include "cli/mirror/apply.h"
#include "cli/mirror/continuity.h"
#include "cli/mirror/diff.h"
#include "cli/mirror/lock_queues.h"
#include "cli/mirror/state.h"

#define KEYS_PER_TICK 256

struct copy {
    struct mirror *m;
    struct copy_job *job; /* being filled; or NULL */
    struct lock_queues queues;
    struct arena arena; /* reset for each key */
    uint64_t written;
    uint64_t n_visited;
    uint64_t n_pages; /* source pages read at the last continuity check */
};

struct copy_job {
    struct pool_job job;
    struct mirror *m;
    struct batch batch;
};

static int write_batch(struct pool_job *job, struct err *err)
{
    struct copy_job *it = container_of(job, struct copy_job, job);
    int rc = apply_changes(it->m, it->batch.changes, it->batch.n, err);

    mirror_batch_close(&it->batch);
    free(it);
    return rc;
}

static void send(struct copy *copy)
{
    if (copy->job != NULL) {
        pool_add(copy->m->pool, &copy->job->job);
        copy->job = NULL;
    }
}

static void count(struct mirror *m, const struct change *change)
{
    if (change->deleted) {
        m->report.deleted++;
    } else {
        m->report.copied++;
        m->report.bytes += change->key.len + change->value.len;
    }
}

static void write_change(struct copy *copy, const struct change *change)
{
    const struct batch_limits *limits = &copy->m->limits;

    if (copy->job != NULL && !mirror_batch_fits(&copy->job->batch, change, 1, limits)) {
        send(copy);
    }
    if (copy->job == NULL) {
        copy->job = mem_zero(sizeof(*copy->job));
        copy->job->job.run = write_batch;
        copy->job->m = copy->m;
        mirror_batch_open(&copy->job->batch);
    }
    mirror_batch_append(&copy->job->batch, change);
    copy->written++;
    count(copy->m, change);
}

/* Converts a source key into a change for the target. */
static int change_of(struct copy *copy, const Mvccpb__KeyValue *kv, struct change *out,
                     struct err *err)
{
    *out = (struct change){
        .key = scope_target_key(&copy->m->scope, api_slice(kv->key), &copy->arena),
        .value = api_slice(kv->value),
        .lease = kv->lease};
    return mirror_leases_ensure(copy->m, &out->lease, err);
}

static int compare(struct copy *copy, const Mvccpb__KeyValue *from,
                   const Mvccpb__KeyValue *to, struct err *err)
{
    bool same = from != NULL && to != NULL && diff_is_equal(from, to);
    struct change change = {0};
    struct slice queue;
    int rc = 0;

    arena_reset(&copy->arena);
    if (from == NULL) {
        change.key = api_slice(to->key);
        change.deleted = true;
    } else if (lock_queue_of_key(api_slice(from->key), from->lease, &queue)) {
        rc = change_of(copy, from, &change, err);
        if (rc == 0 && lock_queue_of_key(change.key, change.lease, &queue)) {
            change.created = true;
            lock_queues_add(&copy->queues,
                            &(struct queue_key){.change = change,
                                                .queue = queue,
                                                .created = from->create_revision,
                                                .target_created =
                                                    to != NULL ? to->create_revision : 0,
                                                .same = same});
            return 0;
        }
    } else if (!same) {
        rc = change_of(copy, from, &change, err);
    }
    if (rc == 0 && !same) {
        write_change(copy, &change);
    }
    return rc;
}

static int visit(void *owner, const Mvccpb__KeyValue *from, const Mvccpb__KeyValue *to,
                 struct err *err)
{
    struct copy *copy = owner;
    struct mirror *m = copy->m;
    int rc = 0;

    m->report.compared += from != NULL;
    if (++copy->n_visited % KEYS_PER_TICK == 0) {
        rc = pool_failed(m->pool) != 0 ? pool_wait(m->pool, err) : mirror_tick(m, err);
    }
    if (rc == 0 && copy->n_pages != m->from.n_pages) {
        /* A page from a replaced source would delete the remaining keys. */
        copy->n_pages = m->from.n_pages;
        rc = continuity_confirm(m, INT64_MAX, err);
    }
    return rc == 0 ? compare(copy, from, to, err) : rc;
}

/* Deletes the lock keys that are out of order, then writes the lock keys in order. */
static int write_queues(struct copy *copy, struct err *err)
{
    struct lock_queues *queues = &copy->queues;
    struct batch batch;
    int rc;

    lock_queues_plan(queues);
    for (size_t i = 0; i < queues->n; i++) {
        if (queues->keys[i].recreate) {
            write_change(copy, &(struct change){.key = queues->keys[i].change.key,
                                                .deleted = true});
        }
    }
    send(copy);
    rc = pool_wait(copy->m->pool, err);
    mirror_batch_open(&batch);
    for (size_t i = 0; rc == 0 && i < queues->n; i++) {
        const struct change *change = &queues->keys[i].change;

        if (!queue_key_differs(&queues->keys[i])) {
            continue;
        }
        if (!mirror_batch_fits(&batch, change, 1, &copy->m->limits)) {
            rc = apply_changes(copy->m, batch.changes, batch.n, err);
            mirror_batch_clear(&batch);
        }
        mirror_batch_append(&batch, change);
        copy->written++;
        count(copy->m, change);
        rc = rc == 0 ? mirror_tick(copy->m, err) : rc;
    }
    rc = rc == 0 ? apply_changes(copy->m, batch.changes, batch.n, err) : rc;
    mirror_batch_close(&batch);
    return rc;
}

/* Counts the source's keys for the progress report. */
static int count_keys(struct mirror *m, int64_t revision, struct err *err)
{
    struct kvd_get_options options = {.revision = revision, .count_only = true};
    struct kvd_keys keys = {.span = KVD_PREFIX, .key = bytes_of_slice(m->scope.from)};
    struct kvd_result *result;
    struct kvd_error why;
    int rc = kvd_get(m->from.kvd, keys, &options, &result, &why);

    if (rc != 0) {
        return side_fail(&m->from, rc, &why, err);
    }
    m->report.expected = (uint64_t)result->count;
    m->report.compared = 0;
    kvd_result_free(result);
    return 0;
}

static int run(struct copy *copy, int64_t revision, struct err *err)
{
    struct mirror *m = copy->m;
    struct err other;
    int rc = count_keys(m, revision, err);

    rc = rc == 0 ? mirror_leases_scan(m, err) : rc;
    rc = rc == 0 ? diff_run(&m->from, revision, &m->to, 0, visit, copy, err) : rc;
    rc = rc == 0 && copy->queues.n > 0 ? advance_for_locks(m, revision, err) : rc;
    if (rc == 0) {
        return write_queues(copy, err);
    }
    send(copy);
    pool_wait(m->pool, &other); /* no write may outlive this call */
    return rc;
}

int copy_run(struct mirror *m, struct err *err)
{
    struct copy copy = {.m = m};
    struct mark mark = {.state = MARK_COPYING,
                        .source = m->from.cluster,
                        .timeline = mirror_timeline(m),
                        .prefix = mark_prefix(m->scope.from)};
    int rc;

    CHECK(m->mark.parked.n == 0);
    m->report.phase = PHASE_COPYING;
    mark.own_ttl = m->mark.own_ttl;
    mark.revision = m->from.revision;
    m->report.source_revision = mark.revision;
    lock_queues_open(&copy.queues);
    arena_init(&copy.arena, LIMIT_CLIENT_ARENA);
    rc = state_save(m, &mark, err);
    m->replaces &= rc != 0;
    rc = rc == 0 ? run(&copy, mark.revision, err) : rc;
    if (rc == 0) { /* the source may have changed during the copy */
        rc = mark.timeline != 0 ? continuity_check(m, err)
                                : continuity_confirm(m, mark.revision, err);
    }
    if (rc == 0) {
        mark.state = MARK_EXACT;
        rc = state_save(m, &mark, err);
    }
    if (rc == 0) {
        report_print(
            &m->report,
            "The target has all %llu keys of source revision %lld; %llu were written.",
            (unsigned long long)m->report.compared, (long long)mark.revision,
            (unsigned long long)copy.written);
    }
    lock_queues_close(&copy.queues);
    arena_close(&copy.arena);
    return rc;
}
