/* Parses durations such as 5s, 100ms, 1m30s and 1.5h. */
#ifndef KVD_BASE_DURATION_H
#define KVD_BASE_DURATION_H

#include <stdbool.h>

/* Accepts numbers that each have a unit (ns, us, ms, s, m, h). Returns false for anything
 * else. */
bool duration_read(const char *text, double *ms);

#endif
