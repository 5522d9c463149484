/* The HTTP/1.1 request headers that kvd interprets. */
#ifndef KVD_NODE_HTTP_HEADERS_H
#define KVD_NODE_HTTP_HEADERS_H

#include <stdbool.h>

#include "base/buf.h"

enum header {
    HEADER_EXPECT,
    HEADER_ORIGIN,
    HEADER_HOST,
    HEADER_IF_NONE_MATCH,
    HEADER_TRANSFER_ENCODING,
    HEADER_CONSOLE_SECRET,
    NHEADERS,
};

struct headers {
    enum header current; /* header being read; NHEADERS: none */
    bool in_name;
    bool in_metadata; /* the current value is call metadata */
    char name[64];
    size_t name_len;
    struct buf values[NHEADERS];
    size_t counts[NHEADERS];
    struct buf metadata; /* name, NUL, value, NUL, ... in the order of arrival */
    size_t n_metadata;
    const char **list; /* owned: what headers_metadata returned */
};

void headers_init(struct headers *headers);

/* Clears all headers and wipes their memory. */
void headers_clear(struct headers *headers);

/* Names and values may arrive in pieces. */
void headers_add_name(struct headers *headers, struct slice piece);
void headers_add_value(struct headers *headers, struct slice piece);

/* How often the header was sent, with or without a value. */
size_t headers_count(const struct headers *headers, enum header which);

/* Returns the value without trailing white space, or an empty one if the header is
 * absent. Repeated headers are joined with commas. Valid until the headers change. */
struct slice headers_get(const struct headers *headers, enum header which);

/* Compares the value with a token, ignoring case. */
bool headers_equal(const struct headers *headers, enum header which, const char *token);

/* For wire_accept, once per request: every header that gRPC would take as metadata, named
 * with or without grpc-gateway's prefix "Grpc-Metadata-". Empty and repeated headers are
 * included, so that the call checks them as it does in gRPC. Valid until they change. */
const char *const *headers_metadata(struct headers *headers);

#endif
