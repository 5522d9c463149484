/* Reads a key range page by page through a callback, which may serve each page from the
 * cluster or from a backup. */
#ifndef KVD_CLI_HISTORY_KEY_CURSOR_H
#define KVD_CLI_HISTORY_KEY_CURSOR_H

#include "base/arena.h"
#include "base/err.h"
#include "cli/print/key_range.h"
#include "rpc.pb-c.h"

/* The request has key, range_end and limit. */
typedef int (*key_cursor_read)(void *owner, Etcdserverpb__RangeRequest request,
                               struct arena *arena, Etcdserverpb__RangeResponse **out,
                               struct err *err);

struct key_cursor {
    key_cursor_read read; /* private, as all below */
    void *owner;
    size_t page_bytes;
    Etcdserverpb__RangeRequest request; /* of the next page */
    Etcdserverpb__RangeResponse *page;
    size_t taken; /* keys of the page */
    struct arena arena;
    struct arena next_key;
};

/* The range is borrowed. Pages have about page_bytes. */
void key_cursor_open(struct key_cursor *cursor, key_cursor_read read, void *owner,
                     struct key_range range, size_t page_bytes);

/* Use one of these two. *out is valid until the next call, and NULL at the end. */
int key_cursor_next_page(struct key_cursor *cursor,
                         const Etcdserverpb__RangeResponse **out, struct err *err);
int key_cursor_next(struct key_cursor *cursor, const Mvccpb__KeyValue **out,
                    struct err *err);

void key_cursor_close(struct key_cursor *cursor);

#endif
