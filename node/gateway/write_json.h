/* Writes messages as JSON; the inverse of read_json.h. Zero and empty fields are omitted,
 * 64-bit integers are written as strings, and enums as names. */
#ifndef KVD_NODE_GATEWAY_WRITE_JSON_H
#define KVD_NODE_GATEWAY_WRITE_JSON_H

#include <protobuf-c/protobuf-c.h>

#include "base/buf.h"

/* Appends an object. Returns ERR_TOO_BIG if the buffer fills up, leaving partial
 * output. */
int json_write_message(const ProtobufCMessage *message, struct buf *out);

/* Appends text in quotes. */
int json_write_text(const char *text, struct buf *out);

#endif
