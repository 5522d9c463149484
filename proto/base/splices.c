/* Each piece records how many bytes of the buffer lie between it and the piece before, so
 * the buffer may move or grow meanwhile. */
#include "base/splices.h"

#include <string.h>

#include "base/check.h"
#include "base/mem.h"

#define ROOM_MIN    16
#define LARGE_PIECE 65536
#define REST_SHARE  8 /* a smaller part of a large piece is copied */

struct splice {
    size_t gap;
    struct piece piece;
    size_t whole; /* length of the piece before any of it was consumed */
};

static void make_room(struct splices *s)
{
    if (s->first > s->end / 2) {
        s->end -= s->first;
        memmove(s->items, s->items + s->first, s->end * sizeof(s->items[0]));
        s->first = 0;
    } else {
        s->room = s->room > 0 ? 2 * s->room : ROOM_MIN;
        s->items = mem_grow(s->items, s->room * sizeof(s->items[0]));
    }
}

void splices_add(struct splices *s, const struct buf *buf, struct piece piece)
{
    CHECK(piece.bytes.len > 0);
    if (s->end == s->room) {
        make_room(s);
    }
    shared_hold(piece.shared);
    s->items[s->end++] = (struct splice){buf_len(buf) - s->gaps, piece, piece.bytes.len};
    s->gaps = buf_len(buf);
    s->bytes += piece.bytes.len;
}

struct piece splices_front(const struct splices *s, const struct buf *buf)
{
    if (s->first == s->end) {
        return (struct piece){.bytes = buf_slice(buf)};
    }
    if (s->items[s->first].gap > 0) {
        return (struct piece){.bytes =
                                  slice_of(buf_slice(buf).ptr, s->items[s->first].gap)};
    }
    return s->items[s->first].piece;
}

/* The owner accounts only for the rest, which a client may leave unread. */
static void copy_rest(struct splice *splice)
{
    struct slice rest = splice->piece.bytes;
    struct shared *copy = mem_alloc(sizeof(*copy) + rest.len);

    copy->holds = 1;
    rest.ptr = memcpy(copy + 1, rest.ptr, rest.len);
    shared_drop(splice->piece.shared);
    *splice = (struct splice){.piece = {rest, copy}, .whole = rest.len};
}

void splices_consume(struct splices *s, struct buf *buf, size_t len)
{
    struct splice *first;

    if (s->first == s->end) {
        buf_consume(buf, len);
        return;
    }
    first = &s->items[s->first];
    if (first->gap > 0) {
        CHECK(len <= first->gap);
        buf_consume(buf, len);
        first->gap -= len;
        s->gaps -= len;
        return;
    }
    CHECK(len <= first->piece.bytes.len);
    first->piece.bytes.ptr += len;
    first->piece.bytes.len -= len;
    s->bytes -= len;
    if (first->piece.bytes.len == 0) {
        shared_drop(first->piece.shared);
        s->first++;
    } else if (first->whole > LARGE_PIECE &&
               first->piece.bytes.len < first->whole / REST_SHARE) {
        copy_rest(first);
    }
}

struct piece *splices_list(const struct splices *s, const struct buf *buf, size_t *n)
{
    struct piece *runs = mem_alloc((2 * (s->end - s->first) + 1) * sizeof(runs[0]));
    struct slice rest = buf_slice(buf);

    *n = 0;
    for (size_t i = s->first; i < s->end; i++) {
        size_t gap = s->items[i].gap;

        if (gap > 0) {
            runs[(*n)++] = (struct piece){.bytes = slice_of(rest.ptr, gap)};
            rest = slice_of(rest.ptr + gap, rest.len - gap);
        }
        runs[(*n)++] = s->items[i].piece;
    }
    if (rest.len > 0) {
        runs[(*n)++] = (struct piece){.bytes = rest};
    }
    return runs;
}

void splices_close(struct splices *s)
{
    for (size_t i = s->first; i < s->end; i++) {
        shared_drop(s->items[i].piece.shared);
    }
    free(s->items);
    *s = (struct splices){0};
}
