/* The commit timeout: followers replace a leader that sends heartbeats but commits
 * nothing. See docs/adr/0007-failover.md.
 *
 * A follower waits while an entry of the current term is synced here but uncommitted, or
 * while the leader refuses entries. When the timeout expires, it probes the leader, whose
 * answer follows any commit that is still queued on a slow link. If the wait outlasts the
 * answer, the follower suspects the leader: it votes as if it had none, and asks the
 * other voters for pre-votes. It remains a follower meanwhile, so a failed pre-vote
 * changes nothing. If a majority agrees, it campaigns as after a leadership transfer.
 *
 * This changes only when an election starts. Terms, votes and the comparison of logs
 * remain libraft's. */
#ifndef KVD_RAFTLOG_COMMIT_TIMEOUT_H
#define KVD_RAFTLOG_COMMIT_TIMEOUT_H

#include <stdbool.h>
#include <stdint.h>

#include <raft.h>

struct raftlog;
struct peer;

/*  WAITING -> SUSPECTING -> PRE_VOTING -> AGREED -> a new election
 *                 ^                         |
 *                 +-- it may not campaign --+
 *
 * The commit of its entry, a new term or the loss of the leader ends the wait in any
 * stage. */
enum commit_wait_stage {
    COMMIT_WAITING,
    COMMIT_SUSPECTING,
    COMMIT_PRE_VOTING,
    COMMIT_AGREED,
};

struct commit_wait {
    uint64_t term;     /* in which it began; 0: this member waits for nothing */
    uint64_t index;    /* whose commit ends it */
    uint64_t began_ms; /* env_mono_ms */
    uint64_t due_ms;   /* env_mono_ms of the next probe or pre-vote */
    enum commit_wait_stage stage;
};

/* Zero is valid. */
struct commit_timeout {
    struct commit_wait wait;
    uint64_t refusing_leader; /* see raftlog_set_refusing_leader */
    uint64_t round;           /* the number of the latest pre-vote */
    uint64_t slow_until_ms;   /* env_mono_ms until which slow writes extend the timeout */
};

/* How long this member has waited for a leader that it now suspects; otherwise 0. */
uint64_t commit_timeout_expired_ms(const struct raftlog *log);

/* A majority has agreed to an election. This member then takes no more entries, because a
 * candidate must have stored all of its log. */
bool commit_timeout_is_agreed(const struct raftlog *log);

void commit_timeout_probe_answered(struct raftlog *log, uint64_t round);
void commit_timeout_vote_answered(struct raftlog *log, struct peer *peer,
                                  const struct raft_request_vote_result *result);

/* Call when the commit index and the stored index are up to date. */
void commit_timeout_turn(struct raftlog *log);
uint64_t commit_timeout_deadline_ms(const struct raftlog *log);

#endif
