/* An allocator for nghttp2. Every call needs the same few small blocks, so each
 * connection caches them for the next call. */
#ifndef KVD_WIRE_REUSE_H
#define KVD_WIRE_REUSE_H

#include <nghttp2/nghttp2.h>

#define REUSE_SIZES 9 /* classes of 64, 128 ... 512 bytes; [0]: larger, not cached */

struct reuse {
    struct reuse_block *kept[REUSE_SIZES]; /* private */
    unsigned n_kept;                       /* private */
};

/* Returns the allocator for a session; reuse must outlive the session. */
nghttp2_mem reuse_memory(struct reuse *reuse);

/* Frees the cached blocks: at any time, and after the session has been deleted. */
void reuse_close(struct reuse *reuse);

#endif
