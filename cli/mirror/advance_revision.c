/* A target without AdvanceRevision gets one write per revision. Many writes run
 * concurrently, so that they share the target's fsync calls. */
#include "cli/mirror/advance_revision.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "base/minmax.h"

#define WRITES_MAX   2000000 /* takes a few minutes */
#define HEADROOM_MAX 100000
#define WRITERS      64
#define ROUND        20000 /* writes between progress messages */
#define REPORT_MIN   50000

struct writes {
    struct mirror *m;
    struct slice key;
    atomic_llong left; /* remaining writes */
};

struct write_job {
    struct pool_job job;
    struct writes *writes;
};

static int write_some(struct pool_job *job, struct err *err)
{
    struct write_job *it = container_of(job, struct write_job, job);
    struct writes *writes = it->writes;
    struct kvd_error why;
    int rc = 0;

    while (rc == 0 && atomic_fetch_sub(&writes->left, 1) > 0) {
        rc = kvd_put(writes->m->to.kvd, bytes_of_slice(writes->key), kvd_str(""), NULL,
                     NULL, &why);
    }
    free(it);
    return rc != 0 ? side_fail(&writes->m->to, rc, &why, err) : 0;
}

static int write_round(struct writes *writes, struct pool *pool, int64_t n,
                       struct err *err)
{
    atomic_store(&writes->left, n);
    for (int i = 0; i < WRITERS; i++) {
        struct write_job *job = mem_zero(sizeof(*job));

        job->job.run = write_some;
        job->writes = writes;
        pool_add(pool, &job->job);
    }
    return pool_wait(pool, err);
}

static int64_t missing(const struct mirror *m)
{
    return m->from.revision - m->to.revision;
}

static int advance_by_writes(struct writes *writes, struct err *err)
{
    struct pool *pool = pool_open(WRITERS);
    struct mirror *m = writes->m;
    struct kvd_error why;
    int rc = 0;

    while (rc == 0 && missing(m) > 0) {
        if (missing(m) > REPORT_MIN) {
            report_print(&m->report,
                         "Advancing the target by %lld revisions to match the source.",
                         (long long)missing(m));
        }
        rc = write_round(writes, pool, missing(m) < ROUND ? missing(m) : ROUND, err);
        rc = rc == 0 ? mirror_refresh(m, err) : rc;
        rc = rc == 0 ? mirror_stopped() : rc;
    }
    pool_close(pool);
    if (rc == 0) {
        rc = kvd_delete(m->to.kvd, key_of_slice(writes->key), NULL, NULL, &why);
        rc = rc != 0 ? side_fail(&m->to, rc, &why, err) : 0;
    }
    return rc;
}

/* Returns SIDE_PERMANENT if the target, its cluster version or the user does not allow
 * it. */
static int advance(struct mirror *m, int64_t revision, bool lost, struct err *err)
{
    Kvd__V1__AdvanceRevisionRequest request = KVD__V1__ADVANCE_REVISION_REQUEST__INIT;
    const Kvd__V1__AdvanceRevisionResponse *res;
    struct arena arena = {.max = LIMIT_CALL_ARENA};
    int rc;

    request.revision = revision;
    request.lost_history = lost;
    request.compact =
        lost && m->scope.to.len == 0; /* other prefixes keep their history */
    rc = side_call(&m->to, &client_advance_revision, &request.base, SIDE_CALL_MS, &arena,
                   &res, err);
    if (rc == 0 && res->header != NULL) {
        m->to.revision = res->header->revision;
    }
    arena_close(&arena);
    return rc;
}

/* Fails unless a lower revision is allowed. On entry, err holds the target's reason. */
static int accept_lower_revision(struct mirror *m, struct err *err)
{
    const struct err reason = *err;

    return m->options.allow_lower_revision
               ? 0
               : mirror_refuse(m, err,
                               "new fencing tokens could be lower than the source's, "
                               "because the target's revision cannot be advanced (that "
                               "needs kvd with cluster version 6, and the root role). "
                               "--allow-lower-revision cuts over anyway. Reason: %.200s",
                               reason.text);
}

int advance_to_source(struct mirror *m, struct err *err)
{
    struct writes writes = {.m = m, .key = m->scope.own[OWN_ADVANCE]};
    int rc = mirror_refresh(m, err);

    if (rc != 0 || missing(m) <= 0) {
        return rc;
    }
    rc = advance(m, m->from.revision, false, err);
    if (rc != SIDE_PERMANENT) {
        return rc;
    }
    return missing(m) <= WRITES_MAX ? advance_by_writes(&writes, err)
                                    : accept_lower_revision(m, err);
}

/* The headroom makes this rare, and is small enough to mirror back to etcd. */
int advance_for_locks(struct mirror *m, int64_t revision, struct err *err)
{
    int64_t headroom = revision / 1000 < HEADROOM_MAX ? revision / 1000 : HEADROOM_MAX;
    int rc = m->cannot_advance || m->to.revision >= revision - 1
                 ? 0
                 : advance(m, revision + headroom, false, err);

    m->cannot_advance |= rc == SIDE_PERMANENT;
    return rc == SIDE_PERMANENT ? 0 : rc;
}

int advance_without_source(struct mirror *m, struct err *err)
{
    int rc = advance(m, i64_max(m->mark.revision, m->from.revision), true, err);

    return rc == SIDE_PERMANENT ? accept_lower_revision(m, err) : rc;
}
