/* Compaction: logical at once, physical in slices between batches. */
#ifndef KVD_KV_COMPACT_H
#define KVD_KV_COMPACT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "api/status.h"

struct kv;
struct db_writer_task;

enum compact_phase {
    COMPACT_IDLE,
    COMPACT_WALK,   /* looking for superseded rows */
    COMPACT_REMOVE, /* removing those collected; then on with the walk, or idle */
    COMPACT_NPHASES,
};

struct compact {
    enum compact_phase phase;
    int64_t upto;    /* rows are removed up to this revision; pins hold it back */
    bool walked;     /* no row at or below upto is left to look at */
    int64_t seq;     /* rows up to here were looked at */
    int64_t settled; /* none up to here will have to be looked at again */
    int64_t *heap;   /* seqs of rows to remove, the smallest first */
    size_t n;
    size_t room;
    size_t n_removing; /* taken from the heap by the storage thread */
    int64_t debt;      /* bytes to remove before others go first: compact_lags */
    uint64_t awaits;   /* rows that are being read from the disk: cold_end */
};

/* At kv_open, when the meta row was read: goes on where the last run stopped. */
void compact_open(struct kv *kv);
void compact_close(struct kv *kv);

/* The command: from now on nobody reads below revision. */
enum api_status compact_apply(struct kv *kv, int64_t revision);

/* Whether the versions at a revision that was pinned are still there. */
bool compact_retains(const struct kv *kv, int64_t revision);

/* One slice of the walk; true when there is more to do at once. Not inside a batch. */
bool compact_step(struct kv *kv);

/* Adds the next rows to remove to a task, if there are any, and takes the outcome. */
void compact_give_removals(struct kv *kv, struct db_writer_task *task);
void compact_take_removals(struct kv *kv, struct db_writer_task *task);

/* A row was written. While there are superseded ones each costs the removal of twice its
 * bytes, so that compaction comes to its end however much is written. */
void compact_owe(struct kv *kv, size_t value_len);

/* Whether more was written than removed. */
bool compact_lags(const struct kv *kv);

/* Rows still to remove and, while superseded ones are looked for, those to look at. */
uint64_t compact_left(const struct kv *kv);

#endif
