#include "kv/sqlite/wal_writer.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "base/mem.h"
#include "kv/kv_private.h"
#include "kv/sqlite/pace.h"
#include "kv/sqlite/wal_queue.h"
#include "kv/sqlite/wrapped_file.h"

/* So much is written at once, ... */
#define WRITE_BYTES (256 * KIB)
#define WRITE_MS    1000 /* ... or what came in this time */

struct wal_writer {
    struct wrapped_file writer; /* the WAL, as each of them has it open */
    struct wrapped_file checkpointer;
    struct wal_queue queue;
    struct pace *pace; /* of the checkpointer */
    struct kv *kv;     /* while the job is under way */
    struct env_job job;
    bool busy;
    bool calm;         /* little was written lately */
    int rc;            /* of the job */
    uint64_t began_ms; /* the last one */
    uint32_t serial;
    bool begins; /* the last write was a new header */
    bool shortens;
    bool moves; /* the checkpointer, what it has synced: all that is in the file */
    atomic_bool is_long;           /* the file, of which nothing is of use any more */
    atomic_uint_fast64_t reserved; /* bytes */
};

/* ---- as SQLite sees the file ---- */

static struct wal_writer *of_writer(sqlite3_file *file)
{
    return container_of(file->pMethods, struct wal_writer, writer.ours);
}

static struct wal_writer *of_checkpointer(sqlite3_file *file)
{
    return container_of(file->pMethods, struct wal_writer, checkpointer.ours);
}

static int as_sqlite(int rc, int otherwise)
{
    return rc == 0 ? SQLITE_OK : rc == -ENOSPC ? SQLITE_FULL : otherwise;
}

/* A file that is too short yet reads as zeros, and gets the rest from the queue. */
static int read_through(struct wal_queue *queue, const struct wrapped_file *wrapped,
                        void *bytes, int len, sqlite3_int64 offset)
{
    uint64_t seen = 0;
    int rc = SQLITE_OK;

    while (rc == SQLITE_OK &&
           !wal_queue_read(queue, bytes, (size_t)len, (uint64_t)offset, &seen)) {
        rc = wrapped->theirs->xRead(wrapped->file, bytes, len, offset);
        rc = rc == SQLITE_IOERR_SHORT_READ ? SQLITE_OK : rc;
    }
    return rc;
}

static int writer_write(sqlite3_file *file, const void *bytes, int len,
                        sqlite3_int64 offset)
{
    struct wal_writer *wal = of_writer(file);

    wal->begins = offset == 0;
    wal->serial += wal->begins;
    wal_queue_put(&wal->queue, bytes, (size_t)len, (uint64_t)offset);
    return SQLITE_OK;
}

static int writer_read(sqlite3_file *file, void *bytes, int len, sqlite3_int64 offset)
{
    struct wal_writer *wal = of_writer(file);

    return read_through(&wal->queue, &wal->writer, bytes, len, offset);
}

/* Before frames are moved they are durable in the WAL. */
static int sync_all(struct wal_queue *queue, const struct wrapped_file *wrapped,
                    int flags)
{
    int rc = wal_queue_write(queue);

    return rc == 0 ? wrapped->theirs->xSync(wrapped->file, flags)
                   : as_sqlite(rc, SQLITE_IOERR_FSYNC);
}

/* With synchronous = NORMAL the writer syncs the WAL for a new header, and when it makes
 * a checkpoint, as at the start. */
static int writer_sync(sqlite3_file *file, int flags)
{
    struct wal_writer *wal = of_writer(file);

    if (!wal->begins) {
        return sync_all(&wal->queue, &wal->writer, flags);
    }
    wal_queue_bar(&wal->queue);
    return SQLITE_OK;
}

static int checkpointer_read(sqlite3_file *file, void *bytes, int len,
                             sqlite3_int64 offset)
{
    struct wal_writer *wal = of_checkpointer(file);

    return wal->moves ? wal->checkpointer.theirs->xRead(file, bytes, len, offset)
                      : read_through(&wal->queue, &wal->checkpointer, bytes, len, offset);
}

static int checkpointer_sync(sqlite3_file *file, int flags)
{
    struct wal_writer *wal = of_checkpointer(file);
    int rc = sync_all(&wal->queue, &wal->checkpointer, flags);

    wal->moves = rc == SQLITE_OK;
    return rc;
}

/* All was moved. */
static int checkpointer_truncate(sqlite3_file *file, sqlite3_int64 size)
{
    struct wal_writer *wal = of_checkpointer(file);

    if (wal->shortens) {
        atomic_store(&wal->is_long, true);
    }
    return SQLITE_OK;
}

/* ---- what the last pass left to do, before the WAL is overwritten ---- */

/* A disk that fills up must not break a transaction in the middle. Where there is no room
 * for these blocks, it goes without. */
static void reserve(struct wal_writer *wal)
{
    bool there = wal->queue.disk->ops->allocate(wal->queue.file, WAL_RESERVE_BYTES) == 0;

    atomic_store(&wal->reserved, there ? WAL_RESERVE_BYTES : 0);
}

static int settle(void *owner)
{
    struct wal_writer *wal = owner;
    int rc = pace_settle(wal->pace);

    if (rc == 0 && atomic_load(&wal->is_long)) {
        rc = wal->queue.disk->ops->truncate(wal->queue.file, 0);
        reserve(wal);
        atomic_store(&wal->is_long, false);
    }
    return rc;
}

static bool has_to_settle(const struct wal_writer *wal)
{
    return pace_owes(wal->pace) || atomic_load(&wal->is_long);
}

/* ---- life ---- */

static void run(struct env_job *job)
{
    struct wal_writer *wal = container_of(job, struct wal_writer, job);

    wal->rc = wal_queue_write(&wal->queue);
    if (wal->calm) {
        wal_queue_trim(&wal->queue);
    }
}

static void done(struct env_job *job)
{
    struct wal_writer *wal = container_of(job, struct wal_writer, job);

    wal->busy = false;
    if (wal->rc < 0) {
        kv_fail(wal->kv, "write %s-wal: %s", wal->kv->path, strerror(-wal->rc));
    }
}

struct wal_writer *wal_writer_open(sqlite3 *writer, sqlite3 *checkpointer,
                                   struct pace *pace, struct disk *disk, const char *path)
{
    struct wal_writer *wal = mem_zero(sizeof(*wal));

    wal->pace = pace;
    atomic_init(&wal->is_long, false);
    atomic_init(&wal->reserved, 0);
    if (!file_wrap(&wal->writer, writer, SQLITE_FCNTL_JOURNAL_POINTER) ||
        !file_wrap(&wal->checkpointer, checkpointer, SQLITE_FCNTL_JOURNAL_POINTER) ||
        wal_queue_open(&wal->queue, disk, path, settle, wal) < 0) {
        wal_writer_close(wal);
        return NULL;
    }
    reserve(wal);
    wal->job = (struct env_job){.run = run, .done = done};
    wal->writer.ours.xWrite = writer_write;
    wal->writer.ours.xRead = writer_read;
    wal->writer.ours.xSync = writer_sync;
    wal->checkpointer.ours.xRead = checkpointer_read;
    wal->checkpointer.ours.xSync = checkpointer_sync;
    wal->checkpointer.ours.xTruncate = checkpointer_truncate;
    return wal;
}

int wal_writer_close(struct wal_writer *wal)
{
    int rc;

    if (wal == NULL) {
        return 0;
    }
    rc = wal->queue.file != NULL ? wal_queue_write(&wal->queue) : 0;
    wal_queue_close(&wal->queue);
    file_unwrap(&wal->writer);
    file_unwrap(&wal->checkpointer);
    free(wal);
    return rc;
}

void wal_writer_step(struct kv *kv)
{
    struct wal_writer *wal = kv->checkpoint.wal;
    size_t n_bytes = wal_queue_bytes(&wal->queue);
    uint64_t now_ms;

    if (wal->busy || kv->dead || (n_bytes == 0 && !has_to_settle(wal))) {
        return;
    }
    now_ms = env_mono_ms(kv->env);
    if (n_bytes >= WRITE_BYTES || has_to_settle(wal) ||
        now_ms >= wal->began_ms + WRITE_MS) {
        wal->began_ms = now_ms;
        wal->busy = true;
        wal->calm = n_bytes < WRITE_BYTES;
        wal->kv = kv;
        env_submit(kv->env, ENV_LANE_STATE, &wal->job);
    }
}

bool wal_writer_is_busy(const struct wal_writer *wal)
{
    return wal != NULL && wal->busy;
}

bool wal_writer_lags(const struct wal_writer *wal)
{
    return wal_queue_bytes(&wal->queue) > LIMIT_WAL_QUEUE;
}

int wal_writer_sync(struct wal_writer *wal)
{
    int rc = wal_queue_write(&wal->queue);

    return rc == 0 ? wal->queue.disk->ops->sync(wal->queue.file) : rc;
}

uint64_t wal_writer_reserved(const struct wal_writer *wal)
{
    return atomic_load(&wal->reserved);
}

uint32_t wal_writer_serial(const struct wal_writer *wal)
{
    return wal->serial;
}

void wal_writer_pass(struct wal_writer *wal, bool shortens)
{
    wal->shortens = shortens;
    wal->moves = false;
}
