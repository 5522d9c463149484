/* Injected bugs, for tests only. Each removes one rule on which the answer to a slow
 * renewal rests (node/rpc/renewal_cover.h), and `sim holders` must then fail. */
#ifndef KVD_RAFTLOG_LEASE_BUGS_H
#define KVD_RAFTLOG_LEASE_BUGS_H

enum lease_bug {
    LEASE_BUG_PAUSE_IS_MADE_UP = 1 << 0,    /* cluster time jumps when a pause ends */
    LEASE_BUG_ELECTION_IS_MADE_UP = 1 << 1, /* a new leader adds its last entry's age */
    LEASE_BUG_STALE_REPORT = 1 << 2,        /* a read gets a time from before it began */
    LEASE_BUG_NO_REPORT = 1 << 3,           /* a follower's read gets no time */
    LEASE_BUG_NO_COVER = 1 << 4,            /* every renewal waits for its commit */
    LEASE_BUG_HASTY_COVER = 1 << 5,         /* the deadline need not cover the TTL */
    LEASE_BUG_COVER_IGNORES_REFUSAL = 1 << 6, /* closed leases and denied users too */
    LEASE_BUG_OVERDUE_FAILS = 1 << 7,         /* no renewal outlasts its command */
};

/* How kvd 0.10.0 behaves. */
#define LEASE_BUGS_OF_0_10 (LEASE_BUG_NO_REPORT | LEASE_BUG_NO_COVER)

#endif
