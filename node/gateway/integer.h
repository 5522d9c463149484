/* Integers in the protobuf JSON mapping: any JSON number whose value is integral, such as
 * 60, 60.0, 6e1 or 600e-1. */
#ifndef KVD_NODE_GATEWAY_INTEGER_H
#define KVD_NODE_GATEWAY_INTEGER_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

/* Both return false if text is not a number, is not integral or is out of range. The
 * signed range is -max - 1 to max. Unlike in JSON, leading zeros are allowed. */
bool json_parse_signed(struct slice text, int64_t max, int64_t *out);
bool json_parse_unsigned(struct slice text, uint64_t max, uint64_t *out);

#endif
