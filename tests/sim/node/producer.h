/* A client that appends numbered items to its queue, each with a request ID, and retries
 * until it knows the outcome. It also repeats old items, as a delayed network would, and
 * lets its IDs grow old. The queue is the history of one key. */
#ifndef KVD_SIM_NODE_PRODUCER_H
#define KVD_SIM_NODE_PRODUCER_H

#include "tests/checkers/chronicle.h"
#include "tests/sim/world/sim_actor.h"

struct producer;

struct producer_options {
    struct sim_place place;
    uint32_t number;
    uint64_t think_ms_max; /* pause between two calls */
    bool ids_expire;       /* else an unknown outcome is a failure */
};

struct producer_counts {
    uint64_t replays; /* of a result that the producer had seen before */
    uint64_t expired;
};

struct producer *producer_open(const struct producer_options *options);

extern const struct sim_actor producer_actor;

/* No item is in the queue twice, an acknowledged one is there at its revision, and a
 * rejected one is not. ERR_CORRUPT with the reason. */
int producer_check(const struct producer *producer, const struct chronicle *chronicle,
                   struct err *err);

struct producer_counts producer_count(const struct producer *producer);

#endif
