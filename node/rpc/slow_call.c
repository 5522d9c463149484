#include "node/rpc/slow_call.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/log.h"
#include "base/minmax.h"
#include "node/http/conn.h"
#include "node/node_parts.h"
#include "node/rpc/audit_call.h"
#include "node/rpc/calls.h"

#define WRITE_MS    10 /* shorter Raft log writes are not recorded */
#define METHOD_TEXT 64
#define STAGES_TEXT (STAGE_NSTAGES * 32)
#define MINUTE_MS   60000

/* ---- the disk ---- */

void slow_writes_watch(struct slow_writes *writes, const struct raftlog_status *status,
                       uint64_t now_ms)
{
    uint64_t ms;

    if (status->fsyncs == writes->n_seen) {
        return;
    }
    ms = (status->fsync_ns - writes->ns_seen) / 1000000;
    writes->n_seen = status->fsyncs;
    writes->ns_seen = status->fsync_ns;
    if (ms >= WRITE_MS) {
        writes->items[writes->next].ended_ms = now_ms;
        writes->items[writes->next].ms = ms;
        writes->next = (writes->next + 1) % SLOW_WRITES;
    }
}

const struct slow_write *slow_writes_last(const struct slow_writes *writes)
{
    return &writes->items[(writes->next + SLOW_WRITES - 1) % SLOW_WRITES];
}

uint64_t slow_writes_between(const struct slow_writes *writes, uint64_t from_ms,
                             uint64_t to_ms)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < SLOW_WRITES; i++) {
        uint64_t end_ms = writes->items[i].ended_ms;
        uint64_t begin_ms = end_ms - u64_min(end_ms, writes->items[i].ms);
        uint64_t first = u64_max(begin_ms, from_ms);
        uint64_t last = u64_min(end_ms, to_ms);

        sum += last > first ? last - first : 0;
    }
    return u64_min(sum, to_ms - from_ms);
}

/* ---- the log message ---- */

/* A transaction is described by its first key. */
void slow_call_describe(const struct call *call, char out[AUDIT_ABOUT_MAX])
{
    const Etcdserverpb__TxnRequest *txn = (const Etcdserverpb__TxnRequest *)call->request;

    out[0] = '\0';
    if (call->request == NULL) {
        return;
    }
    if (call->method != RPC_KV_Txn) {
        audit_about(call->method, call->request, out);
    } else if (txn->n_success > 0 && txn->success[0]->request_put != NULL) {
        static const enum rpc_id methods[] = {
            [ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE] = RPC_KV_Range,
            [ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT] = RPC_KV_Put,
            [ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE] = RPC_KV_DeleteRange,
            [ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN] = RPC_KV_Txn,
        };
        enum rpc_id method = methods[txn->success[0]->request_case];

        if (method != RPC_KV_Txn) {
            audit_about(method, (const ProtobufCMessage *)txn->success[0]->request_put,
                        out);
        }
    }
}

/* The time between two stages; 0 if either was not reached. */
static uint64_t span(uint64_t from_ms, uint64_t to_ms)
{
    return from_ms != 0 && to_ms > from_ms ? to_ms - from_ms : 0;
}

static const char *member_name(const struct node *node, uint64_t id)
{
    const struct member *member = membership_find(&node->members, id);

    return member != NULL ? member->name : "";
}

/* "admission=0 log_sync=312 ...", in milliseconds. */
static void list_stages(const struct stage_times *times, char out[STAGES_TEXT])
{
    size_t len = 0;

    for (enum stage stage = STAGE_ADMISSION; stage < STAGE_NSTAGES; stage++) {
        if (times->entered & 1u << stage) {
            len += (size_t)snprintf(out + len, STAGES_TEXT - len, "%s%s=%" PRIu64,
                                    len > 0 ? " " : "", stage_name(stage),
                                    times->spent_ns[stage] / 1000000);
        }
    }
}

static void log_slow_call(struct call *call, uint64_t now_ms, const char *trace_id)
{
    enum stage stage = stage_longest(call->stages.times.spent_ns);
    uint64_t peer = stage_peer(&call->stages.times, stage);
    const struct call_times *times = &call->times;
    const struct slow_writes *writes = &call->node->calls.slow_writes;
    bool writes_log = call->op.command != NULL;
    uint64_t ended_ms = times->ended_ms != 0 ? times->ended_ms : now_ms;
    uint64_t began_ms = times->started_ms != 0 ? times->started_ms : ended_ms;
    uint64_t ready_ms = times->ready_ms != 0 ? times->ready_ms : ended_ms;
    uint64_t log_ms = span(began_ms, ready_ms);
    char method[METHOD_TEXT];
    char about[AUDIT_ABOUT_MAX];
    char stages[STAGES_TEXT];

    list_stages(&call->stages.times, stages);
    snprintf(method, sizeof(method), "%s/%s", rpc_service_name(call->method),
             rpc_get(call->method)->name);
    slow_call_describe(call, about);
    log_warn("slow-request", "slow request", LOG_TEXT("method", method),
             LOG_TEXT("about", about),
             LOG_UINT("bytes", call->request != NULL
                                   ? protobuf_c_message_get_packed_size(call->request)
                                   : 0),
             LOG_TEXT("user", call->user != NULL ? call->user : ""),
             LOG_TEXT("client", conn_address(call->conn)),
             LOG_TEXT("traceparent", call->traceparent),
             LOG_UINT("took_ms", now_ms - times->came_ms),
             LOG_UINT("waited_ms", span(times->came_ms, began_ms)),
             LOG_UINT("log_ms", log_ms),
             LOG_UINT("disk_ms",
                      log_ms > 0 ? slow_writes_between(writes, began_ms, ready_ms) : 0),
             LOG_UINT(writes_log ? "apply_ms" : "read_ms", span(ready_ms, ended_ms)),
             LOG_UINT("send_ms", span(ended_ms, now_ms)),
             LOG_TEXT("ended", times->ended_ms != 0 ? "answered" : "the client left"),
             LOG_TEXT("stage", stage_name(stage)),
             LOG_TEXT("peer", member_name(call->node, peer)),
             LOG_TEXT("stages_ms", stages), LOG_TEXT("trace_id", trace_id));
}

void slow_call_park(struct call *call)
{
    if (call->stages.current != STAGE_LOCK_WAIT) {
        call_stages_enter(call, STAGE_NSTAGES);
    }
    if (call->times.parked_ms == 0) {
        call->times.parked_ms = env_mono_ms(call->node->env);
    }
}

uint64_t slow_call_latency_ms(const struct call_times *times, uint64_t now_ms)
{
    return (times->parked_ms != 0 ? times->parked_ms : now_ms) - times->came_ms;
}

static void count_write(const struct call *call, bool is_slow, uint64_t now_ms)
{
    const struct stage_times *times = &call->stages.times;
    uint64_t minute = now_ms / MINUTE_MS;
    struct write_minute *sums = &call->node->calls.write_minutes[minute % 2];

    if (sums->minute != minute) {
        *sums = (struct write_minute){.minute = minute};
    }
    sums->n++;
    if (is_slow) {
        enum stage longest = stage_longest(times->spent_ns);

        sums->n_slow++;
        sums->slow_seconds |= UINT64_C(1) << now_ms % MINUTE_MS / 1000;
        sums->peers[longest] = stage_peer(times, longest);
        for (enum stage stage = STAGE_ADMISSION; stage < STAGE_NSTAGES; stage++) {
            sums->spent_ns[stage] += times->spent_ns[stage];
        }
    }
}

void slow_call_note(struct call *call, uint64_t now_ms, const char *trace_id)
{
    struct node *node = call->node;
    bool is_slow = now_ms - call->times.came_ms >= node->calls.slow_ms;

    if (call->is_stream || call->times.parked_ms != 0 || call->request == NULL) {
        return;
    }
    if (call->op.command != NULL) {
        count_write(call, is_slow, now_ms);
    }
    if (!is_slow) {
        return;
    }
    metrics_add(&node->metrics, METRIC_SLOW_REQUESTS, 1);
    if (log_limit_allows(&node->calls.slow_writes.quiet, "slow requests", now_ms)) {
        log_slow_call(call, now_ms, trace_id);
    }
}

void slow_call_report(const struct node *node, Kvd__V1__WriteLatency *out)
{
    uint64_t now = env_mono_ms(node->env) / MINUTE_MS;
    struct write_minute all = {0};
    uint64_t total_ns = 0;
    enum stage longest;

    for (uint64_t minute = now - (now > 0); minute <= now; minute++) {
        const struct write_minute *sums = &node->calls.write_minutes[minute % 2];

        if (sums->minute != minute) {
            continue;
        }
        out->writes += sums->n;
        out->slow_writes += sums->n_slow;
        out->slow_seconds += (uint32_t)__builtin_popcountll(sums->slow_seconds);
        for (enum stage stage = STAGE_ADMISSION; stage < STAGE_NSTAGES; stage++) {
            total_ns += sums->spent_ns[stage];
            all.spent_ns[stage] += sums->spent_ns[stage];
            all.peers[stage] =
                sums->peers[stage] != 0 ? sums->peers[stage] : all.peers[stage];
        }
    }
    if (out->slow_writes > 0) {
        longest = stage_longest(all.spent_ns);
        out->slow_mean_ms = total_ns / out->slow_writes / 1000000;
        out->stage = (char *)stage_name(longest);
        out->stage_mean_ms = all.spent_ns[longest] / out->slow_writes / 1000000;
        out->peer = (char *)member_name(node, all.peers[longest]);
    }
}
