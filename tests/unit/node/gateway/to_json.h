/* Converts a message to JSON, with its packed bytes arriving in pieces. */
#ifndef KVD_TESTS_UNIT_NODE_GATEWAY_TO_JSON_H
#define KVD_TESTS_UNIT_NODE_GATEWAY_TO_JSON_H

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "node/gateway/write_json.h"

/* Each step offers piece more bytes and allows piece more bytes of output. */
static inline void to_json(const ProtobufCMessage *message, size_t piece, struct buf *out)
{
    size_t size = protobuf_c_message_get_packed_size(message);
    struct json_writer *writer = json_writer_new(message->descriptor, size);
    uint8_t *packed = mem_alloc(size);
    struct slice bytes = slice_of(packed, 0);

    protobuf_c_message_pack(message, packed);
    while (!json_writer_done(writer)) {
        bytes.len = u64_min(bytes.len + piece, (size_t)(packed + size - bytes.ptr));
        CHECK(json_writer_feed(writer, &bytes, out, buf_len(out) + piece) == 0);
    }
    CHECK(bytes.ptr == packed + size);
    json_writer_free(writer);
    free(packed);
}

#endif
