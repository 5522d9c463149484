/* A read that takes more than one turn, whatever it reads: what kv_scan_step and
 * kv_scan_close need of it. */
#ifndef KVD_KV_SCAN_H
#define KVD_KV_SCAN_H

#include "base/coroutine.h"
#include "base/limits.h"
#include "kv/kv.h"

struct kv_scan {
    struct kv *kv;
    uint64_t awaits; /* pages that are being read: cold_end */
    int (*step)(struct kv_scan *scan, enum api_status *status, ProtobufCMessage **out);
    void (*close)(struct kv_scan *scan);
    size_t outside_bytes; /* memory that it needs outside its arena */
};

/* What one step of a read may still do. */
struct scan_page {
    size_t walk;  /* keys */
    size_t fetch; /* values */
    size_t bytes; /* of values */
};

#define SCAN_PAGE                                                                        \
    ((struct scan_page){LIMIT_RANGE_WALK, LIMIT_RANGE_FETCH, LIMIT_RANGE_BYTES})

static inline bool scan_page_has_room(const struct scan_page *page)
{
    return page->walk > 0 && page->fetch > 0 && page->bytes > 0;
}

static inline void scan_page_take(struct scan_page *page, size_t bytes)
{
    page->fetch--;
    page->bytes -= bytes < page->bytes ? bytes : page->bytes;
}

/* A read-only transaction, whose parts share their pages. */
struct scan_reader {
    struct scan_page page;
    struct coroutine *stack; /* NULL: it is abandoned when its first page is used up */
    size_t range_bytes;      /* that the paused range holds outside the arena */
    bool abandoned;          /* all parts return at once, and their results are void */
};

/* Waits for the next page; keys may come and go meanwhile. False: abandoned. */
bool scan_reader_yield(struct scan_reader *reader);

#endif
