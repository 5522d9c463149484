/* Converts a packed message to JSON while its bytes arrive, in constant memory; the
 * inverse of read_json.h. Zero and empty fields are omitted, 64-bit integers are written
 * as strings, and enums as names. The elements of a repeated field must be adjacent, as
 * all of kvd's encoders write them. */
#ifndef KVD_NODE_GATEWAY_WRITE_JSON_H
#define KVD_NODE_GATEWAY_WRITE_JSON_H

#include <protobuf-c/protobuf-c.h>

#include "base/buf.h"
#include "base/shared.h"

#define JSON_WRITER_SLACK                                                                \
    (1024 * 1024) /* output can pass its maximum by less than this */

struct json_writer;

/* For one message of size bytes. */
struct json_writer *json_writer_new(const ProtobufCMessageDescriptor *type, size_t size);
void json_writer_free(struct json_writer *writer);

/* Converts bytes and advances them, until the message ends, they end within a field, or
 * out holds max bytes. Returns ERR_INVALID if they are malformed. */
int json_writer_feed(struct json_writer *writer, struct slice *bytes, struct buf *out,
                     size_t max);

/* Finds the length of the JSON that remains, without advancing the writer. Returns
 * ERR_INVALID if the n runs are malformed or end before the message does. */
int json_writer_measure(const struct json_writer *writer, const struct piece *runs,
                        size_t n, size_t *len);

/* The object is complete. */
bool json_writer_done(const struct json_writer *writer);

/* Appends text in quotes; out must have room for six times its length. */
void json_write_text(const char *text, struct buf *out);

#endif
