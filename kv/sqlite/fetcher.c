/* Fetches wait in one queue. A job reads the rows of one in storage order, so that each
 * page is read once, and returns it to the end of the queue after a time slice: on a slow
 * disk, one long read holds up neither other readers nor a shutdown.
 *
 * A worker reports no error. It stops at a row that it cannot read or verify, and the
 * event loop reads that row itself. The loop thus meets a disk error or damage as in any
 * other read, and only it can tell that compaction was entitled to remove the row. */
#include "kv/sqlite/fetcher.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/buf_printf.h"
#include "base/check.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "base/rare_path.h"
#include "kv/kv_private.h"
#include "kv/listing.h"

#define N_WORKERS  2   /* threads of ENV_LANE_READ */
#define CACHE_KIB  512 /* of pages; for the inner pages of the table */
#define SLICE_NS   20000000
#define TXN_ROWS   64 /* in one read transaction, which holds up checkpoints */
#define CLOCK_ROWS 8  /* between looks at the clock */
#define LOOK_AHEAD 4  /* rows, for the processor's cache */

struct worker {
    struct env_job job;
    struct kv *kv;
    struct env *env;
    struct db db; /* opened by its first job */
    sqlite3_stmt *select;
    const char *path;    /* of the job */
    struct fetch *fetch; /* NULL: idle */
    size_t first;        /* row of the job */
    bool is_stale;       /* it reads a database that was replaced */
};

struct fetcher {
    struct worker workers[N_WORKERS];
    struct list queue;
    bool is_held; /* see kv_hold_readers */
};

/* ---- a job ---- */

static int compare_rows(const void *a, const void *b)
{
    int64_t x = ((const struct fetch_row *)a)->id.seq;
    int64_t y = ((const struct fetch_row *)b)->id.seq;

    return (x > y) - (x < y);
}

/* The rows whose seqs are the parameters, in that order. One statement for many rows
 * saves a quarter of SQLite's work. The columns are those of history_row. */
static bool connect_worker(struct worker *worker)
{
    struct buf sql = BUF_INIT(4 * KIB);
    struct err err;

    if (db_open_reader(&worker->db, worker->path, worker->env->disk->sqlite_vfs,
                       CACHE_KIB, &err) != 0) {
        return false;
    }
    buf_printf(&sql, "WITH wanted (id) AS NOT MATERIALIZED (VALUES (?)");
    for (int i = 1; i < TXN_ROWS; i++) {
        buf_printf(&sql, ", (?)");
    }
    buf_printf(&sql, ") SELECT seq, rev, prev, created, number, lease, checksum, key,"
                     " value, at_ms, user, address FROM wanted CROSS JOIN history"
                     " ON seq = id");
    sqlite3_prepare_v3(worker->db.conn, (const char *)buf_slice(&sql).ptr,
                       (int)buf_len(&sql), SQLITE_PREPARE_PERSISTENT, &worker->select,
                       NULL);
    buf_close(&sql);
    return worker->select != NULL;
}

static bool read_row(sqlite3_stmt *stmt, const struct fetch_row *wanted)
{
    struct row row;

    if (sqlite3_step(stmt) != SQLITE_ROW || !history_row(stmt, &row) ||
        !record_matches(&wanted->id, &row)) {
        return false;
    }
    record_pack(&row, wanted->to);
    return true;
}

/* One read transaction. False: the time is up, or a row could not be read. */
static bool read_rows(struct worker *worker, uint64_t until_ns)
{
    struct fetch *fetch = worker->fetch;
    const struct fetch_row *rows = &fetch->rows[fetch->n_read];
    size_t n = u64_min(fetch->n - fetch->n_read, TXN_ROWS);
    bool proceed = true;

    for (size_t i = 0; i < TXN_ROWS; i++) {
        sqlite3_bind_int64(worker->select, (int)i + 1, i < n ? rows[i].id.seq : 0);
    }
    for (size_t i = 0; i < n && proceed; i++) {
        __builtin_prefetch(rows[u64_min(i + LOOK_AHEAD, n - 1)].to, 1);
        fetch->needs_loop = !read_row(worker->select, &rows[i]);
        fetch->n_read += !fetch->needs_loop;
        proceed = !fetch->needs_loop &&
                  ((i + 1) % CLOCK_ROWS != 0 || env_mono_ns(worker->env) < until_ns);
    }
    sqlite3_reset(worker->select);
    return proceed;
}

static void disconnect(struct worker *worker)
{
    sqlite3_finalize(worker->select);
    worker->select = NULL;
    db_close(&worker->db);
    worker->is_stale = false;
}

static void run_job(struct env_job *job)
{
    struct worker *worker = container_of(job, struct worker, job);
    struct fetch *fetch = worker->fetch;
    uint64_t until_ns = env_mono_ns(worker->env) + SLICE_NS;

    if (!fetch->is_sorted) {
        qsort(fetch->rows, fetch->n, sizeof(fetch->rows[0]), compare_rows);
        fetch->is_sorted = true;
    }
    if (worker->select == NULL && !connect_worker(worker)) {
        fetch->needs_loop = true;
        return;
    }
    while (fetch->n_read < fetch->n && read_rows(worker, until_ns)) {
    }
}

/* ---- on the event loop ---- */

/* Compaction drops what it removes from the cache, so nothing may be added behind it. */
static void offer(struct kv *kv, const struct fetch *fetch, const struct fetch_row *row)
{
    struct record *record = row->record;

    if (!compact_retains(kv, fetch->revision) ||
        !record_cache_admits(&kv->cache, row->id.seq, row->id.size, fetch->use)) {
        return;
    }
    if (record != NULL) {
        record_cache_add(&kv->cache, record, fetch->use);
        return;
    }
    record = record_new(row->id.seq, row->id.size);
    memcpy(record->bytes, row->to, record->size);
    record_cache_add(&kv->cache, record, fetch->use);
    shared_drop(&record->shared);
}

static void requeue(struct fetcher *fetcher, struct fetch *fetch)
{
    fetch->state = fetch->n_read == fetch->n ? FETCH_DONE : FETCH_QUEUED;
    if (fetch->state == FETCH_QUEUED) {
        list_add_tail(&fetcher->queue, &fetch->link);
    }
}

static void on_job(struct env_job *job)
{
    struct worker *worker = container_of(job, struct worker, job);
    struct fetch *fetch = worker->fetch;

    worker->fetch = NULL;
    if (worker->is_stale || fetch->needs_loop) {
        disconnect(worker); /* an error may have left a transaction open */
    }
    for (size_t i = worker->first; i < fetch->n_read; i++) {
        offer(worker->kv, fetch, &fetch->rows[i]);
    }
    if (fetch->is_released) {
        fetch->release(fetch);
    } else {
        requeue(worker->kv->fetcher, fetch);
    }
}

/* False: the row is gone, or the store has failed. */
static bool read_on_loop(struct kv *kv, const struct fetch *fetch,
                         const struct fetch_row *wanted)
{
    struct row row;
    bool found = wanted->id.seq <= kv->meta.seq &&
                 history_find(kv, wanted->id.seq, &row) &&
                 record_matches(&wanted->id, &row);

    if (found) {
        record_pack(&row, wanted->to);
        offer(kv, fetch, wanted);
    }
    history_release(kv);
    if (!found && compact_retains(kv, fetch->revision) &&
        fetch->n_replaced == kv->n_replaced) {
        kv_fail_damaged(kv,
                        "row %" PRId64
                        " of the history is damaged or missing; re-seed this member",
                        wanted->id.seq);
    }
    return found;
}

/* A page of rows, not one: a worker that lacks a file descriptor fails for all of them.
 */
static void take_over(struct kv *kv, struct fetch *fetch)
{
    size_t end = u64_min(fetch->n, fetch->n_read + LIMIT_RANGE_FETCH);

    fetch->needs_loop = false;
    for (; fetch->n_read < end; fetch->n_read++) {
        if (!read_on_loop(kv, fetch, &fetch->rows[fetch->n_read])) {
            fetch->state = FETCH_GONE;
            return;
        }
    }
    requeue(kv->fetcher, fetch);
}

static struct worker *find_idle(struct fetcher *fetcher)
{
    for (size_t i = 0; i < N_WORKERS; i++) {
        if (fetcher->workers[i].fetch == NULL) {
            return &fetcher->workers[i];
        }
    }
    return NULL;
}

static void start_job(struct kv *kv, struct worker *worker, struct fetch *fetch)
{
    RARE_PATH("a worker reads the values of a large reply");
    fetch->state = FETCH_RUNNING;
    worker->job = (struct env_job){.run = run_job, .done = on_job};
    worker->kv = kv;
    worker->env = kv->env;
    worker->path = kv->path;
    worker->fetch = fetch;
    worker->first = fetch->n_read;
    env_submit(kv->env, ENV_LANE_READ, &worker->job);
}

/* ---- public ---- */

void fetcher_open(struct kv *kv)
{
    kv->fetcher = mem_zero(sizeof(*kv->fetcher));
    list_init(&kv->fetcher->queue);
}

void fetcher_close(struct kv *kv)
{
    CHECK(!fetcher_is_busy(kv));
    CHECK(list_empty(&kv->fetcher->queue));
    fetcher_switch(kv);
    free(kv->fetcher);
    kv->fetcher = NULL;
}

bool fetch_from_tail(struct kv *kv, const struct fetch *fetch,
                     const struct fetch_row *row)
{
    return row->id.seq > kv->storage->state.stored.meta.seq &&
           read_on_loop(kv, fetch, row);
}

void fetch_submit(struct kv *kv, struct fetch *fetch)
{
    requeue(kv->fetcher, fetch);
}

void fetch_release(struct fetch *fetch)
{
    if (fetch->state == FETCH_RUNNING) {
        fetch->is_released = true;
        return;
    }
    if (fetch->state == FETCH_QUEUED) {
        list_del(&fetch->link);
    }
    fetch->release(fetch);
}

bool fetcher_step(struct kv *kv)
{
    struct fetcher *fetcher = kv->fetcher;
    struct worker *worker;

    if (fetcher->is_held || kv->dead) {
        fetcher->is_held = false;
        return false;
    }
    while (!list_empty(&fetcher->queue) && (worker = find_idle(fetcher)) != NULL) {
        struct fetch *fetch = container_of(fetcher->queue.next, struct fetch, link);

        list_del(&fetch->link);
        if (fetch->needs_loop) {
            take_over(kv, fetch);
            return true;
        }
        start_job(kv, worker, fetch);
    }
    return false;
}

bool fetcher_is_busy(const struct kv *kv)
{
    bool is_busy = false;

    for (size_t i = 0; i < N_WORKERS; i++) {
        is_busy |= kv->fetcher->workers[i].fetch != NULL;
    }
    return is_busy;
}

void fetcher_switch(struct kv *kv)
{
    for (size_t i = 0; i < N_WORKERS; i++) {
        struct worker *worker = &kv->fetcher->workers[i];

        worker->is_stale = true;
        if (worker->fetch == NULL) {
            disconnect(worker);
        }
    }
}

bool fetcher_is_switching(const struct kv *kv)
{
    bool is_switching = false;

    for (size_t i = 0; i < N_WORKERS; i++) {
        is_switching |= kv->fetcher->workers[i].is_stale;
    }
    return is_switching;
}

void kv_hold_readers(struct kv *kv)
{
    kv->fetcher->is_held = fetcher_is_busy(kv);
}
