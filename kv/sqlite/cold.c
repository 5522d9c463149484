/* SQLite cannot tell whether a read would block, so reads are timed. When slow ones add
 * up to WAIT_NS, reads are deferred until a prefetch finds its rows in memory. The event
 * loop thus waits for about one row at a time, however many are asked for.
 *
 * The prefetch has its own connection and returns no data, so it cannot affect a result.
 * It ignores errors: the event loop encounters them when it reads the row. */
#include "kv/sqlite/cold.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/mem.h"
#include "kv/kv_private.h"

#define SLOW_NS    50000   /* a read that takes longer, plus 1 ns a byte, used the disk */
#define WAIT_NS    5000000 /* total of slow reads after which reads are deferred */
#define SPAN_NS    (4 * WAIT_NS) /* the total resets after this long without one */
#define SLOW_SHARE 8             /* rows were cached if at most 1 in this many is slow */
#define N_RUNS     64            /* per job */
#define N_WARMED   (4 * N_RUNS)

/* Consecutive rows. */
struct run {
    int64_t first;
    int64_t last; /* known once it was read */
    int n;
    bool values; /* false: only the columns before them */
};

struct cold {
    struct env_job job;
    struct env *env;
    struct db db;            /* owned by the job, like the next four fields */
    struct run runs[N_RUNS]; /* being read */
    size_t n_runs;
    size_t n_read;
    size_t n_slow;             /* slow reads among n_read */
    struct run queued[N_RUNS]; /* for the next job */
    size_t n_queued;
    struct run warmed[N_WARMED]; /* ring of recently prefetched runs */
    size_t n_warmed;
    uint64_t waited_ns;  /* total of slow reads on the event loop */
    uint64_t slow_ns;    /* when the last slow read ended */
    struct db *exchange; /* see cold_exchange; NULL: none is pending */
    bool defers;
    bool may_defer; /* between begin and end */
    bool has_deferred;
    uint64_t started;  /* number of jobs */
    uint64_t finished; /* lags by one while a job runs */
};

/* A read also takes long if its thread is preempted, and prefetching does not help then.
 */
static bool is_slow(struct env *env, uint64_t ns, size_t bytes)
{
    return ns > SLOW_NS + bytes && env_has_blocked(env);
}

/* ---- the job ---- */

static void prefetch(struct cold *cold, struct run *run)
{
    sqlite3_stmt *stmt = cold->db.stmts[run->values ? DB_FOLLOW : DB_HEADS];
    size_t bytes = 0;

    sqlite3_bind_int64(stmt, 1, run->first - 1);
    for (int i = 0; i < run->n && bytes < LIMIT_RANGE_BYTES; i++) {
        uint64_t began_ns = env_mono_ns(cold->env);
        size_t len;

        if (sqlite3_step(stmt) != SQLITE_ROW) {
            break;
        }
        len = (size_t)sqlite3_column_bytes(stmt, 8);
        run->last = sqlite3_column_int64(stmt, 0);
        cold->n_read++;
        cold->n_slow += is_slow(cold->env, env_mono_ns(cold->env) - began_ns, len);
        bytes += len;
    }
    sqlite3_reset(stmt);
}

static void run_job(struct env_job *job)
{
    struct cold *cold = container_of(job, struct cold, job);

    cold->n_read = cold->n_slow = 0;
    (void)env_has_blocked(cold->env); /* reset: the thread blocked while idle */
    for (size_t i = 0; i < cold->n_runs; i++) {
        prefetch(cold, &cold->runs[i]);
    }
}

static void submit(struct cold *cold)
{
    memcpy(cold->runs, cold->queued, cold->n_queued * sizeof(cold->queued[0]));
    cold->n_runs = cold->n_queued;
    cold->n_queued = 0;
    cold->started++;
    env_submit(cold->env, ENV_LANE_WORK, &cold->job);
}

static void exchange(struct cold *cold)
{
    const struct db old = cold->db;

    cold->db = *cold->exchange;
    *cold->exchange = old;
    cold->exchange = NULL;
}

static void on_job(struct env_job *job)
{
    struct cold *cold = container_of(job, struct cold, job);

    for (size_t i = 0; i < cold->n_runs; i++) {
        cold->warmed[cold->n_warmed++ % N_WARMED] = cold->runs[i];
    }
    cold->defers = cold->n_slow * SLOW_SHARE > cold->n_read;
    cold->waited_ns = 0;
    cold->finished++;
    if (cold->exchange != NULL) {
        exchange(cold);
    }
    if (cold->n_queued > 0) {
        submit(cold);
    }
}

/* ---- public ---- */

int cold_open(struct kv *kv, struct err *err)
{
    kv->cold = mem_zero(sizeof(*kv->cold));
    kv->cold->job = (struct env_job){.run = run_job, .done = on_job};
    kv->cold->env = kv->env;
    return db_open_reader(&kv->cold->db, kv->path, kv->env->disk->sqlite_vfs,
                          DB_CACHE_SMALL, err);
}

void cold_close(struct kv *kv)
{
    if (kv->cold != NULL) {
        db_close(&kv->cold->db);
        free(kv->cold);
        kv->cold = NULL;
    }
}

void cold_exchange(struct kv *kv, struct db *db)
{
    kv->cold->exchange = db;
    if (!cold_is_busy(kv)) {
        exchange(kv->cold);
    }
}

bool cold_is_exchanging(const struct kv *kv)
{
    return kv->cold->exchange != NULL;
}

void cold_begin(struct kv *kv)
{
    CHECK(!kv->cold->may_defer);
    kv->cold->may_defer = true;
    kv->cold->has_deferred = false;
}

static bool covers(const struct run *runs, size_t n, int64_t seq, bool values)
{
    for (size_t i = 0; i < n; i++) {
        if (runs[i].first <= seq && seq <= runs[i].last && (runs[i].values || !values)) {
            return true;
        }
    }
    return false;
}

bool cold_defers(struct kv *kv, int64_t seq, int n, bool values)
{
    struct cold *cold = kv->cold;
    bool by_test = kv->cold_every != 0 && ++kv->n_reads % kv->cold_every == 0;

    if (!cold->may_defer || !(cold->defers || by_test) ||
        covers(cold->warmed, N_WARMED, seq, values)) {
        return false;
    }
    cold->has_deferred = true;
    if (cold->n_queued < N_RUNS && !covers(cold->queued, cold->n_queued, seq, values)) {
        cold->queued[cold->n_queued++] = (struct run){seq, seq, n, values};
    }
    return true;
}

void cold_record_read(struct kv *kv, uint64_t began_ns, size_t bytes)
{
    struct cold *cold = kv->cold;
    uint64_t now_ns = env_mono_ns(kv->env);

    if (is_slow(kv->env, now_ns - began_ns, bytes)) {
        cold->waited_ns = began_ns < cold->slow_ns + SPAN_NS ? cold->waited_ns : 0;
        cold->waited_ns += now_ns - began_ns;
        cold->slow_ns = now_ns;
        cold->defers |= cold->waited_ns >= WAIT_NS;
        kv->applying.waited_ns += now_ns - began_ns;
    }
}

bool cold_has_deferred(const struct kv *kv)
{
    return kv->cold->may_defer && kv->cold->has_deferred;
}

uint64_t cold_end(struct kv *kv)
{
    struct cold *cold = kv->cold;

    CHECK(cold->may_defer);
    cold->may_defer = false;
    if (!cold->has_deferred) {
        return 0;
    }
    if (cold_is_busy(kv)) {
        return cold->started + 1;
    }
    submit(cold);
    return cold->started;
}

bool cold_is_finished(const struct kv *kv, uint64_t job)
{
    return kv->cold->finished >= job;
}

bool cold_is_busy(const struct kv *kv)
{
    return kv->cold != NULL && kv->cold->started != kv->cold->finished;
}

void cold_replaced(struct kv *kv, const struct kv *old)
{
    CHECK(!cold_is_busy(kv) && !cold_is_busy(old));
    kv->cold->started = kv->cold->finished = old->cold->started + 1;
}
