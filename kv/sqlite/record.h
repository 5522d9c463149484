/* A record is one version of a key as it appears in a reply: an element of
 * RangeResponse.kvs in protobuf encoding, with its tag and length. The bytes equal those
 * that protobuf-c would pack. Nothing can fail, and any thread may use these functions.
 */
#ifndef KVD_KV_SQLITE_RECORD_H
#define KVD_KV_SQLITE_RECORD_H

#include <stddef.h>
#include <stdint.h>

#include "kv/sqlite/hash.h"

/* Identifies a record without holding its key or value. */
struct record_id {
    int64_t seq;
    uint32_t size;
    uint32_t key_hash;
};

/* Needs only the length of the row's value, not its bytes. */
size_t record_length(const struct row *row);
struct record_id record_id_of(const struct row *row);

/* Whether a row that was read is the expected one. */
bool record_matches(const struct record_id *id, const struct row *row);

/* Writes record_length bytes. */
void record_pack(const struct row *row, uint8_t *to);

/* The row borrows key and value. It lacks prev, author and hash. */
void record_unpack(struct slice record, int64_t seq, struct row *row);

#endif
