/* The stages of a request. They do not overlap, so their times add up to its duration. */
#ifndef KVD_NODE_METRICS_STAGE_H
#define KVD_NODE_METRICS_STAGE_H

#include <stdint.h>

enum stage {
    STAGE_ADMISSION,  /* received, but not yet proposed, forwarded or read */
    STAGE_FORWARD,    /* until the leader's entry arrives */
    STAGE_LOG_SYNC,   /* until this member's disk has the entry */
    STAGE_PEER_SYNC,  /* the further wait for the commit that another disk explains */
    STAGE_QUORUM,     /* the rest of that wait */
    STAGE_APPLY,      /* of earlier entries too */
    STAGE_READ_INDEX, /* until the read index is confirmed and applied */
    STAGE_STORAGE_READ,
    STAGE_LOCK_WAIT,
    STAGE_SEND,
    STAGE_NSTAGES,
};

struct stage_times {
    unsigned entered;                 /* bits 1 << stage */
    uint64_t began_ns[STAGE_NSTAGES]; /* env_mono_ns at the first entry */
    uint64_t spent_ns[STAGE_NSTAGES];
    uint64_t leader; /* to which the request was forwarded; or 0 */
    uint64_t peer;   /* whose acknowledgment the commit waited for; or 0 */
};

static inline const char *stage_name(enum stage stage)
{
    static const char *const names[STAGE_NSTAGES] = {
        "admission", "forward",    "log_sync",     "peer_sync", "quorum",
        "apply",     "read_index", "storage_read", "lock_wait", "send"};

    return names[stage];
}

static inline enum stage stage_longest(const uint64_t spent_ns[STAGE_NSTAGES])
{
    enum stage longest = STAGE_ADMISSION;

    for (enum stage stage = longest; stage < STAGE_NSTAGES; stage++) {
        longest = spent_ns[stage] > spent_ns[longest] ? stage : longest;
    }
    return longest;
}

/* The other member that a stage waited for; 0 if there is none or it is unknown. */
static inline uint64_t stage_peer(const struct stage_times *times, enum stage stage)
{
    if (stage == STAGE_FORWARD) {
        return times->leader;
    }
    return stage == STAGE_PEER_SYNC || stage == STAGE_QUORUM ? times->peer : 0;
}

#endif
