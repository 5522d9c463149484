/* Background checkpoints.
 *
 * Happy path: the WAL reached WAL_CHECKPOINT_BYTES; a PASSIVE checkpoint on the work
 * lane, with a connection of its own, moves the bulk while writes go on, and syncs it;
 * another one moves what came meanwhile, until that is little; then the writer rests for
 * the moment that the last pass takes, so that all is moved and the next transaction
 * starts the WAL from its beginning (wal_writer.h). That pass only changes the database
 * file in memory: it is synced before the WAL is overwritten (pace.h). No pass is made on
 * the loop, which would wait for the disk.
 *
 * What can be in the way: a reader on another connection, which pins old frames, or a
 * disk without room; everything is in the WAL still. The next try comes with
 * kv_checkpoint. Another error of SQLite is fatal.
 *
 * When all was moved and much of the file is free, that room goes back to the file system
 * (holes.c).
 *
 * A pass never begins with nothing to move while the writer may commit: before 3.51.3
 * SQLite could then take frames for moved that were not (sqlite.org/wal.html, the
 * WAL-reset bug). So we keep count of what was moved. */
#include "kv/sqlite/checkpoint.h"

#include <errno.h>
#include <string.h>

#include "base/check.h"
#include "base/failpoint.h"
#include "base/injected.h"
#include "base/limits.h"
#include "base/mem.h"
#include "kv/kv_private.h"
#include "kv/sqlite/pace.h"
#include "kv/sqlite/wal_writer.h"

#define FRAME_BYTES (DB_PAGE_BYTES + 24)
#define READERS_MS  20 /* of this turn: for them the last pass waits, others rest */

/* Of the frames with which a checkpoint starts. */
#define LEFT_SHARE 4  /* so few are left to the last pass, while the writer rests ... */
#define MOST_SHARE 2  /* ... or, if it writes much, so many */
#define KEPT_TIMES 4  /* a WAL whose file is longer is made short again */
#define MUCH_TIMES 10 /* compactions add nothing to as much; writers are slowed then */

static const unsigned state_next[CHECKPOINT_NSTATES] = {
    [CHECKPOINT_IDLE] =
        1u << CHECKPOINT_PASSING | 1u << CHECKPOINT_ENDING | 1u << CHECKPOINT_CLEARING,
    [CHECKPOINT_PASSING] = 1u << CHECKPOINT_PASSED,
    [CHECKPOINT_PASSED] =
        1u << CHECKPOINT_PASSING | 1u << CHECKPOINT_ENDING | 1u << CHECKPOINT_IDLE,
    [CHECKPOINT_ENDING] = 1u << CHECKPOINT_ENDED,
    [CHECKPOINT_ENDED] = 1u << CHECKPOINT_IDLE,
    [CHECKPOINT_CLEARING] = 1u << CHECKPOINT_IDLE,
};

/* With how many frames in the WAL one starts. */
static int frames_start(const struct kv *kv)
{
    uint64_t bytes = kv->wal_start != 0 ? kv->wal_start : WAL_CHECKPOINT_BYTES;

    return (int)(bytes / FRAME_BYTES);
}

/* Its file takes room that is better given back; what is reserved stays in any case. */
static bool is_long(const struct kv *kv)
{
    int kept = kv->rests == KV_REST_NOTHING ? KEPT_TIMES * frames_start(kv)
                                            : (int)(WAL_RESERVE_BYTES / FRAME_BYTES);

    return kv->checkpoint.frames_longest > kept;
}

static void checkpoint_move(struct checkpoint *c, enum checkpoint_state to)
{
    CHECK(state_next[c->state] & 1u << to);
    c->state = to;
}

/* ---- a pass, on the work lane ---- */

static int sync_file(sqlite3_file *file)
{
    return file->pMethods->xSync(file, SQLITE_SYNC_NORMAL | SQLITE_SYNC_DATAONLY);
}

static void run_pass(struct env_job *job)
{
    struct checkpoint *c = container_of(job, struct checkpoint, job);

    FAILPOINT(CHECKPOINT);
    pace_begin(c->pace, false);
    wal_writer_pass(c->wal, false);
    c->rc = sqlite3_wal_checkpoint_v2(c->conn, "main", SQLITE_CHECKPOINT_PASSIVE,
                                      &c->frames, &c->frames_done);
    /* Where something was written meanwhile, SQLite leaves the sync to the next pass. */
    if (c->rc == SQLITE_OK && c->frames_done > c->frames_before) {
        c->rc = sync_file(c->file);
    }
    /* The last pass, which may be next, then has little to wait for. */
    if (c->rc == SQLITE_OK && wal_writer_sync(c->wal) < 0) {
        c->rc = SQLITE_IOERR_FSYNC;
    }
}

static void run_last_pass(struct env_job *job)
{
    struct checkpoint *c = container_of(job, struct checkpoint, job);

    FAILPOINT(CHECKPOINT_LAST);
    pace_begin(c->pace, true);
    wal_writer_pass(c->wal, c->shortens);
    c->rc = sqlite3_wal_checkpoint_v2(c->conn, "main", SQLITE_CHECKPOINT_TRUNCATE,
                                      &c->frames, &c->frames_done);
}

/* ---- what it brought about ---- */

/* The WAL is empty. */
static void note_reset(struct kv *kv)
{
    struct checkpoint *c = &kv->checkpoint;

    kv->db.wal_frames = 0;
    if (c->shortens) {
        c->frames_longest = 0;
    }
}

static void on_passed(struct env_job *job)
{
    struct checkpoint *c = container_of(job, struct checkpoint, job);
    struct kv *kv = container_of(c, struct kv, checkpoint);
    bool was_last = c->state == CHECKPOINT_ENDING;

    checkpoint_move(c, was_last ? CHECKPOINT_ENDED : CHECKPOINT_PASSED);
    c->whole = false;
    if (c->rc == SQLITE_OK || c->rc == SQLITE_BUSY) {
        /* Less than none: another process is at it. */
        c->pinned = c->frames_done >= 0 && c->frames_done < c->frames;
        c->hindered = c->pinned || c->frames < 0 || (c->shortens && c->rc != SQLITE_OK);
        c->whole = c->frames >= 0 && !c->pinned;
        c->frames_moved = c->frames < 0 ? c->frames_moved : c->frames_done;
        if (kv->db.wal_frames < 0 && c->frames >= 0) {
            kv->db.wal_frames = c->frames;
        }
        if (c->rc == SQLITE_OK && was_last) {
            note_reset(kv);
        }
    } else if (c->rc == SQLITE_FULL) {
        c->hindered = true;
    } else if (c->rc == SQLITE_CORRUPT) {
        kv_fail_damaged(kv, "checkpoint in the background: %s", sqlite3_errstr(c->rc));
    } else {
        kv_fail(kv, "checkpoint in the background: %s", sqlite3_errstr(c->rc));
    }
}

/* ---- free pages, on the work lane ---- */

static void run_clearing(struct env_job *job)
{
    struct checkpoint *c = container_of(job, struct checkpoint, job);

    c->rc = holes_make(&c->holes, c->file, (uint32_t)c->frames_moved);
}

static void on_cleared(struct env_job *job)
{
    struct checkpoint *c = container_of(job, struct checkpoint, job);
    struct kv *kv = container_of(c, struct kv, checkpoint);

    checkpoint_move(c, CHECKPOINT_IDLE);
    if (c->rc < 0) {
        kv_fail(kv, "release free pages of %s: %s", kv->path, strerror(-c->rc));
    }
}

/* ---- life ---- */

int checkpoint_open(struct kv *kv, const char *path, const char *vfs, struct err *err)
{
    struct checkpoint *c = &kv->checkpoint;
    struct db db = {0};
    int64_t version;
    int rc = db_open(&db, path, vfs, err);

    if (rc == 0) {
        rc = db_exec(&db, "PRAGMA synchronous = NORMAL; PRAGMA wal_autocheckpoint = 0",
                     "apply the settings", err);
    }
    if (rc == 0) {
        rc = db_int(&db, "PRAGMA schema_version", &version, err); /* finds the WAL */
    }
    if (rc != 0) {
        db_close(&db);
        return rc;
    }
    c->pace = pace_open(db.conn, kv->env->disk, kv->file);
    c->wal = wal_writer_open(kv->db.conn, db.conn, c->pace, kv->env->disk,
                             kv->durable.wal_path);
    if (c->wal == NULL) {
        pace_close(c->pace);
        c->pace = NULL;
        db_close(&db);
        return err_set(err, ERR_IO, "cannot reopen its WAL");
    }
    sqlite3_busy_timeout(db.conn, READERS_MS);
    CHECK(sqlite3_file_control(db.conn, "main", SQLITE_FCNTL_FILE_POINTER, &c->file) ==
          SQLITE_OK);
    c->conn = db.conn;
    c->patience = frames_start(kv) / LEFT_SHARE;
    holes_init(&c->holes, kv->env->disk, kv->file);
    return 0;
}

int checkpoint_close(struct kv *kv, struct err *err)
{
    int rc = wal_writer_close(kv->checkpoint.wal);

    pace_close(kv->checkpoint.pace);
    sqlite3_close_v2(kv->checkpoint.conn);
    kv->checkpoint.wal = NULL;
    kv->checkpoint.pace = NULL;
    kv->checkpoint.conn = NULL;
    return rc == 0 ? 0
                   : err_set(err, rc == -ENOSPC ? ERR_FULL : ERR_IO,
                             "flush the SQLite WAL: %s", strerror(-rc));
}

/* ---- how much there is to do ---- */

int checkpoint_pending(struct kv *kv)
{
    struct checkpoint *c = &kv->checkpoint;
    int frames = kv->db.wal_frames;

    if (frames < 0) {
        return 1;
    }
    if (c->frames_moved > 0 && (frames < c->frames_moved ||
                                (c->whole && wal_writer_serial(c->wal) != c->serial))) {
        c->frames_moved = 0; /* the WAL began anew */
        c->whole = false;
    }
    return frames - c->frames_moved;
}

/* ---- by the turn ---- */

static void start(struct kv *kv, bool last)
{
    struct checkpoint *c = &kv->checkpoint;

    checkpoint_move(c, last ? CHECKPOINT_ENDING : CHECKPOINT_PASSING);
    c->serial = wal_writer_serial(c->wal);
    c->shortens = last && is_long(kv);
    c->frames = -1;
    c->frames_done = -1;
    c->frames_before = c->frames_moved;
    c->job.run = last ? run_last_pass : run_pass;
    c->job.done = on_passed;
    env_submit(kv->env, ENV_LANE_WORK, &c->job);
}

/* The database file is as the last pass left it, whole: who copies it reads it too. */
static void clear_free(struct kv *kv)
{
    struct checkpoint *c = &kv->checkpoint;

    if (kv->copy.file == NULL && holes_due(&c->holes, db_number(&kv->db, DB_PAGES),
                                           db_number(&kv->db, DB_PAGES_FREE))) {
        checkpoint_move(c, CHECKPOINT_CLEARING);
        c->job.run = run_clearing;
        c->job.done = on_cleared;
        env_submit(kv->env, ENV_LANE_WORK, &c->job);
    }
}

static void end(struct kv *kv)
{
    struct checkpoint *c = &kv->checkpoint;

    c->n++;
    c->again = false;
    c->patience = frames_start(kv) / LEFT_SHARE;
    checkpoint_move(c, CHECKPOINT_IDLE);
    if (c->whole) {
        clear_free(kv);
    }
}

/* After a pass beside the writer. Who writes much while one runs makes the next one long;
 * so that there is an end, the writer rests for more from pass to pass. */
static void go_on(struct kv *kv)
{
    struct checkpoint *c = &kv->checkpoint;
    int left = checkpoint_pending(kv);

    if (c->hindered) {
        end(kv);
    } else if (left <= c->patience) {
        start(kv, true);
    } else {
        c->patience += c->patience < frames_start(kv) / MOST_SHARE ? c->patience + 1 : 0;
        c->again = true;
        start(kv, false);
    }
}

static void begin(struct kv *kv)
{
    struct checkpoint *c = &kv->checkpoint;
    int left = checkpoint_pending(kv);
    bool clears = c->holes.asked && kv->copy.file == NULL;

    if (c->hindered || kv->rests == KV_REST_ALL) {
        return;
    }
    if (left > 0 && (kv->db.wal_frames >= frames_start(kv) || c->wanted || clears)) {
        start(kv, left <= c->patience || kv->db.wal_frames < 0);
    } else if (left == 0 && is_long(kv)) {
        start(kv, true);
    } else if (left == 0 && clears) {
        clear_free(kv);
    }
}

void checkpoint_step(struct kv *kv)
{
    struct checkpoint *c = &kv->checkpoint;

    CHECK(!kv->in_batch);
    if (kv->dead) {
        return;
    }
    if (kv->db.wal_frames > c->frames_longest) {
        c->frames_longest = kv->db.wal_frames;
    }
    if (c->state == CHECKPOINT_PASSED) {
        go_on(kv);
    } else if (c->state == CHECKPOINT_ENDED) {
        end(kv);
    }
    if (c->state == CHECKPOINT_IDLE) {
        begin(kv);
    }
}

void kv_checkpoint(struct kv *kv)
{
    if (!(INJECTED(kv->plants, KV_PLANT_CHECKPOINT_ONCE))) {
        kv->checkpoint.hindered = false;
    }
}

void checkpoint_clear(struct kv *kv)
{
    kv->checkpoint.holes.asked = true;
}

bool checkpoint_is_busy(const struct kv *kv)
{
    return kv->checkpoint.state == CHECKPOINT_PASSING ||
           kv->checkpoint.state == CHECKPOINT_ENDING ||
           kv->checkpoint.state == CHECKPOINT_CLEARING;
}

bool checkpoint_is_near(const struct kv *kv)
{
    const struct checkpoint *c = &kv->checkpoint;

    return (c->again && c->patience < frames_start(kv) / MOST_SHARE) || !kv_may_begin(kv);
}

bool checkpoint_is_behind(struct kv *kv)
{
    return !kv->checkpoint.hindered &&
           checkpoint_pending(kv) > MUCH_TIMES * frames_start(kv);
}

bool kv_may_begin(const struct kv *kv)
{
    return kv->checkpoint.state != CHECKPOINT_ENDING &&
           kv->checkpoint.state != CHECKPOINT_ENDED &&
           !wal_writer_lags(kv->checkpoint.wal);
}

bool checkpoint_all(struct kv *kv)
{
    bool all = !kv->dead && !checkpoint_is_busy(kv) && checkpoint_pending(kv) == 0;

    CHECK(!kv->in_batch);
    kv->checkpoint.wanted = !all;
    return all;
}
