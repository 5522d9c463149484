#include "node/rpc/call_stages.h"

#include <sys/sdt.h>

#include "base/minmax.h"
#include "node/node_parts.h"
#include "node/rpc/call_trace.h"
#include "node/rpc/calls.h"

#define NS_PER_MS 1000000

/* A time before the start of the current stage counts as that start. */
static void move(struct call_stages *stages, enum stage to, uint64_t at_ns)
{
    struct stage_times *times = &stages->times;

    at_ns = u64_max(at_ns, stages->since_ns);
    if (stages->current != STAGE_NSTAGES) {
        times->spent_ns[stages->current] += at_ns - stages->since_ns;
    }
    if (to != STAGE_NSTAGES && (times->entered & 1U << to) == 0) {
        times->entered |= 1U << to;
        times->began_ns[to] = at_ns;
    }
    stages->current = to;
    stages->since_ns = at_ns;
}

static bool may_move(const struct call *call)
{
    return call->stages.since_ns != 0 && call->times.parked_ms == 0;
}

void call_stages_begin(struct call *call, uint64_t now_ns)
{
    const struct rpc_method *method = rpc_get(call->method);

    if (method->kind == RPC_UNARY || call->method == RPC_KV_RangeStream) {
        call->stages.since_ns = now_ns;
        move(&call->stages, STAGE_ADMISSION, now_ns);
        STAP_PROBE2(kvd, request_start, call, method->name);
    }
}

void call_stages_enter(struct call *call, enum stage stage)
{
    if (may_move(call) && call->stages.current != stage) {
        move(&call->stages, stage, env_mono_ns(call->node->env));
    }
}

/* Stops in the stage that the entry has not completed. Other members sync in parallel,
 * so only what their disks take beyond this member's counts against them. */
static void follow_entry(struct call *call, const struct raftlog_times *entry)
{
    struct call_stages *stages = &call->stages;
    uint64_t synced_ns = entry->appended_ns + entry->peer_sync_ns;

    move(stages, STAGE_LOG_SYNC, entry->appended_ns);
    if (entry->stored_ns == 0) {
        return;
    }
    stages->times.peer = entry->peer != call->node->members.self ? entry->peer : 0;
    synced_ns =
        u64_min(synced_ns, entry->committed_ns != 0 ? entry->committed_ns
                                                    : env_mono_ns(call->node->env));
    if (synced_ns > entry->stored_ns) {
        move(stages, STAGE_PEER_SYNC, entry->stored_ns);
    }
    move(stages, STAGE_QUORUM, u64_max(synced_ns, entry->stored_ns));
    if (entry->committed_ns != 0) {
        move(stages, STAGE_APPLY, entry->committed_ns);
    }
}

/* A follower learns which entry has a command only by applying it, and the times of an
 * entry are kept only briefly. What this member's disk took meanwhile is known anyway. */
static void follow_unknown_entry(struct call *call)
{
    const struct node *node = call->node;
    uint64_t from_ns = call->op.sent_ns;
    uint64_t to_ms =
        call->op.applying_ms != 0 ? call->op.applying_ms : env_mono_ms(node->env);
    uint64_t disk_ms =
        slow_writes_between(&node->calls.slow_writes, from_ns / NS_PER_MS, to_ms) +
        node->status.writing_ms;

    move(&call->stages, STAGE_LOG_SYNC, from_ns);
    move(&call->stages, call->op.leader != 0 ? STAGE_FORWARD : STAGE_QUORUM,
         u64_min(from_ns + disk_ms * NS_PER_MS, to_ms * NS_PER_MS));
    if (call->op.applying_ms != 0) {
        move(&call->stages, STAGE_APPLY, to_ms * NS_PER_MS);
    }
}

void call_stages_end_command(struct call *call)
{
    const struct proposal *op = &call->op;
    const struct raftlog_times *entry = raftlog_find_times(call->node->log, op->index);

    if (!may_move(call) || op->sent_ns == 0) {
        return;
    }
    call->stages.times.leader = op->leader;
    if (entry == NULL) {
        follow_unknown_entry(call);
        return;
    }
    if (op->leader != 0) {
        move(&call->stages, STAGE_FORWARD, op->sent_ns);
    }
    follow_entry(call, entry);
}

void call_stages_end(struct call *call, int grpc_code, uint64_t now_ns)
{
    if (call->stages.since_ns == 0) {
        return;
    }
    if (call->proposing) {
        call_stages_end_command(call);
    }
    call->stages.grpc_code = grpc_code;
    move(&call->stages, STAGE_SEND, now_ns);
}

void call_stages_close(struct call *call, uint64_t now_ns)
{
    const struct stage_times *times = &call->stages.times;
    char trace_id[CALL_TRACE_ID_TEXT];
    const char *method;

    if (call->stages.since_ns == 0) {
        return;
    }
    move(&call->stages, STAGE_NSTAGES, now_ns);
    method = rpc_get(call->method)->name;
    for (unsigned left = times->entered; left != 0; left &= left - 1) {
        enum stage stage = (enum stage)__builtin_ctz(left);

        metrics_stage(&call->node->metrics, stage, times->spent_ns[stage]);
        STAP_PROBE5(kvd, request_stage, call, method, stage_name(stage),
                    times->spent_ns[stage], stage_peer(times, stage));
    }
    STAP_PROBE4(kvd, request_done, call, method, call->stages.grpc_code,
                now_ns - times->began_ns[STAGE_ADMISSION]);
    trace_id[0] = '\0';
    if (call->node->calls.traces != NULL) {
        call_trace(call, now_ns, trace_id);
    }
    slow_call_note(call, now_ns / NS_PER_MS, trace_id);
}
