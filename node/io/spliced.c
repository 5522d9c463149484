/* A plain socket takes the pieces as they are. For TLS they are joined, a part at a time,
 * so that its records are full and the bytes are still in the processor's cache. */
#include "node/io/spliced.h"

#include <string.h>

#include "base/limits.h"
#include "base/mem.h"
#include "base/minmax.h"

#define JOINED_BYTES (LIMIT_TLS_OUTPUT / 2)

static void write_joined(struct net *net, struct stream *stream,
                         const struct piece *pieces, size_t n)
{
    uint8_t *joined = mem_alloc(JOINED_BYTES);
    size_t len = 0;

    for (size_t i = 0; i < n; i++) {
        struct slice bytes = pieces[i].bytes;

        for (size_t done = 0; done < bytes.len;) {
            size_t part = u64_min(bytes.len - done, JOINED_BYTES - len);

            memcpy(joined + len, bytes.ptr + done, part);
            done += part;
            len += part;
            if (len == JOINED_BYTES || (i == n - 1 && done == bytes.len)) {
                net->ops->write(stream, slice_of(joined, len));
                len = 0;
            }
        }
    }
    free(joined);
}

size_t spliced_write(struct net *net, struct stream *stream, struct buf *buf,
                     struct splices *splices)
{
    size_t len = buf_len(buf) + splices->bytes;

    if (splices->bytes > 0) {
        size_t n;
        struct piece *pieces = splices_list(splices, buf, &n);

        if (!net_write_pieces(net, stream, pieces, n)) {
            write_joined(net, stream, pieces, n);
        }
        free(pieces);
        splices_close(splices);
    } else if (len > 0) {
        net->ops->write(stream, buf_slice(buf));
    }
    if (buf->secret) { /* wire has marked it for the reply of a secret call */
        buf_wipe(buf);
        buf->secret = false;
    }
    buf_clear(buf);
    return len;
}
