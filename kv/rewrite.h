/* Online rewrite of the database into a new, densely packed file.
 *
 * The storage thread copies the rows between its transactions and then switches files.
 * Row numbers and everything in memory stay as they are, so no reader notices. The caller
 * decides when to rewrite and which file is the live one after a crash. */
#ifndef KVD_KV_REWRITE_H
#define KVD_KV_REWRITE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/env.h"
#include "base/err.h"

struct kv;

struct kv_rewrite {
    const char *path; /* of the new database, which must not exist; copied */
    /* On the storage thread, when the new database is complete and durable: makes it the
     * one that is opened after a crash. ERR_FULL: the old one certainly still is. After
     * any other error it may be either, and the store fails. */
    int (*activate)(void *owner, struct err *err);
    /* On any thread: removes the database that is no longer needed. */
    void (*remove)(struct disk *disk, const char *path);
    /* On the event loop, at the end; not if the store is closed first. Code 0: the new
     * database is in use. ERR_CORRUPT: the old one is damaged. */
    void (*done)(void *owner, const struct err *result);
    void *owner;
    int64_t slice_bytes; /* copied in one step, beyond what was written meanwhile */
};

struct kv_footprint {
    int64_t file_bytes;   /* once the WAL is checkpointed */
    int64_t row_bytes;    /* stored rows, as the quota counts them */
    int64_t old_bytes;    /* superseded versions and tombstones, stored or not */
    int64_t packed_bytes; /* expected size of the file after a rewrite */
};
struct kv_footprint kv_footprint(const struct kv *kv);

/* None may be in progress. kv_upkeep drives it. kv_replace must wait for its end. */
void kv_rewrite_begin(struct kv *kv, const struct kv_rewrite *how);
bool kv_rewrite_in_progress(const struct kv *kv);

/* The rewrite in progress no longer pauses for writes. */
void kv_rewrite_hurry(struct kv *kv);

/* Ends the rewrite in progress with this result, unless it is just completing. */
void kv_rewrite_cancel(struct kv *kv, const struct err *why);

#endif
