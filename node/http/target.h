/* The request target and the host of an HTTP/1 request (RFC 9112, section 3.2). */
#ifndef KVD_NODE_HTTP_TARGET_H
#define KVD_NODE_HTTP_TARGET_H

#include <stdbool.h>

#include "base/slice.h"

struct target {
    struct slice path; /* with the query */
    struct slice host; /* with the port; empty if the request names none */
};

/* Resolves a target in origin form or absolute form. host is the value of the Host
 * header, which the authority of an absolute form replaces. The result borrows from the
 * arguments. Returns false for any other form and for an invalid host. */
bool target_parse(struct slice text, struct slice host, struct target *out);

#endif
