/* Validates the traceparent header of W3C Trace Context, section 3.2. */
#ifndef KVD_WIRE_TRACEPARENT_H
#define KVD_WIRE_TRACEPARENT_H

#include "base/slice.h"

/* If true, the first WIRE_TRACEPARENT_LEN bytes are hexadecimal digits and dashes.
 * Versions after 00 may append fields, which are not checked. */
bool traceparent_valid(struct slice value);

#endif
