/* Packs a large reply incrementally to keep loop iterations short: 100,000 keys take 60
 * ms. Each large value is freed once packed, so that hundreds of megabytes are not held
 * twice. */
#ifndef KVD_NODE_RPC_LARGE_REPLY_H
#define KVD_NODE_RPC_LARGE_REPLY_H

#include <protobuf-c/protobuf-c.h>
#include <stdint.h>

#include "base/limits.h"

#define LARGE_REPLY      (2 * MIB) /* threshold for incremental packing */
#define LARGE_REPLY_PART (512 * KIB)

struct large_reply;

/* size is the packed size. Large values must be on the heap and owned by the reply, and
 * must not be read afterward. */
struct large_reply *large_reply_open(const ProtobufCMessage *reply, size_t size);

/* May be called at any time. Accepts NULL. */
void large_reply_close(struct large_reply *large);

size_t large_reply_left(const struct large_reply *large);

/* Packs the next len bytes, which must not exceed the remainder. */
void large_reply_pack(struct large_reply *large, uint8_t *room, size_t len);

#endif
