/* Logs slow requests with a breakdown of their time on this member.
 *
 * Each call records a few timestamps, which are analyzed only if it took longer than
 * --warning-unary-request-duration. Streams, lock waits and election waits are slow by
 * nature and never logged. */
#ifndef KVD_NODE_RPC_SLOW_CALL_H
#define KVD_NODE_RPC_SLOW_CALL_H

#include <stdint.h>

#include "base/log_limit.h"
#include "diagnosis.pb-c.h"
#include "node/metrics/stage.h"
#include "node/rpc/audit_call.h"
#include "raftlog/raftlog.h"

struct call;
struct node;

/* env_mono_ms at each stage; 0 if the stage was not reached. */
struct call_times {
    uint64_t came_ms;    /* request fully received */
    uint64_t started_ms; /* processing started */
    uint64_t ready_ms;   /* committed, or ReadIndex confirmed */
    uint64_t ended_ms;   /* response ready */
    uint64_t parked_ms;  /* began to wait by design: see slow_call_park */
};

#define SLOW_WRITES 16

struct slow_write {
    uint64_t ended_ms;
    uint64_t ms;
};

/* This member's most recent slow Raft log writes. */
struct slow_writes {
    uint64_t n_seen;
    uint64_t ns_seen;
    struct slow_write items[SLOW_WRITES];
    size_t next;
    struct log_limit quiet; /* limits slow-request messages */
};

/* The client writes of one minute. */
struct write_minute {
    uint64_t minute;
    uint64_t n;
    uint64_t n_slow;
    uint64_t slow_seconds; /* one bit for each second in which a slow write ended */
    uint64_t spent_ns[STAGE_NSTAGES]; /* by slow writes */
    uint64_t peers[STAGE_NSTAGES];    /* of the last one that each stage dominated */
};

/* Call once per loop iteration. */
void slow_writes_watch(struct slow_writes *writes, const struct raftlog_status *status,
                       uint64_t now_ms);

/* Zeroed when there was none. */
const struct slow_write *slow_writes_last(const struct slow_writes *writes);

/* How long the disk was busy with those writes in an interval. */
uint64_t slow_writes_between(const struct slow_writes *writes, uint64_t from_ms,
                             uint64_t to_ms);

/* The keys of the request, as in the field about. */
void slow_call_describe(const struct call *call, char out[AUDIT_ABOUT_MAX]);

/* From now on the call waits by design, as for a lock. The rest of its time counts
 * neither for the latency histogram nor for the slow request log. */
void slow_call_park(struct call *call);

/* Returns the call's latency if it ends now. */
uint64_t slow_call_latency_ms(const struct call_times *times, uint64_t now_ms);

/* Called when the response has been sent or the client has disconnected. */
void slow_call_note(struct call *call, uint64_t now_ms, const char *trace_id);

/* Summarizes the writes of this minute and the previous one. */
void slow_call_report(const struct node *node, Kvd__V1__WriteLatency *out);

#endif
