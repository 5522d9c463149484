/* Non-gRPC requests over HTTP/2, for HTTP endpoints and the JSON gateway. Their handlers
 * use HTTP/1, so requests and responses are translated to and from its text form. */
#ifndef KVD_WIRE_WEB_H
#define KVD_WIRE_WEB_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/slice.h"

struct wire_call;

#define WEB_METHOD_MAX 16

/* The state of a request while its headers arrive. */
struct web_request {
    char method[WEB_METHOD_MAX];
    struct buf target;
    struct buf fields;
    int64_t length; /* declared body length, or -1 */
    bool malformed;
};

/* Resets for the next request; small buffers are reused. */
void web_clear(struct web_request *web, size_t size_max);
void web_free(struct web_request *web);

/* Whether a path is not a gRPC method, which has the form /package.Service/Method. */
bool web_is_target(struct slice path);

void web_take_method(struct web_request *web, struct slice method);
void web_take_target(struct web_request *web, struct slice target);
void web_take_field(struct web_request *web, struct slice name, struct slice value);

/* Called when the headers are complete. whole is true if there is no body. */
void web_begin(struct wire_call *call, bool whole);
void web_take_body(struct wire_call *call, struct slice bytes);
void web_end_body(struct wire_call *call);

/* Whether the request was answered and little of its body remains. Some clients discard
 * the response if the stream is reset while they are sending. */
bool web_is_nearly_read(const struct wire_call *call);

#endif
