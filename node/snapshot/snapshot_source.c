/* A private copy of the database in a file of its own.
 *
 * Happy path: somebody asks; at the next quiet moment kv begins a copy; slices of it are
 * read and written on the bulk lane, one after the other, while all else goes on; then it
 * is a file like any other. What can fail:
 * the disk has no room for it, before or while it is written (nobody gets a copy for
 * LIMIT_COPY_AGAIN_MS; who asks is told why); any other error of the disk ends the
 * member, as everywhere. */
#include "node/snapshot/snapshot_source.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/failpoint.h"
#include "base/limits.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "node/datadir/atomic_file.h"
#include "node/datadir/datadir.h"

#define AGAIN_MS 10 /* kv may want many turns until it can be copied */

static const unsigned copy_next[COPY_NSTATES] = {
    [COPY_NONE] = 1u << COPY_ASKED,
    [COPY_ASKED] = 1u << COPY_FILLING | 1u << COPY_NONE,
    [COPY_FILLING] = 1u << COPY_WHOLE | 1u << COPY_NONE,
    [COPY_WHOLE] = 1u << COPY_NONE,
};

static void copy_move(struct snapshot_source *copy, enum snapshot_source_state to)
{
    CHECK(copy_next[copy->state] & 1u << to);
    copy->state = to;
}

static struct disk *disk_of(const struct snapshot_source *copy)
{
    return copy->options.env->disk;
}

void snapshot_source_init(struct snapshot_source *copy,
                          const struct snapshot_source_options *options)
{
    *copy = (struct snapshot_source){
        .options = *options,
        .path = mem_printf("%s/" DATADIR_COPY, options->dir),
    };
}

/* ---- the end of one ---- */

struct closing {
    struct env_job job;
    struct snapshot_source *copy;
    struct disk_file *file;
};

static void run_closing(struct env_job *job)
{
    struct closing *closing = container_of(job, struct closing, job);

    disk_of(closing->copy)->ops->close(closing->file);
}

static void on_closed(struct env_job *job)
{
    struct closing *closing = container_of(job, struct closing, job);

    closing->copy->n_closing--;
    free(closing);
}

void snapshot_source_close_file(struct snapshot_source *copy, struct disk_file *file)
{
    if (file != NULL && copy->is_stopped) {
        disk_of(copy)->ops->close(file);
    } else if (file != NULL) {
        struct closing *closing = mem_alloc(sizeof(*closing));

        *closing = (struct closing){{.run = run_closing, .done = on_closed}, copy, file};
        copy->n_closing++;
        env_submit(copy->options.env, ENV_LANE_BULK, &closing->job);
    }
}

static void free_slice(struct snapshot_source *copy)
{
    digest_free(copy->digest);
    copy->digest = NULL;
    free(copy->slice);
    copy->slice = NULL;
}

void snapshot_source_drop(struct snapshot_source *copy)
{
    CHECK(!copy->working);
    if (copy->state == COPY_FILLING) {
        kv_copy_end(copy->options.kv);
    }
    free_slice(copy);
    if (copy->state == COPY_FILLING || copy->state == COPY_WHOLE) {
        disk_of(copy)->ops->unlink(disk_of(copy), copy->path);
    }
    snapshot_source_close_file(copy, copy->file);
    copy->file = NULL;
    if (copy->state != COPY_NONE) {
        copy_move(copy, COPY_NONE);
    }
    copy->id = 0;
    copy->users = 0;
    copy->is_shared = copy->passes = copy->is_given = copy->in_memory = false;
    copy->is_outdated = false;
    copy->held_ms = 0;
}

/* There is no copy, and copy->err says why. */
static void copy_fail(struct snapshot_source *copy, uint64_t now_ms)
{
    log_warn("snapshot-failed", "cannot copy the database for a snapshot or backup",
             LOG_TEXT("why", copy->err.text));
    metrics_add(copy->options.metrics, METRIC_COPIES_FAILED, 1);
    copy->failed_ms = now_ms;
    snapshot_source_drop(copy);
}

/* ---- a slice, on the bulk lane ---- */

static size_t slice_len(const struct snapshot_source *copy)
{
    uint64_t left = copy->of.size - copy->filled;

    return left < LIMIT_COPY_SLICE ? (size_t)left : (size_t)LIMIT_COPY_SLICE;
}

static int read_slice(struct snapshot_source *copy)
{
    int rc = FAILPOINT_RC(COPY_SLICE);

    return rc < 0 ? atomic_file_error(&copy->err, rc, "write", copy->path)
                  : kv_copy_read(copy->options.kv, copy->filled, copy->slice,
                                 slice_len(copy), &copy->err);
}

static int write_slice(struct snapshot_source *copy)
{
    size_t len = slice_len(copy);
    int rc;

    digest_add(copy->digest, copy->slice, len);
    rc = disk_write_all(disk_of(copy), copy->file, copy->slice, len, copy->filled);
    /* Else the log's next sync would wait for all that was written since. */
    rc = rc == 0 ? disk_of(copy)->ops->write_out(copy->file, copy->filled, len) : rc;
    return rc < 0 ? atomic_file_error(&copy->err, rc, "write", copy->path) : 0;
}

static void run_slice(struct env_job *job)
{
    struct snapshot_source *copy = container_of(job, struct snapshot_source, job);

    copy->rc = copy->in_memory ? 0 : read_slice(copy);
    if (copy->rc == 0 && (copy->in_memory || !copy->passes)) {
        copy->rc = write_slice(copy);
    }
}

static void on_slice(struct env_job *job)
{
    struct snapshot_source *copy = container_of(job, struct snapshot_source, job);

    copy->working = false;
    copy->in_memory = copy->rc == 0 && copy->passes && !copy->in_memory;
}

static void start_slice(struct snapshot_source *copy)
{
    copy->job = (struct env_job){.run = run_slice, .done = on_slice};
    copy->working = true;
    env_submit(copy->options.env, ENV_LANE_BULK, &copy->job);
}

/* ---- by the turn ---- */

static int open_file(struct snapshot_source *copy)
{
    int rc;

    rc = disk_of(copy)->ops->open(disk_of(copy), copy->path, DISK_CREATE, &copy->file);
    return rc < 0 ? atomic_file_error(&copy->err, rc, "create", copy->path) : 0;
}

/* An error that is not of the room on disk is the end of the member. */
static void copy_failed(struct snapshot_source *copy, uint64_t now_ms)
{
    if (copy->rc != ERR_FULL) {
        env_fatal(copy->options.env, copy->err.text);
    }
    copy_fail(copy, now_ms);
}

/* A new copy may need the space of the previous one. */
static void begin(struct snapshot_source *copy, uint64_t now_ms)
{
    if (copy->is_deferred || copy->n_closing > 0 ||
        !kv_copy_begin(copy->options.kv, copy->at_least, &copy->of)) {
        copy->again_ms = now_ms + AGAIN_MS;
        return;
    }
    FAILPOINT(COPY_BEGIN);
    copy_move(copy, COPY_FILLING);
    do {
        copy->id = env_random_u64(copy->options.env);
    } while (copy->id == 0);
    copy->taken_ms = env_wall_ms(copy->options.env);
    copy->filled = 0;
    copy->users = 0;
    copy->unused_ms = now_ms;
    copy->passes = !copy->is_shared;
    copy->rc = datadir_room(disk_of(copy), copy->options.dir, "a snapshot", copy->of.size,
                            &copy->err);
    if (copy->rc == 0) {
        copy->rc = open_file(copy);
    }
    if (copy->rc != 0) {
        copy_failed(copy, now_ms);
        return;
    }
    copy->slice = mem_alloc(LIMIT_COPY_SLICE);
    copy->digest = digest_new();
    metrics_add(copy->options.metrics, METRIC_COPIES, 1);
    start_slice(copy);
}

/* Who takes slices has a moment for it. */
static bool is_held(struct snapshot_source *copy, uint64_t now_ms)
{
    if (copy->held_ms == 0) {
        copy->held_ms = now_ms + LIMIT_COPY_HOLD_MS;
    }
    return now_ms < copy->held_ms;
}

static void go_on(struct snapshot_source *copy, uint64_t now_ms)
{
    if (copy->rc != 0) {
        copy_failed(copy, now_ms);
        return;
    }
    if (copy->in_memory) {
        if (!is_held(copy, now_ms)) {
            start_slice(copy);
        }
        return;
    }
    copy->held_ms = 0;
    copy->filled += slice_len(copy);
    if (copy->filled < copy->of.size) {
        start_slice(copy);
        return;
    }
    copy->checksum = digest_value(copy->digest);
    copy_move(copy, COPY_WHOLE);
    kv_copy_end(copy->options.kv);
    free_slice(copy);
}

void snapshot_source_continue(struct snapshot_source *copy, uint64_t now_ms)
{
    if (copy->working) {
        return;
    }
    if (copy->state == COPY_ASKED) {
        begin(copy, now_ms);
    } else if (copy->state == COPY_FILLING) {
        go_on(copy, now_ms);
    } else if (now_ms >= snapshot_source_deadline_ms(copy)) {
        snapshot_source_drop(copy);
    }
}

uint64_t snapshot_source_deadline_ms(const struct snapshot_source *copy)
{
    if (copy->state == COPY_ASKED) {
        return copy->again_ms;
    }
    if (copy->state == COPY_FILLING && copy->held_ms != 0 && !copy->working) {
        return copy->held_ms;
    }
    return copy->state == COPY_WHOLE && copy->users == 0
               ? copy->unused_ms +
                     (copy->passes || copy->is_outdated ? 0 : LIMIT_COPY_IDLE_MS)
               : UINT64_MAX;
}

bool snapshot_source_idle(const struct snapshot_source *copy)
{
    return !copy->working && copy->n_closing == 0;
}

/* ---- its users ---- */

/* Is what it holds still of use to one who needs the state as of at_least? */
static bool serves(const struct snapshot_source *copy, uint64_t at_least)
{
    struct raftlog_status status;

    raftlog_get_status(copy->options.log, &status);
    return copy->of.index >= at_least && status.first_index <= copy->of.index + 1;
}

/* Slices that were passed on are not there for another user. */
static bool is_whole_for(const struct snapshot_source *copy, bool alone)
{
    return !copy->passes || (alone && !copy->is_given);
}

static bool is_needed(const struct snapshot_source *copy)
{
    return copy->users > 0 || copy->working ||
           (copy->state == COPY_FILLING && !copy->passes);
}

int snapshot_source_use(struct snapshot_source *copy, uint64_t id, uint64_t at_least,
                        bool alone, uint64_t now_ms, struct err *err)
{
    bool there = copy->state == COPY_FILLING || copy->state == COPY_WHOLE;

    if (there && is_whole_for(copy, alone) &&
        (copy->id == id || serves(copy, at_least))) {
        copy->users++;
        copy->is_given = copy->passes;
        return 1;
    }
    if (there && is_needed(copy)) {
        return err_set(err, ERR_BUSY,
                       "its snapshot is at index %" PRIu64 ", not %" PRIu64
                       ", and is in use by another transfer",
                       copy->of.index, at_least);
    }
    if (copy->failed_ms != 0 && now_ms < copy->failed_ms + LIMIT_COPY_AGAIN_MS) {
        return err_set(err, ERR_FULL, "%s", copy->err.text);
    }
    if (there) {
        snapshot_source_drop(copy);
    }
    copy->failed_ms = 0;
    if (copy->state == COPY_NONE) {
        copy_move(copy, COPY_ASKED);
        copy->again_ms = now_ms;
        copy->at_least = kv_applied_index(copy->options.kv);
    }
    copy->at_least = u64_max(copy->at_least, at_least);
    copy->is_shared |= !alone;
    return 0;
}

bool snapshot_source_take(struct snapshot_source *copy, uint64_t offset, uint8_t **bytes)
{
    uint8_t *slice = copy->slice;

    if (copy->state != COPY_FILLING || copy->working || !copy->in_memory ||
        offset != copy->filled) {
        return false;
    }
    copy->slice = *bytes;
    *bytes = slice;
    copy->in_memory = false;
    return true;
}

void snapshot_source_leave(struct snapshot_source *copy, uint64_t id, uint64_t now_ms)
{
    if (id != 0 && id == copy->id) {
        CHECK(copy->users > 0);
        copy->users--;
        copy->unused_ms = now_ms;
    }
}

void snapshot_source_touch(struct snapshot_source *copy, uint64_t id, uint64_t now_ms)
{
    if (id == copy->id) {
        copy->unused_ms = now_ms;
    }
}

void snapshot_source_evict(struct snapshot_source *copy, const struct err *why,
                           uint64_t now_ms)
{
    if (copy->id == 0 || copy->working) {
        return;
    }
    if (is_needed(copy)) {
        copy->err = *why;
        copy_fail(copy, now_ms);
    } else {
        snapshot_source_drop(copy);
    }
}

void snapshot_source_outdate(struct snapshot_source *copy)
{
    copy->is_outdated = copy->state == COPY_FILLING || copy->state == COPY_WHOLE;
}

struct backup_about snapshot_source_about(const struct snapshot_source *copy,
                                          uint64_t cluster, uint64_t member)
{
    return (struct backup_about){
        .taken_ms = copy->taken_ms,
        .cluster = cluster,
        .member = member,
        .index = copy->of.index,
        .term = copy->of.term,
        .revision = copy->of.revision,
        .keys = copy->of.keys,
        .hash = copy->of.hash,
        .size = copy->of.size,
    };
}

void snapshot_source_stop(struct snapshot_source *copy)
{
    copy->is_stopped = true;
}

void snapshot_source_close(struct snapshot_source *copy)
{
    if (copy->path != NULL) {
        snapshot_source_drop(copy);
        free(copy->path);
    }
    *copy = (struct snapshot_source){0};
}
