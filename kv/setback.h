/* The largest backward step of the leaders' clocks between a change and any later one.
 * Changes are ordered by time to within this bound. */
#ifndef KVD_KV_SETBACK_H
#define KVD_KV_SETBACK_H

#include <stdint.h>

struct setback {
    int64_t latest_ms; /* latest time of all changes so far */
    int64_t most_ms;
};

/* Call for each change, in order, with 0 if its time is unknown. */
static inline void setback_note(struct setback *setback, int64_t at_ms)
{
    if (at_ms > setback->latest_ms) {
        setback->latest_ms = at_ms;
    } else if (at_ms != 0 && setback->latest_ms - at_ms > setback->most_ms) {
        setback->most_ms = setback->latest_ms - at_ms;
    }
}

#endif
