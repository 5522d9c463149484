/* Wall-clock limits in unit tests. A loaded machine can miss a tight limit, so only
 * make bench enforces it, by setting TIME_LIMITS; see tests/harness/timing.py. */
#ifndef KVD_TESTS_UNIT_TIME_LIMIT_H
#define KVD_TESTS_UNIT_TIME_LIMIT_H

#include <stdint.h>
#include <stdlib.h>

/* generous_ms must be shorter than the wait that the test rules out. */
static inline int64_t time_limit_ms(int64_t tight_ms, int64_t generous_ms)
{
    return getenv("TIME_LIMITS") != NULL ? tight_ms : generous_ms;
}

#endif
