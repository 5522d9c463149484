/* Injected bugs, for tests only. Each removes one rule that lets a majority commit, and
 * `sim majority` must then fail. */
#ifndef KVD_RAFTLOG_LIVENESS_BUGS_H
#define KVD_RAFTLOG_LIVENESS_BUGS_H

enum liveness_bug {
    LIVENESS_BUG_HUNG_LEADER_STAYS = 1 << 0, /* no wait for uncommitted entries */
    LIVENESS_BUG_FULL_LEADER_STAYS = 1 << 1, /* no wait for a full leader */
    LIVENESS_BUG_NO_PROBE = 1 << 2,          /* queued commits are not awaited */
    LIVENESS_BUG_FIXED_TIMEOUT = 1 << 3,     /* slow writes do not extend it */
    LIVENESS_BUG_LATE_VOTE_IGNORED = 1 << 4, /* see R12 in guard.h */
    LIVENESS_BUG_BLOCKED_LEADER_STAYS = 1
                                        << 5, /* unless it reaches a quorum with space */
    LIVENESS_BUG_REMEMBERS_FULL = 1 << 6,     /* also of disconnected voters */
};

/* How kvd 0.9.0 behaves. */
#define LIVENESS_BUGS_OF_0_9                                                             \
    (LIVENESS_BUG_HUNG_LEADER_STAYS | LIVENESS_BUG_FULL_LEADER_STAYS |                   \
     LIVENESS_BUG_LATE_VOTE_IGNORED | LIVENESS_BUG_BLOCKED_LEADER_STAYS |                \
     LIVENESS_BUG_REMEMBERS_FULL)

#endif
