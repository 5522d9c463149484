/* All watches of a store, and what the files of watching share. */
#ifndef KVD_KV_WATCH_WATCHES_H
#define KVD_KV_WATCH_WATCHES_H

#include <stdbool.h>
#include <stddef.h>

#include "kv/sqlite/hash.h"
#include "kv/watch/watch.h"
#include "kv/watch/watch_blocks.h"
#include "kv/watch/watch_gather.h"
#include "kv/watch/watch_range.h"
#include "kv/watch/watch_ring.h"

struct kv;

/* Reading history for a watch that is behind. */
struct watch_reading {
    struct watch *watch; /* unfinished: one revision is longer than a turn's work */
    struct watch_gather gather;
    struct watch_blocks blocks; /* of the events */
    int64_t rev;                /* of the last row seen */
    int64_t seq;                /* likewise */
    int64_t whole_rev;          /* last revision that was seen to its end */
    int64_t whole_seq;          /* its last row */
    uint64_t awaits;            /* rows that are being read from the disk: cold_end */
    size_t rows_left;           /* to be read in this turn */
    size_t bytes_left;          /* of events, likewise */
};

struct watches {
    size_t n;
    size_t n_behind;
    struct watch_spots spots;
    size_t ring_bytes; /* 0: LIMIT_WATCH_RING */
    struct ring ring;  /* open while there are watches */
    struct watch_gather gather;
    size_t batch_max;                /* bytes; 0: LIMIT_RESPONSE_BYTES */
    struct watch_reading reading;    /* of backlogs */
    struct watch_reading short_read; /* has a budget per pull, and is never unfinished */
    size_t short_rows_left;          /* for all short reads of this turn */
    size_t merged_keys;              /* see watch_set_merged_keys; 0: the default */
    size_t mark_bytes;               /* in the bitmaps of all watches */
    size_t mark_bytes_max;
};

/* A key changes: told of each row that was appended, before the index knows of it. */
void watches_note(struct kv *kv, const struct row *row);

/* Another state took the place of one that was at that revision. */
void watches_replaced(struct kv *kv, int64_t old_revision);
void watches_close(struct kv *kv); /* there must be none left */

/* ---- between watch.c and watch_catchup.c ---- */

void watch_move(struct kv *kv, struct watch *watch, enum watch_state to);

/* Its filters keep such an event away. */
bool watch_drops(const struct watch *watch, bool is_delete);

/* The pair that the change of row replaced, as of the revision before; false when there
 * was none, or compaction took it. history_release_old must follow in any case. */
bool watch_find_prev(struct kv *kv, const struct row *row, struct row *prev);

/* A pull of a watch that is BEHIND. */
enum watch_news watch_catch_up(struct kv *kv, struct watch *watch,
                               struct watch_batch *out);

/* Drops what was read for a watch, if it is that one. */
void watch_stop_reading(struct kv *kv, const struct watch *watch);

#endif
