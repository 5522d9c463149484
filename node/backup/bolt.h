/* Reads a bbolt database file, as etcd writes it on a little-endian machine. The file is
 * untrusted: ERR_INVALID reports damage and its offset. */
#ifndef KVD_NODE_BACKUP_BOLT_H
#define KVD_NODE_BACKUP_BOLT_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/slice.h"

struct bolt {
    int fd; /* borrowed */
    uint32_t page_size;
    uint64_t n_pages; /* in use; the file may be longer */
    uint64_t root;
    bool lost_meta; /* one meta page is damaged, so the other may be out of date */
};

/* The slices live until the callback returns. An error ends the walk. */
struct bolt_visitor {
    int (*bucket)(void *owner, struct slice name, struct err *err);
    int (*record)(void *owner, struct slice key, struct slice value, struct err *err);
    void *owner;
};

/* Whether the file begins like one. */
bool bolt_detect(int fd);

/* Selects the newest valid meta page. size is that of the file. */
int bolt_read_meta(struct bolt *out, int fd, uint64_t size, struct err *err);

/* Visits each top-level bucket and then its records, all in key order. etcd has no nested
 * buckets, so one counts as damage. */
int bolt_walk(const struct bolt *bolt, const struct bolt_visitor *visitor,
              struct err *err);

#endif
