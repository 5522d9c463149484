/* A temporary file of keys and values in ascending order, which is written once and then
 * read by range. Memory use is about 1/8000 of the file's size. */
#ifndef KVD_CLI_HISTORY_KEY_SPOOL_H
#define KVD_CLI_HISTORY_KEY_SPOOL_H

#include <stdint.h>
#include <stdio.h>

#include "base/arena.h"
#include "base/err.h"
#include "rpc.pb-c.h"

struct key_spool {
    int64_t count; /* of keys */
    FILE *file;    /* private, like all below */
    const char *directory;
    uint64_t size;
    uint64_t *marks; /* offsets of some records, to search in */
    size_t n_marks;
};

/* The file has no name, so it disappears with the process. All functions return 0 or
 * ERR_IO. */
int key_spool_open(struct key_spool *spool, const char *directory, struct err *err);
int key_spool_add(struct key_spool *spool, const Mvccpb__KeyValue *kv, struct err *err);

/* Call after the last key. */
int key_spool_flush(struct key_spool *spool, struct err *err);

/* The first keys of the request's range: up to its limit, or about 1 MiB. */
int key_spool_range(struct key_spool *spool, const Etcdserverpb__RangeRequest *request,
                    struct arena *arena, Etcdserverpb__RangeResponse **out,
                    struct err *err);

void key_spool_close(struct key_spool *spool);

#endif
