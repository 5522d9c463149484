#include "raftlog/propose.h"

#include "base/check.h"
#include "base/injected.h"
#include "base/limits.h"
#include "base/minmax.h"
#include "base/rare_path.h"
#include "raftlog/core.h"
#include "raftlog/lease_bugs.h"

/* What an entry costs beside its payload, so that empty ones are bounded too. */
#define ENTRY_OVERHEAD 64

void propose_lead(struct raftlog *log)
{
    struct propose *propose = &log->propose;
    struct raftlog_entry last = {.index = store_last_index(log->store),
                                 .cluster_ms = log->taken_cluster_ms};

    if (last.index > store_get_anchor(log->store)->index) {
        store_get(log->store, last.index, &last);
    } /* else the log is empty behind an installed state, which was taken */
    /* Only times from the same leader are comparable. */
    if (propose->heard_term == store_term_of(log->store, last.index)) {
        last.cluster_ms = u64_max(last.cluster_ms, propose->heard_ms);
    }
    if (INJECTED(log->lease_bugs, LEASE_BUG_ELECTION_IS_MADE_UP) && last.wall_ms != 0) {
        last.cluster_ms += (uint64_t)i64_max(env_wall_ms(log->env) - last.wall_ms, 0);
    }
    *propose = (struct propose){
        .cluster_ms = last.cluster_ms,
        .looked_ms = env_mono_ms(log->env),
        .base_index = last.index,
    };
}

void propose_heard(struct raftlog *log, uint64_t cluster_ms)
{
    log->propose.heard_term = log->raft.current_term;
    log->propose.heard_ms = cluster_ms;
}

uint64_t raftlog_leader_cluster_ms(const struct raftlog *log)
{
    bool is_current = log->propose.heard_term == log->raft.current_term;

    return u64_max(raftlog_cluster_ms(log), is_current ? log->propose.heard_ms : 0);
}

static bool rejects_proposals(const struct raftlog *log)
{
    return log->rest & RAFTLOG_REST_ENTRIES || log->transfer.closed;
}

bool propose_clock_paused(const struct raftlog *log)
{
    return log->clock_paused || rejects_proposals(log);
}

static bool is_idle(const struct raftlog *log)
{
    return log->applied >= store_last_index(log->store);
}

uint64_t propose_cluster_ms(const struct raftlog *log)
{
    const struct propose *propose = &log->propose;
    uint64_t mono_ms = env_mono_ms(log->env);
    uint64_t slack_ms = log->election_ms / 2;
    uint64_t now_ms;

    CHECK(mono_ms >= propose->looked_ms);
    now_ms = propose->cluster_ms + u64_min(mono_ms - propose->looked_ms, slack_ms);
    if (INJECTED(log->plants, RAFTLOG_PLANT_RENEWALS_REJECTED)) {
        return now_ms;
    }
    if (propose_clock_paused(log)) {
        return propose->cluster_ms;
    }
    if (!is_idle(log)) {
        uint64_t limit_ms = u64_max(propose->idle_ms, log->taken_cluster_ms) + slack_ms;

        RARE_PATH_IF(now_ms > limit_ms,
                     "cluster time waits for the leader's state machine");
        now_ms = u64_max(propose->cluster_ms, u64_min(now_ms, limit_ms));
    }
    return now_ms;
}

void propose_turn(struct raftlog *log)
{
    log->propose.cluster_ms = propose_cluster_ms(log);
    log->propose.looked_ms = env_mono_ms(log->env);
    if (INJECTED(log->lease_bugs, LEASE_BUG_PAUSE_IS_MADE_UP) && is_idle(log) &&
        log->propose.cluster_ms >= log->propose.idle_ms + log->election_ms / 2) {
        log->propose.cluster_ms += log->election_ms / 10;
    }
    if (is_idle(log)) {
        log->propose.idle_ms = log->propose.cluster_ms;
    }
}

uint64_t propose_deadline_ms(const struct raftlog *log)
{
    return log->role == RAFTLOG_LEADER ? log->propose.looked_ms + log->election_ms / 4 + 1
                                       : UINT64_MAX;
}

void raftlog_pause_clock(struct raftlog *log, bool paused)
{
    if (paused != log->clock_paused && log->role == RAFTLOG_LEADER) {
        propose_turn(log);
    }
    log->clock_paused = paused;
}

void propose_stamp(struct raftlog *log, struct raftlog_entry *entry)
{
    propose_turn(log);
    entry->cluster_ms = log->propose.cluster_ms;
    entry->wall_ms = env_wall_ms(log->env);
}

void propose_noop(struct raftlog *log)
{
    struct raftlog_entry entry = {.type = RAFTLOG_NOOP};
    bool taken;

    propose_stamp(log, &entry);
    taken = core_submit(log, &entry);
    CHECK(taken);
}

void propose_taken(struct raftlog *log, const struct raftlog_entry *entry)
{
    struct propose *propose = &log->propose;

    if (log->role == RAFTLOG_LEADER && entry->index > propose->base_index &&
        entry->type == RAFTLOG_COMMAND) {
        CHECK(propose->waiting_bytes >= entry->payload.len + ENTRY_OVERHEAD);
        propose->waiting_bytes -= entry->payload.len + ENTRY_OVERHEAD;
    }
}

static int propose_command(struct raftlog *log, struct slice payload, bool reserved,
                           uint64_t *index)
{
    struct raftlog_entry entry = {.type = RAFTLOG_COMMAND, .payload = payload};
    struct propose *propose = &log->propose;
    uint64_t room = log->max_waiting_bytes + (reserved ? LIMIT_RESERVED_BYTES : 0);

    if (log->role != RAFTLOG_LEADER || rejects_proposals(log)) {
        return ERR_NOT_LEADER;
    }
    if (payload.len > LIMIT_ENTRY_BYTES) {
        return ERR_TOO_BIG;
    }
    if (propose->waiting_bytes + payload.len + ENTRY_OVERHEAD > room ||
        (!reserved && log->commit > log->applied + log->max_apply_lag)) {
        return ERR_FULL;
    }
    propose_stamp(log, &entry);
    if (!core_submit(log, &entry)) {
        return ERR_NOT_LEADER;
    }
    propose->waiting_bytes += payload.len + ENTRY_OVERHEAD;
    *index = entry.index;
    log->dirty = true;
    return 0;
}

int raftlog_propose(struct raftlog *log, struct slice payload, uint64_t *index)
{
    return propose_command(log, payload, false, index);
}

int raftlog_propose_reserved(struct raftlog *log, struct slice payload, uint64_t *index)
{
    return propose_command(log, payload, true, index);
}

void raftlog_set_limits(struct raftlog *log, uint64_t apply_lag, uint64_t waiting_bytes)
{
    log->max_apply_lag = apply_lag;
    log->max_waiting_bytes = waiting_bytes;
}
