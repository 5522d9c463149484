/* The key-value pairs that kvctl load reads from a file. */
#ifndef KVD_CLI_LOAD_PAIRS_H
#define KVD_CLI_LOAD_PAIRS_H

#include <stdint.h>

#include "base/arena.h"
#include "base/err.h"
#include "base/slice.h"

enum load_format {
    LOAD_DETECT,
    LOAD_KVCTL, /* kvctl dump, or kvctl get -w json */
    LOAD_ETCDCTL,
    LOAD_CONSUL,
    LOAD_ENV,
    LOAD_PROPERTIES,
    LOAD_NFORMATS,
};

struct load_pair {
    struct slice key;
    struct slice value;
    int64_t lease;
    size_t order; /* position in the file */
};

struct load_pairs {
    const char *path; /* for messages */
    enum load_format format;
    struct load_pair *items;
    size_t n;
    size_t room;
    struct arena arena; /* owns the bytes */
};

void load_pairs_open(struct load_pairs *pairs, const char *path, enum load_format format);

/* Copies the bytes. Returns ERR_INVALID for an empty key, or ERR_TOO_BIG for a pair that
 * no cluster accepts. */
int load_pairs_add(struct load_pairs *pairs, struct slice key, struct slice value,
                   int64_t lease, struct err *err);

/* Removes `strip` from each key and puts `prefix` and one slash before it; both may be
 * NULL. Then sorts the pairs and resolves duplicates. */
int load_pairs_finish(struct load_pairs *pairs, const char *strip, const char *prefix,
                      struct err *err);

void load_pairs_close(struct load_pairs *pairs);

#endif
