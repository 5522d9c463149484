/* Shared pieces that belong between the bytes of a buffer. Together they form one queue
 * of output: small parts are appended to the buffer, large ones are added by reference.
 *
 * A zeroed struct is empty. While it is not, the buffer must be consumed only through
 * splices_consume. Nothing can fail; the owner bounds the length. */
#ifndef KVD_BASE_SPLICES_H
#define KVD_BASE_SPLICES_H

#include "base/buf.h"
#include "base/shared.h"

struct splice;

struct splices {
    size_t bytes;         /* of all pieces */
    struct splice *items; /* private, as all below */
    size_t first;
    size_t end;
    size_t room;
    size_t gaps; /* bytes of the buffer that precede the last piece */
};

/* Adds a piece after everything that is queued, and holds it. */
void splices_add(struct splices *splices, const struct buf *buf, struct piece piece);

/* The first contiguous bytes of the queue; empty if there are none. */
struct piece splices_front(const struct splices *splices, const struct buf *buf);

/* Removes len bytes of that run. */
void splices_consume(struct splices *splices, struct buf *buf, size_t len);

/* All runs in order, borrowed until the next change. The caller frees the array. */
struct piece *splices_list(const struct splices *splices, const struct buf *buf,
                           size_t *n);

/* Drops all pieces. The struct is empty and usable afterward. */
void splices_close(struct splices *splices);

#endif
