/* Packs small messages, with output identical to protobuf-c's.
 *
 * protobuf-c measures the whole message before packing, and then each nested message
 * again. Writing from the end to the beginning makes each length known when it is needed,
 * which halves the instructions for a read response. */
#ifndef KVD_API_ENCODE_H
#define KVD_API_ENCODE_H

#include <protobuf-c/protobuf-c.h>

#include "base/slice.h"

/* Packs into the end of the buffer and sets out to the part used. Returns false if the
 * message does not fit or needs protobuf-c: unknown fields, fixed-size numbers or packed
 * lists. */
bool api_encode(const ProtobufCMessage *message, uint8_t *buffer, size_t len,
                struct slice *out);

#endif
