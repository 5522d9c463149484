/* A bitmap of the rows that one watch wants within a window of the history.
 *
 * It is filled from the key index, over several turns if necessary. It holds no pointer
 * into the index, so writes, compaction and rewrites may happen in between. */
#ifndef KVD_KV_WATCH_WATCH_MARKS_H
#define KVD_KV_WATCH_WATCH_MARKS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/slice.h"

struct kv;
struct watch;

/* Slots of the index that cost as much to examine as one row costs to read. */
#define WATCH_SLOTS_PER_ROW 32

enum watch_marks_state {
    WATCH_MARKS_FILLING,
    WATCH_MARKS_COMPLETE,
    WATCH_MARKS_ABANDONED, /* reading all rows costs less, or memory is short */
};

struct watch_marks {
    int64_t after; /* the window is (after, last] */
    int64_t last;
    enum watch_marks_state state;

    /* Private. */
    struct slice key; /* owned: filling continues at this key; empty: at the first */
    int64_t key_rev;  /* and after this version of it */
    int64_t key_seq;
    size_t cost;         /* of filling so far, in rows */
    uint64_t n_replaced; /* of the store, when filling began */
    uint64_t bits[];
};

/* The window begins after that row, and is as long as the watch's share of the memory
 * allows. Returns NULL if it would have fewer than rows_min rows. */
struct watch_marks *watch_marks_new(struct kv *kv, int64_t after, size_t rows_min);

/* Whether the marks apply to the row after seq. */
bool watch_marks_cover(const struct kv *kv, const struct watch_marks *marks, int64_t seq);

/* Does a bounded part of filling watch->marks, and returns its cost in rows. */
size_t watch_marks_fill(struct kv *kv, const struct watch *watch);

/* The first marked row after seq, or 0. The marks must be complete. */
int64_t watch_marks_next(const struct watch_marks *marks, int64_t seq);

/* Frees watch->marks, if there are any. */
void watch_marks_drop(struct kv *kv, struct watch *watch);

#endif
