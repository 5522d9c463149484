/* Paces a rewrite, moves the event loop to the new database, and has the other one closed
 * and removed on the bulk lane.
 *
 * Each step copies as much as its task appended, so the rewrite never falls behind. A
 * slice on top of that is its progress. While clients write, a pause follows each slice
 * in proportion to the time it took, which adapts to the disk and the processor. */
#include "kv/sqlite/rewriter.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "base/rare_path.h"
#include "kv/kv_private.h"
#include "kv/lease/lease_store.h"
#include "kv/sqlite/db_rewrite.h"
#include "kv/sqlite/fetcher.h"

#define PAUSE_FACTOR 4
#define PAUSE_MAX_NS UINT64_C(100000000) /* ensures progress on an overloaded machine */
#define QUIET_MS     1000 /* without a change of keys, after which there are no pauses */

/* Small files say little about how well rows pack. */
#define CALIBRATION_BYTES (1024.0 * 1024.0)

struct rewriter {
    struct db_rewrite db; /* the storage thread's during a task, as are the next three */
    int64_t step_bytes;
    bool may_switch;
    uint64_t step_ns;
    bool has_slice;
    bool hurries;
    uint64_t slice_ms; /* the next slice is due */
    uint64_t quiet_ms;
    bool has_ended;
    struct err result;
    struct env_job job;
    struct kv *kv;
};

static struct rewriter *running(const struct kv *kv)
{
    struct rewriter *rewriter = kv->storage->rewriter;

    return rewriter != NULL && !rewriter->has_ended ? rewriter : NULL;
}

/* ---- steps ---- */

uint64_t rewriter_deadline_ms(const struct kv *kv)
{
    const struct rewriter *rewriter = running(kv);

    /* A copy reads the old file, and its end is followed by a turn. */
    return rewriter != NULL && !kv->storage->is_copied
               ? u64_max(rewriter->slice_ms, kv->storage->retry_ms)
               : UINT64_MAX;
}

void rewriter_plan_step(struct kv *kv, uint64_t now_ms)
{
    struct rewriter *rewriter = kv->storage->rewriter;
    const struct tail_batch *batch = kv->storage->task.batch;

    kv->storage->has_rewrite_step = running(kv) != NULL;
    if (!kv->storage->has_rewrite_step) {
        return;
    }
    if (batch != NULL && batch->n_rows > 0) {
        rewriter->quiet_ms = now_ms + QUIET_MS;
    }
    rewriter->has_slice = now_ms >= rewriter_deadline_ms(kv);
    rewriter->step_bytes = (batch != NULL ? (int64_t)batch->bytes : 0) +
                           (rewriter->has_slice ? rewriter->db.how.slice_bytes : 0);
    rewriter->may_switch = !kv->storage->is_copied;
}

void rewriter_run_step(struct storage *storage)
{
    struct rewriter *rewriter;
    uint64_t began_ns;

    if (!storage->has_rewrite_step || storage->task.err.code != 0) {
        return;
    }
    rewriter = storage->rewriter;
    began_ns = env_mono_ns(rewriter->db.env);
    db_rewrite_step(&rewriter->db, &storage->writer, &storage->task, rewriter->step_bytes,
                    rewriter->may_switch);
    rewriter->step_ns = env_mono_ns(rewriter->db.env) - began_ns;
}

/* Rows outside the history. Leases and requests include those still in the tail. */
static int64_t other_bytes(const struct kv *kv)
{
    const struct request_marks requests = requests_marks(kv);

    return ROW_SPACE_EMPTY + kv->storage->state.settings_bytes + lease_store_bytes(kv) +
           (int64_t)(requests.end - requests.first);
}

/* No statement is active between turns, and the read transaction has just ended. */
static void switch_readers(struct kv *kv, struct rewriter *rewriter)
{
    struct db_files *spare = &rewriter->db.spare;
    const struct db_files fresh = *spare;
    double estimate = (double)(rewriter->db.copied.packed + other_bytes(kv));

    CHECK(!kv->pinned && !kv->storage->is_copied);
    spare->path = kv->path;
    spare->file = kv->file;
    spare->reader = kv->db;
    kv->path = fresh.path;
    kv->file = fresh.file;
    kv->db = fresh.reader;
    cold_exchange(kv, &spare->prefetcher);
    fetcher_switch(kv);
    kv->storage->packing = ((double)kv->storage->state.file_bytes + CALIBRATION_BYTES) /
                           (estimate + CALIBRATION_BYTES);
    RARE_PATH("a rewritten database replaces the old one");
}

void rewriter_take_step(struct kv *kv)
{
    struct rewriter *rewriter = kv->storage->rewriter;

    if (!kv->storage->has_rewrite_step) {
        return;
    }
    if (rewriter->db.switched) {
        switch_readers(kv, rewriter);
    } else if (rewriter->db.is_uncertain) {
        kv->storage->is_discarded = true;
        kv->storage->task.err = rewriter->db.err;
    }
    if (rewriter->db.switched || rewriter->db.err.code != 0) {
        rewriter->has_ended = true;
        rewriter->result = rewriter->db.err;
    } else if (rewriter->has_slice && !rewriter->hurries &&
               env_mono_ms(kv->env) < rewriter->quiet_ms) {
        rewriter->slice_ms =
            env_due_ms(kv->env, u64_min(PAUSE_FACTOR * rewriter->step_ns, PAUSE_MAX_NS));
    }
}

/* ---- the end ---- */

static void run_close(struct env_job *job)
{
    db_rewrite_close(&container_of(job, struct rewriter, job)->db);
}

static void on_closed(struct env_job *job)
{
    struct rewriter *rewriter = container_of(job, struct rewriter, job);

    rewriter->kv->storage->rewriter = NULL;
    rewriter->kv->storage->is_removing = false;
    rewriter->db.how.done(rewriter->db.how.owner, &rewriter->result);
    free(rewriter);
}

void rewriter_continue(struct kv *kv)
{
    struct storage *storage = kv->storage;
    struct rewriter *rewriter = storage->rewriter;

    if (rewriter != NULL && rewriter->has_ended && !storage->is_removing &&
        !cold_is_exchanging(kv) && !fetcher_is_switching(kv)) {
        storage->is_removing = true;
        rewriter->kv = kv;
        rewriter->job = (struct env_job){.run = run_close, .done = on_closed};
        env_submit(kv->env, ENV_LANE_BULK, &rewriter->job);
    }
}

void rewriter_close(struct storage *storage)
{
    if (storage->rewriter != NULL) {
        db_rewrite_close(&storage->rewriter->db);
        free(storage->rewriter);
        storage->rewriter = NULL;
    }
}

/* ---- public ---- */

struct kv_footprint kv_footprint(const struct kv *kv)
{
    const struct storage *storage = kv->storage;
    const struct db_writer_state *state = &storage->state;
    int64_t occupied = (state->pages - state->free_pages) * DB_PAGE_BYTES;
    int64_t other = other_bytes(kv);
    double packed = storage->packing * (double)(state->stored.history.packed + other);
    int64_t history = state->stored.history.charged + (int64_t)storage->tail.charged;
    uint64_t live = kv->index.live_bytes + kv->index.n_live * ROW_SPACE_OVERHEAD;

    return (struct kv_footprint){
        .file_bytes = state->pages * DB_PAGE_BYTES,
        .row_bytes = i64_min(state->stored.history.charged + other, occupied),
        .old_bytes = i64_max(history - (int64_t)live, 0),
        .packed_bytes = i64_min((int64_t)packed, occupied),
    };
}

void kv_rewrite_begin(struct kv *kv, const struct kv_rewrite *how)
{
    struct rewriter *rewriter = mem_zero(sizeof(*rewriter));

    CHECK(kv->storage->rewriter == NULL);
    rewriter->db = (struct db_rewrite){
        .env = kv->env, .how = *how, .spare.path = mem_strdup(how->path)};
    rewriter->quiet_ms = kv->storage->written_ms + QUIET_MS;
    kv->storage->rewriter = rewriter;
}

bool kv_rewrite_in_progress(const struct kv *kv)
{
    return kv->storage->rewriter != NULL;
}

void kv_rewrite_hurry(struct kv *kv)
{
    kv->storage->rewriter->hurries = true;
}

void kv_rewrite_cancel(struct kv *kv, const struct err *why)
{
    struct rewriter *rewriter = running(kv);

    if (rewriter != NULL) {
        rewriter->has_ended = true;
        rewriter->result = *why;
    }
}
