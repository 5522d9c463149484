/* Reads stored rows on worker threads, each with a connection of its own, and encodes
 * them as records. Verified records are offered to the cache.
 *
 * Jobs start only in fetcher_step, once a turn. All functions: event loop. */
#ifndef KVD_KV_SQLITE_FETCHER_H
#define KVD_KV_SQLITE_FETCHER_H

#include <stdbool.h>

#include "base/list.h"
#include "kv/sqlite/record_cache.h"

struct kv;
struct fetcher;

struct fetch_row {
    struct record_id id;
    uint8_t *to;           /* room for the record */
    struct record *record; /* whose bytes those are; NULL: the cache needs a copy */
};

/*   QUEUED <--> RUNNING --> DONE
 *     +--> DONE, GONE                  (the event loop read the row itself) */
enum fetch_state { FETCH_QUEUED, FETCH_RUNNING, FETCH_DONE, FETCH_GONE };

/* Embedded in the caller's struct. */
struct fetch {
    struct fetch_row *rows; /* the fetcher reorders them */
    size_t n;
    int64_t revision;    /* at which they are read */
    uint64_t n_replaced; /* kv->n_replaced when they were looked up */
    enum record_use use;
    void (*release)(struct fetch *fetch); /* see fetch_release */
    enum fetch_state state;               /* GONE: a row no longer exists */
    struct list link;                     /* private, as all below */
    size_t n_read;
    bool is_sorted;
    bool needs_loop; /* a worker could not read the next row */
    bool is_released;
};

void fetcher_open(struct kv *kv);
void fetcher_close(struct kv *kv); /* it must not be busy */

/* Fills in a row of the fetch at once if it is not stored yet; false if it is stored. */
bool fetch_from_tail(struct kv *kv, const struct fetch *fetch,
                     const struct fetch_row *row);

/* Without rows it is done at once. */
void fetch_submit(struct kv *kv, struct fetch *fetch);

/* In any state. Calls release, now or when no worker uses the fetch any more. */
void fetch_release(struct fetch *fetch);

/* Starts jobs. True: a fetch made progress, or more is to be done at once. */
bool fetcher_step(struct kv *kv);
bool fetcher_is_busy(const struct kv *kv);

/* kv->path names another database from now on. Workers may use the old one until
 * fetcher_is_switching is false. */
void fetcher_switch(struct kv *kv);
bool fetcher_is_switching(const struct kv *kv);

#endif
