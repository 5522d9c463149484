/* Detects state divergence. Members exchange their state hash at an applied index, and
 * each compares it with its own hash at that index, kept in a ring of recent hashes.
 *
 * After a mismatch, a member serves only while it and the members that agree with it form
 * a majority. With three members the diverged one stops and the others continue; with
 * two, neither can be trusted and both stop. An agreement at an index before the mismatch
 * says nothing about who diverged, so it only counts for a few seconds.
 *
 * Members also vote: if a majority has the same hash at an index and this member has
 * another, this member has diverged. So that votes refer to the same indexes under load,
 * each member also reports its hash at the last multiple of STATE_CHECK_STEP. */
#ifndef KVD_NODE_PEER_STATE_CHECK_H
#define KVD_NODE_PEER_STATE_CHECK_H

#include <stdbool.h>
#include <stdint.h>

#include "node/peer/membership.h"

#define DIVERGE_RING      4096 /* recent hashes; a power of two */
#define STATE_CHECK_STEP  1024
#define STATE_CHECK_VOTES 8 /* votes kept per member */
/* The limit of both expiry counters: a member's `mismatches` and `disputed_s`. */
#define STATE_CHECK_OVERDUE 8
#define STATE_CHECK_FIRST_S 3 /* running members have reported their hashes by then */

/* How another member's state compares with the local one.
 *
 *   From              Event                                               To
 *   any               its hash is equal, at no index before a voter's     AGREES
 *                     first mismatch
 *   any               its hash is different                               DIFFERS
 *   AGREES            more than STATE_CHECK_OVERDUE mismatches of other   EXPIRED
 *                     members since it last agreed
 *   EXPIRED, DIFFERS  its database was deleted                            UNKNOWN
 *   any               a new member takes the slot; a local snapshot       UNKNOWN
 *                     install */
enum state_check_verdict {
    DIVERGE_UNKNOWN,
    DIVERGE_AGREES,
    DIVERGE_EXPIRED, /* it agreed, but has been silent since */
    DIVERGE_DIFFERS,
};

/* Whether the local state is in dispute. This is computed from the verdicts, the current
 * voters and disputed_s, because the voters can change at any time.
 *
 *   From              Event                                               To
 *   NONE              a voter differs; a majority agreed only earlier     GRACE
 *   NONE              a voter differs; no majority agrees                 STOPPED
 *   GRACE             that majority is lost, or more than                 STOPPED
 *                     STATE_CHECK_OVERDUE seconds pass
 *   GRACE, STOPPED    a majority agrees at or after the mismatch, or no   NONE
 *                     voter differs any more
 *
 * Only a tick in NONE resets disputed_s. Until it exceeds the limit, a change of voters
 * can also restore the earlier majority, and with it GRACE. */
enum state_check_dispute {
    DISPUTE_NONE,
    DISPUTE_GRACE, /* this member serves, but its state must not be copied */
    DISPUTE_STOPPED,
};

struct state_check_point {
    uint64_t index; /* 0: none */
    uint64_t hash;
};

/* What is known about the member in a slot. Zeroed: nothing. */
struct state_check_peer {
    enum state_check_verdict verdict;
    uint64_t judged_at;  /* index of the latest agreement, or of the first mismatch */
    unsigned mismatches; /* with AGREES: of other members, since it last agreed */
    struct state_check_point ahead; /* a report for an index that is not applied yet */
    struct state_check_point votes[STATE_CHECK_VOTES];
    unsigned n_votes; /* total received */
};

struct state_check {
    const struct membership *members;
    struct state_check_point ring[DIVERGE_RING];  /* private: by index modulo its size */
    uint64_t applied;                             /* private: the newest in the ring */
    struct state_check_peer peers[LIMIT_MEMBERS]; /* private: by member slot */
    uint64_t outvoted;                            /* private: at this index, or 0 */
    unsigned outvoters;                           /* private: bit mask of their slots */
    uint64_t age_s;      /* private: since the start or the last snapshot */
    uint64_t disputed_s; /* private: duration of the current dispute */
    bool corrupt;        /* private: a rescan of local rows failed */
};

void state_check_init(struct state_check *d, const struct membership *members);

/* Resets these member slots (a bit mask), which have new members. */
void state_check_forget(struct state_check *d, unsigned places);

/* Call once a second. */
void state_check_tick(struct state_check *d);

/* Records the local hash after applying an entry. */
void state_check_record(struct state_check *d, uint64_t index, uint64_t hash);

/* Records a member's hash. A hash for a later index is compared once that index is
 * applied locally. */
void state_check_receive(struct state_check *d, uint64_t from, uint64_t index,
                         uint64_t hash);

/* The member has no state, because its database was deleted. If the old one differed,
 * that no longer keeps this member from serving and from sending it a snapshot. */
void state_check_emptied(struct state_check *d, uint64_t from);

/* The applied index that the member last reported, or 0 if unknown. */
uint64_t state_check_reported_index(const struct state_check *d,
                                    const struct member *member);

/* Records that the local rows do not match the local state hash. */
void state_check_set_corrupt(struct state_check *d);

/* Whether the local rows are known to be corrupt, regardless of other members'
 * reports. */
bool state_check_is_corrupt(const struct state_check *d);

/* Returns the index at which a majority agrees on a different state than this member's,
 * or 0. Sets *places to the bit mask of that majority's slots. */
uint64_t state_check_outvoted(const struct state_check *d, unsigned *places);

/* The newest point that this member reports for voting; its index is 0 if there is
 * none. */
struct state_check_point state_check_vote(const struct state_check *d);

/* Resets the history to this point after a snapshot was installed. */
void state_check_restart(struct state_check *d, uint64_t index, uint64_t hash);

/* Whether this member must stop serving because it is not part of an agreeing
 * majority. */
bool state_check_stops(const struct state_check *d);

/* Whether a voter differs and no majority has confirmed this member's state since. Such
 * a state must not be copied: the copy would give it a majority. */
bool state_check_is_disputed(const struct state_check *d);

/* Whether a majority has confirmed this member's state since the latest mismatch, even if
 * some of those members have been silent since. */
bool state_check_was_confirmed(const struct state_check *d);

/* Whether the first comparisons since the start, which forgot any dispute, are pending.
 */
bool state_check_is_untested(const struct state_check *d);

#endif
