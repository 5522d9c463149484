/* Parses JSON into messages by descriptor, following the protobuf JSON mapping: field
 * names as declared or in lowerCamelCase, bytes in base64, numbers bare or quoted, enums
 * by name or number. Nulls and unknown fields are ignored. A duplicate field and a second
 * member of a oneof are errors. */
#ifndef KVD_NODE_GATEWAY_READ_JSON_H
#define KVD_NODE_GATEWAY_READ_JSON_H

#include <stdbool.h>

#include <protobuf-c/protobuf-c.h>

#include "base/arena.h"
#include "base/err.h"
#include "base/slice.h"

/* Parses the object at the start of text and advances text past it. The message lives as
 * long as the arena. Returns NULL on error; err never quotes the submitted values. */
ProtobufCMessage *json_read_message(const ProtobufCMessageDescriptor *type,
                                    struct slice *text, struct arena *arena,
                                    struct err *err);

/* Skips white space. Returns false at the end of the text. */
bool json_skip_space(struct slice *text);

#endif
