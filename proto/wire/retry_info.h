/* The retry delay in the trailer grpc-status-details-bin, with which an OpenTelemetry
 * collector throttles its clients. */
#ifndef KVD_WIRE_RETRY_INFO_H
#define KVD_WIRE_RETRY_INFO_H

#include "base/slice.h"

#define RETRY_INFO_MAX_MS 999999999

/* Returns the delay, rounded up to at least 1 ms; 0 if the value has none or is
 * malformed. */
int retry_info_ms(struct slice value);

#endif
