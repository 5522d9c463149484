#include "raftlog/commit_timeout.h"

#include "base/injected.h"
#include "base/log.h"
#include "base/minmax.h"
#include "base/rare_path.h"
#include "peer.pb-c.h"
#include "raftlog/core.h"

/* By then, the voters that do not hear the leader have given it up too. */
#define TIMEOUT_ELECTIONS 2

#define TRIES_PER_ELECTION 4

/* If all disks are as slow as this one, a commit takes up to two writes: the current one,
 * and the entry's own. That extension shrinks by 1 ms in every DECAY ms. */
#define COMMIT_WRITES       2
#define DECAY               4
#define WRITE_MAX_ELECTIONS 8 /* a longer write counts as this long */

/* Beyond every round of readindex.c, so that a late answer confirms no read. */
#define PROBE_BIT ((uint64_t)1 << 63)

/* Beyond every log, and valid in a frame. */
#define LONGEST_LOG ((uint64_t)1 << 62)

static bool has_bug(const struct raftlog *log, enum liveness_bug bug)
{
    return INJECTED(log->guard.liveness_bugs, bug);
}

/* ---- waiting ---- */

void raftlog_set_refusing_leader(struct raftlog *log, uint64_t leader)
{
    log->commit_timeout.refusing_leader = leader;
}

/* An entry of an earlier term proves nothing: it waits for the leader's first one. */
static bool awaits_commit(const struct raftlog *log)
{
    uint64_t stored = store_stored_index(log->store);

    if (log->role != RAFTLOG_FOLLOWER || core_leader(log) == 0) {
        return false;
    }
    if (core_leader(log) == log->commit_timeout.refusing_leader) {
        return !has_bug(log, LIVENESS_BUG_FULL_LEADER_STAYS);
    }
    return stored > log->commit &&
           store_term_of(log->store, stored) == log->raft.current_term &&
           !has_bug(log, LIVENESS_BUG_HUNG_LEADER_STAYS);
}

static bool still_waits(const struct raftlog *log)
{
    const struct commit_wait *wait = &log->commit_timeout.wait;

    return wait->term == log->raft.current_term && log->commit < wait->index &&
           awaits_commit(log);
}

static void restart_wait(struct raftlog *log, uint64_t now_ms)
{
    log->commit_timeout.wait = (struct commit_wait){
        .term = awaits_commit(log) ? log->raft.current_term : 0,
        .index = u64_max(store_stored_index(log->store), log->commit + 1),
        .began_ms = now_ms,
        .due_ms = now_ms + TIMEOUT_ELECTIONS * (uint64_t)log->election_ms,
    };
}

/* A follower cannot tell a stuck leader from one that is as slow as itself. Without this,
 * voters with slow disks and a cut link each would depose one another in turn. */
static void note_slow_write(struct raftlog *log, uint64_t now_ms)
{
    struct commit_timeout *timeout = &log->commit_timeout;
    uint64_t write_ms = u64_min(store_writing_ms(log->store),
                                WRITE_MAX_ELECTIONS * (uint64_t)log->election_ms);

    if (!has_bug(log, LIVENESS_BUG_FIXED_TIMEOUT)) {
        timeout->slow_until_ms =
            u64_max(timeout->slow_until_ms, now_ms + write_ms * COMMIT_WRITES * DECAY);
    }
}

static bool has_expired(const struct raftlog *log, uint64_t now_ms)
{
    const struct commit_timeout *timeout = &log->commit_timeout;
    uint64_t extension_ms = (u64_max(timeout->slow_until_ms, now_ms) - now_ms) / DECAY;

    return now_ms >= timeout->wait.began_ms + extension_ms +
                         TIMEOUT_ELECTIONS * (uint64_t)log->election_ms;
}

uint64_t commit_timeout_expired_ms(const struct raftlog *log)
{
    const struct commit_wait *wait = &log->commit_timeout.wait;

    return wait->stage != COMMIT_WAITING && still_waits(log)
               ? env_mono_ms(log->env) - wait->began_ms
               : 0;
}

bool commit_timeout_is_agreed(const struct raftlog *log)
{
    return log->commit_timeout.wait.stage == COMMIT_AGREED && still_waits(log);
}

/* ---- the probe ---- */

void commit_timeout_probe_answered(struct raftlog *log, uint64_t round)
{
    struct commit_wait *wait = &log->commit_timeout.wait;

    if (wait->stage == COMMIT_WAITING && round == (PROBE_BIT | wait->began_ms)) {
        wait->stage = COMMIT_SUSPECTING;
        wait->due_ms = env_mono_ms(log->env) + failover_stagger_ms(log);
    }
}

static void probe_leader(struct raftlog *log)
{
    Kvd__Peer__TermProbe frame = KVD__PEER__TERM_PROBE__INIT;

    frame.term = log->raft.current_term;
    frame.round = PROBE_BIT | log->commit_timeout.wait.began_ms;
    outbox_put(&log->outbox, core_leader(log), LINK_TERM_PROBE, &frame.base);
    if (has_bug(log, LIVENESS_BUG_NO_PROBE)) {
        commit_timeout_probe_answered(log, frame.round);
    }
}

/* ---- the pre-vote ---- */

/* The request claims the longest log of this term, because entries may still be arriving
 * at the voters. The election itself compares the real logs. */
static void request_pre_votes(struct raftlog *log)
{
    Kvd__Peer__RequestVote frame = KVD__PEER__REQUEST_VOTE__INIT;

    log->commit_timeout.round++;
    log->commit_timeout.wait.stage = COMMIT_PRE_VOTING;
    frame.term = log->raft.current_term + 1;
    frame.candidate_id = log->id;
    frame.last_log_index = LONGEST_LOG;
    frame.last_log_term = log->raft.current_term;
    frame.pre_vote = true;
    for (size_t i = 0; i < log->n_peers; i++) {
        if (log->peers[i]->votes) {
            outbox_put(&log->outbox, log->peers[i]->id, LINK_REQUEST_VOTE, &frame.base);
        }
    }
}

/* A full voter does not count. A new leader that cannot commit would also end the
 * linearizable reads, which the current one still serves. */
static bool supports_election(const struct raftlog *log, const struct peer *peer)
{
    return peer->votes && peer->agreed_round == log->commit_timeout.round &&
           log->events->backlog(log->owner, peer->id) < LIMIT_PEER_BACKLOG / 2;
}

/* A voter that refuses because its term is higher has left this leader as well. */
void commit_timeout_vote_answered(struct raftlog *log, struct peer *peer,
                                  const struct raft_request_vote_result *result)
{
    struct commit_timeout *timeout = &log->commit_timeout;
    uint64_t term = timeout->wait.term + 1;
    bool agrees = result->vote_granted ? result->term == term : result->term > term;
    size_t n = 1;

    if (timeout->wait.stage != COMMIT_PRE_VOTING || !result->pre_vote || !agrees) {
        return;
    }
    peer->agreed_round = timeout->round;
    for (size_t i = 0; i < log->n_peers; i++) {
        n += supports_election(log, log->peers[i]);
    }
    if (n > log->configurations.n_voters / 2) {
        timeout->wait.stage = COMMIT_AGREED;
        log->dirty = true;
    }
}

static void campaign(struct raftlog *log)
{
    struct raft_message message = {
        .type = RAFT_TIMEOUT_NOW, .server_id = core_leader(log), .server_address = ""};

    RARE_PATH("a majority replaces a leader that commits nothing");
    log_warn("commit-timeout",
             "the leader has not committed in time; starting an election",
             LOG_HEX("leader", message.server_id),
             LOG_UINT("for_ms", commit_timeout_expired_ms(log)));
    message.timeout_now = (struct raft_timeout_now){
        .term = log->raft.current_term,
        .last_log_index = store_last_index(log->store),
        .last_log_term = raftlog_last_term(log),
    };
    log->commit_timeout.wait = (struct commit_wait){0};
    core_receive(log, &message);
}

/* ---- each turn ---- */

void commit_timeout_turn(struct raftlog *log)
{
    struct commit_wait *wait = &log->commit_timeout.wait;
    uint64_t now_ms = env_mono_ms(log->env);

    note_slow_write(log, now_ms);
    if (!still_waits(log)) {
        restart_wait(log, now_ms);
        return;
    }
    if (wait->stage == COMMIT_AGREED && core_ineligible(log)) {
        wait->stage = COMMIT_SUSPECTING;
    }
    if (wait->stage == COMMIT_AGREED) {
        if (log->raft.last_stored == store_last_index(log->store)) {
            campaign(log);
        }
    } else if (now_ms >= wait->due_ms) {
        wait->due_ms = now_ms + log->election_ms / TRIES_PER_ELECTION + 1;
        if (!has_expired(log, now_ms)) {
            return;
        }
        if (wait->stage == COMMIT_WAITING) {
            probe_leader(log);
        } else if (!core_ineligible(log)) {
            request_pre_votes(log);
        }
    }
}

uint64_t commit_timeout_deadline_ms(const struct raftlog *log)
{
    const struct commit_wait *wait = &log->commit_timeout.wait;

    return wait->term != 0 && wait->stage != COMMIT_AGREED ? wait->due_ms : UINT64_MAX;
}
