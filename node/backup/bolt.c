/* A bbolt file is a B+ tree of buckets, each of which is a B+ tree of records. Pages 0
 * and 1 are meta pages, and the one with the higher transaction ID names the root.
 *
 * A node is a header, a table of elements, and their keys and values. It fills one page
 * and any overflow pages after it, or, for a small (inline) bucket, lies inside the
 * bucket's value. Either way it is a range of the file, and each element is checked
 * against that range before it is read. No page may be visited twice and keys must
 * ascend, so a walk ends and reports no record twice. Memory holds one bit for each page,
 * one record, and the element tables on the path to it. */
#include "node/backup/bolt.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/limits.h"
#include "base/mem.h"
#include "node/backup/backup_check.h"

#define MAGIC   0xed0cdaed
#define VERSION 2

#define HEADER_BYTES  16 /* page ID (8), flags (2), elements (2), overflow pages (4) */
#define ELEMENT_BYTES 16
#define BUCKET_BYTES  16 /* root page ID, or 0 if inline (8), sequence (8) */
#define META_BYTES    64 /* the last 8 are the checksum */

#define PAGE_BRANCH    1
#define PAGE_LEAF      2
#define ELEMENT_BUCKET 1

#define PAGE_SIZE_MIN 128 /* real files have 4096 or more; fuzzing needs small ones */
#define PAGE_SIZE_MAX (1u << 20)
#define DEPTH_MAX     48
#define KEY_MAX       32768 /* bbolt's own limit */
#define VALUE_MAX     (64 * MIB)

struct node {
    uint64_t offset; /* of its header */
    uint64_t size;
};

/* One tree during its walk. */
struct tree {
    bool holds_buckets;
    size_t last_len; /* 0: no key was seen yet */
    uint8_t last[KEY_MAX];
};

struct walk {
    const struct bolt *bolt;
    const struct bolt_visitor *visitor;
    uint8_t *seen; /* a bit for each page */
    uint8_t *record;
    size_t record_room;
    struct tree buckets;
    struct tree records;
};

static uint64_t number(const uint8_t *at, size_t len)
{
    uint64_t value = 0;

    while (len > 0) {
        value = value << 8 | at[--len];
    }
    return value;
}

static int damaged(uint64_t offset, const char *what, struct err *err)
{
    return err_set(err, ERR_INVALID, "damaged at offset %" PRIu64 ": %s", offset, what);
}

static int read_at(int fd, void *bytes, size_t len, uint64_t offset, struct err *err)
{
    return backup_read_at(fd, "etcd database", bytes, len, offset, err);
}

/* ---- meta pages ---- */

bool bolt_detect(int fd)
{
    uint8_t magic[4];

    return read_at(fd, magic, sizeof(magic), HEADER_BYTES, NULL) == 0 &&
           number(magic, sizeof(magic)) == MAGIC;
}

static uint64_t fnv1a(const uint8_t *bytes, size_t len)
{
    uint64_t hash = UINT64_C(0xcbf29ce484222325);

    for (size_t i = 0; i < len; i++) {
        hash = (hash ^ bytes[i]) * UINT64_C(0x100000001b3);
    }
    return hash;
}

static bool read_meta(int fd, uint64_t offset, struct bolt *out, uint64_t *transaction)
{
    uint8_t meta[META_BYTES];
    uint32_t size;

    if (read_at(fd, meta, sizeof(meta), offset + HEADER_BYTES, NULL) != 0) {
        return false;
    }
    size = (uint32_t)number(meta + 8, 4);
    if (number(meta, 4) != MAGIC || number(meta + 4, 4) != VERSION ||
        number(meta + 56, 8) != fnv1a(meta, 56) || size < PAGE_SIZE_MIN ||
        size > PAGE_SIZE_MAX || (size & (size - 1)) != 0 ||
        (offset != 0 && offset != size)) {
        return false;
    }
    *out = (struct bolt){.fd = fd,
                         .page_size = size,
                         .root = number(meta + 16, 8),
                         .n_pages = number(meta + 40, 8)};
    *transaction = number(meta + 48, 8);
    return true;
}

int bolt_read_meta(struct bolt *out, int fd, uint64_t size, struct err *err)
{
    struct bolt metas[2] = {0};
    uint64_t transactions[2] = {0};
    bool first = read_meta(fd, 0, &metas[0], &transactions[0]);
    bool second = false;
    struct bolt newest;

    /* Without the first page, the page size is unknown. */
    for (uint32_t at = PAGE_SIZE_MIN; !second && at <= PAGE_SIZE_MAX; at *= 2) {
        second = (!first || at == metas[0].page_size) &&
                 read_meta(fd, at, &metas[1], &transactions[1]);
    }
    if (!first && !second) {
        return damaged(0, "neither meta page is valid", err);
    }
    newest = metas[!first || (second && transactions[1] > transactions[0]) ? 1 : 0];
    newest.lost_meta = !first || !second;
    if (newest.n_pages > size / newest.page_size) {
        return err_set(err, ERR_INVALID,
                       "truncated at offset %" PRIu64 ": the database has %" PRIu64
                       " pages of %" PRIu32 " bytes; use another copy",
                       size, newest.n_pages, newest.page_size);
    }
    *out = newest;
    return 0;
}

/* ---- trees ---- */

static int walk_node(struct walk *walk, struct tree *tree, struct node node,
                     unsigned depth, struct err *err);

/* from: the offset of the reference to the page, for errors. */
static int walk_page(struct walk *walk, struct tree *tree, uint64_t page, uint64_t from,
                     unsigned depth, struct err *err)
{
    const struct bolt *bolt = walk->bolt;
    uint8_t header[HEADER_BYTES];
    struct node node;
    uint64_t n_pages;
    int rc;

    if (page < 2 || page >= bolt->n_pages) {
        return damaged(from, "a page number is out of range", err);
    }
    node.offset = page * bolt->page_size;
    rc = read_at(bolt->fd, header, sizeof(header), node.offset, err);
    if (rc != 0) {
        return rc;
    }
    n_pages = 1 + number(header + 12, 4);
    if (number(header, 8) != page || n_pages > bolt->n_pages - page) {
        return damaged(node.offset, "a page header is invalid", err);
    }
    for (uint64_t i = page; i < page + n_pages; i++) {
        if (walk->seen[i / 8] & 1u << i % 8) {
            return damaged(from, "a page is referenced twice", err);
        }
        walk->seen[i / 8] |= (uint8_t)(1u << i % 8);
    }
    node.size = n_pages * bolt->page_size;
    return walk_node(walk, tree, node, depth, err);
}

/* place: that of the value in the file. */
static int walk_bucket(struct walk *walk, struct slice name, struct slice value,
                       struct node place, unsigned depth, struct err *err)
{
    uint64_t root;
    int rc;

    if (value.len < BUCKET_BYTES) {
        return damaged(place.offset, "a bucket header is truncated", err);
    }
    root = number(value.ptr, 8);
    rc = walk->visitor->bucket(walk->visitor->owner, name, err);
    if (rc != 0) {
        return rc;
    }
    walk->records.last_len = 0;
    if (root != 0) {
        return walk_page(walk, &walk->records, root, place.offset, depth, err);
    }
    place.offset += BUCKET_BYTES;
    place.size -= BUCKET_BYTES;
    return walk_node(walk, &walk->records, place, depth, err);
}

/* A leaf element is flags, the distance to its key, and the lengths of key and value.
 * rest: the node from this element on. */
static int walk_element(struct walk *walk, struct tree *tree, const uint8_t *element,
                        struct node rest, unsigned depth, struct err *err)
{
    uint64_t distance = number(element + 4, 4);
    struct slice key = {.len = number(element + 8, 4)};
    struct slice value = {.len = number(element + 12, 4)};
    int rc;

    if (number(element, 4) != (tree->holds_buckets ? ELEMENT_BUCKET : 0) ||
        key.len == 0 || key.len > KEY_MAX || distance + key.len + value.len > rest.size) {
        return damaged(rest.offset, "an element is invalid", err);
    }
    if (value.len > VALUE_MAX) {
        return err_set(err, ERR_INVALID,
                       "the record at offset %" PRIu64 " is larger than kvd supports",
                       rest.offset + distance);
    }
    if (key.len + value.len > walk->record_room) {
        walk->record_room = key.len + value.len;
        walk->record = mem_grow(walk->record, walk->record_room);
    }
    rc = read_at(walk->bolt->fd, walk->record, key.len + value.len,
                 rest.offset + distance, err);
    if (rc != 0) {
        return rc;
    }
    key.ptr = walk->record;
    value.ptr = walk->record + key.len;
    if (slice_cmp(key, slice_of(tree->last, tree->last_len)) <= 0) {
        return damaged(rest.offset, "keys are out of order", err);
    }
    memcpy(tree->last, key.ptr, key.len);
    tree->last_len = key.len;
    if (!tree->holds_buckets) {
        return walk->visitor->record(walk->visitor->owner, key, value, err);
    }
    return walk_bucket(walk, key, value,
                       (struct node){rest.offset + distance + key.len, value.len}, depth,
                       err);
}

/* A branch element ends with the page number of its child. */
static int walk_node(struct walk *walk, struct tree *tree, struct node node,
                     unsigned depth, struct err *err)
{
    uint8_t header[HEADER_BYTES];
    uint8_t *elements;
    uint64_t type;
    size_t n;
    int rc;

    if (depth == DEPTH_MAX || node.size < HEADER_BYTES) {
        return damaged(node.offset, "a node is too deep in the tree or truncated", err);
    }
    rc = read_at(walk->bolt->fd, header, sizeof(header), node.offset, err);
    if (rc != 0) {
        return rc;
    }
    type = number(header + 8, 2);
    n = number(header + 10, 2);
    if ((type != PAGE_LEAF && (type != PAGE_BRANCH || n == 0)) ||
        HEADER_BYTES + n * ELEMENT_BYTES > node.size) {
        return damaged(node.offset, "a node header is invalid", err);
    }
    elements = mem_alloc(n * ELEMENT_BYTES + 1);
    rc = read_at(walk->bolt->fd, elements, n * ELEMENT_BYTES, node.offset + HEADER_BYTES,
                 err);
    for (size_t i = 0; rc == 0 && i < n; i++) {
        const uint8_t *element = elements + i * ELEMENT_BYTES;
        size_t at = HEADER_BYTES + i * ELEMENT_BYTES;
        struct node rest = {node.offset + at, node.size - at};

        rc = type == PAGE_LEAF ? walk_element(walk, tree, element, rest, depth + 1, err)
                               : walk_page(walk, tree, number(element + 8, 8),
                                           rest.offset, depth + 1, err);
    }
    free(elements);
    return rc;
}

int bolt_walk(const struct bolt *bolt, const struct bolt_visitor *visitor,
              struct err *err)
{
    struct walk *walk = mem_zero(sizeof(*walk));
    int rc;

    walk->bolt = bolt;
    walk->visitor = visitor;
    walk->seen = mem_zero(bolt->n_pages / 8 + 1);
    walk->buckets.holds_buckets = true;
    rc = walk_page(walk, &walk->buckets, bolt->root, 0, 0, err);
    free(walk->record);
    free(walk->seen);
    free(walk);
    return rc;
}
