/* Parses durations such as 5s, 100ms, 1m30s and 1.5h. */
#ifndef KVD_BASE_DURATION_H
#define KVD_BASE_DURATION_H

#include <stdbool.h>

/* Accepts every duration of Go's time.ParseDuration that is not negative, and longer ones
 * than Go's 292 years. Returns false for anything else. */
bool duration_read(const char *text, double *ms);

#endif
