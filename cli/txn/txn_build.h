/* Transactions built piece by piece, with an eye on the limits: the number of operations
 * and the bytes that the whole request takes. They are those that a server has unless it
 * was told otherwise. */
#ifndef KVD_CLI_TXN_TXN_BUILD_H
#define KVD_CLI_TXN_TXN_BUILD_H

#include <stdbool.h>

#include "base/arena.h"
#include "base/limits.h"
#include "base/slice.h"
#include "rpc.pb-c.h"

/* Of the limit of a request, what the server's own envelope and headers may take. */
#define TXN_BUILD_ENVELOPE 4096
/* The most that field tags and lengths add to one put or delete. */
#define TXN_BUILD_OP_OVERHEAD 64

/* Conditions that there is room for. */
#define TXN_BUILD_COMPARES LIMIT_TXN_OPS

struct txn_build {
    Etcdserverpb__TxnRequest request;
    struct arena *arena; /* what the request points to */
    size_t bytes;        /* estimate of the packed size, never too low */
    size_t ops_max;      /* may be lowered after the start, as the next one */
    size_t bytes_max;
};

void txn_build_init(struct txn_build *txn, struct arena *arena);

/* Is there room for a put of this size and `spare` further operations? */
bool txn_build_fits(const struct txn_build *txn, size_t key_len, size_t value_len,
                    size_t spare);

/* Bytes are borrowed. There must be room. */
void txn_build_put(struct txn_build *txn, struct slice key, struct slice value);
void txn_build_del(struct txn_build *txn, struct slice key, struct slice range_end);

/* Conditions: no key of [key, range_end) was changed after rev; none exists; the key's
 * mod revision is rev; the key exists. */
void txn_build_if_unchanged(struct txn_build *txn, struct slice key,
                            struct slice range_end, int64_t rev);
void txn_build_if_empty(struct txn_build *txn, struct slice key, struct slice range_end);
void txn_build_if_mod(struct txn_build *txn, struct slice key, int64_t rev);
void txn_build_if_there(struct txn_build *txn, struct slice key);

#endif
