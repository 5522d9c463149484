/* The event loop's side of the storage thread: it decides when the tail (tail.h) is
 * written, and gives the writer (db_writer.h) one task at a time. */
#ifndef KVD_KV_SQLITE_STORAGE_H
#define KVD_KV_SQLITE_STORAGE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/env.h"
#include "kv/sqlite/db_writer.h"
#include "kv/sqlite/tail.h"

struct kv;
struct rewriter;

struct storage {
    struct tail tail;
    struct db_writer_state state; /* the writer's, as of its last task */
    struct db_writer writer;      /* the storage thread's while busy, as is the task */
    struct db_writer_task task;
    struct env_job job;
    struct kv *kv; /* while busy */
    bool busy;
    bool lacks_space;       /* the last transaction found the disk full */
    bool is_discarded;      /* it failed or was replaced: nothing more is written */
    uint64_t started_ms;    /* of the current task */
    uint64_t written_ms;    /* when the last batch was handed over */
    uint64_t retry_ms;      /* no transaction before then */
    uint64_t checkpoint_ms; /* no checkpoint before then */
    bool erase_wanted;      /* a compaction has ended since the WAL was truncated */
    /* See kv_make_durable; on_durable is NULL if nobody waits. */
    void (*on_durable)(void *owner, uint64_t applied);
    void *durable_owner;
    uint64_t durable_index;
    /* See kv_copy_begin. */
    bool copy_wanted;    /* a checkpoint is due as soon as copy_index is stored */
    uint64_t copy_index; /* the least that a copy must hold */
    bool is_copied;      /* the database file must not change */
    /* See rewriter.h. */
    struct rewriter *rewriter; /* NULL: no rewrite is in progress */
    bool has_rewrite_step;     /* the task has */
    bool is_removing;          /* a job removes the database that it left over */
    double packing; /* actual over estimated size of the last rewritten file, or 1 */
};

/* Takes kv->db, with which the state was loaded, and leaves a read-only connection. */
int storage_open(struct kv *kv, struct err *err);

/* Writes what was committed, on this thread, and checkpoints unless the store has failed.
 * Other connections must be closed. After an error the files are as after a crash. */
int storage_close(struct kv *kv, struct err *err);

/* For an empty store: rows up to seq count as removed by compaction. */
void storage_begin_after(struct kv *kv, int64_t seq);

/* What was added to the tail belongs to complete entries. */
void storage_commit(struct kv *kv);

/* Starts a task if one is due and none is running. */
void storage_step(struct kv *kv);

/* Writes all that was committed, on this thread. No task may be running. */
int storage_flush(struct kv *kv, struct err *err);

#endif
