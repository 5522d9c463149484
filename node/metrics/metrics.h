/* Counters of the daemon; metrics_page.h shows them. Loop thread only. */
#ifndef KVD_NODE_METRICS_METRICS_H
#define KVD_NODE_METRICS_METRICS_H

#include <stddef.h>
#include <stdint.h>
#include <sys/resource.h>

#include "api/status.h"
#include "base/err.h"
#include "node/config/config.h"
#include "node/metrics/limits.h"
#include "node/metrics/stage.h"
#include "raftlog/raftlog.h"

enum metric {
    METRIC_CLIENT_CONNECTIONS, /* taken */
    METRIC_CLIENT_REFUSED,     /* over a limit, or broke the protocol */
    METRIC_CLIENT_BYTES_RECEIVED,
    METRIC_CLIENT_BYTES_SENT,
    METRIC_PEER_BYTES_RECEIVED,
    METRIC_PEER_BYTES_SENT,
    METRIC_PEER_REFUSED,
    METRIC_PROPOSALS, /* commands submitted to the log, here or forwarded */
    METRIC_PROPOSALS_FAILED,
    METRIC_PROPOSALS_APPLIED, /* commands applied, of all members */
    METRIC_FORWARDED,
    METRIC_READ_ROUNDS,
    METRIC_LEADER_CHANGES,
    METRIC_TURNS,
    METRIC_LONG_TURNS,   /* over METRIC_LONG_TURN_NS */
    METRIC_WATCH_EVENTS, /* sent to watchers */
    METRIC_COPIES,       /* of the state, begun, for others to fetch */
    METRIC_COPIES_FAILED,
    METRIC_REWRITES, /* of the database, completed */
    METRIC_REWRITES_FAILED,
    METRIC_STATES_SENT,   /* streams that ended whole */
    METRIC_STATES_BROKEN, /* streams that broke off */
    METRIC_STATE_BYTES_SENT,
    METRIC_STATE_BYTES_RECEIVED,
    METRIC_FETCHES,         /* streams begun, also those that go on with an earlier one */
    METRIC_FETCHES_RESUMED, /* of these, those that go on */
    METRIC_STATES_TAKEN,    /* fetched, and gone on with */
    METRIC_RESEEDS,         /* of these, since a majority had another one */
    METRIC_FETCHES_DONE,    /* states that were here whole and verified */
    METRIC_FETCHES_FAILED,  /* states that were thrown away */
    METRIC_HEALTH_SUCCESS,  /* of /health */
    METRIC_HEALTH_FAILURES,
    METRIC_DISK_STALLS,   /* the log's disk did not answer in time */
    METRIC_RATE_LIMITED,  /* requests refused for their number */
    METRIC_SLOW_REQUESTS, /* over --warning-unary-request-duration */
    METRIC_AUTH_REFUSED,  /* calls refused for who made them, wrong passwords included */
    METRIC_AUDIT_CALLS,   /* that the audit took note of */
    METRIC_AUDIT_LOST,    /* of these, those that are in none of its lines */
    METRIC_TLS_HANDSHAKES,
    METRIC_TLS_RESUMED, /* of these, those that went on with an earlier session */
    METRIC_TLS_FAILURES,
    METRIC_TLS_RELOADS, /* of certificates and keys */
    METRIC_TLS_RELOADS_FAILED,
    METRIC_SPANS_EXPORTED,
    METRIC_SPANS_DROPPED,
    METRIC_NMETRICS,
};

enum metric_time {
    METRIC_TIME_FSYNC,  /* of the log */
    METRIC_TIME_COMMIT, /* kv_commit */
    METRIC_TIME_TURN,
    METRIC_TIME_TURN_OWN, /* of it without what other programs and the host took */
    METRIC_NTIMES,
};

/* No turn should take longer: all calls wait meanwhile. */
#define METRIC_LONG_TURN_NS UINT64_C(10000000)

/* Durations by upper bound: 1 ms, 2 ms, 4 ms ... 8.192 s, then longer. */
#define METRIC_BUCKETS 15

static inline uint64_t metrics_bucket_ns(size_t bucket)
{
    return UINT64_C(1000000) << bucket;
}

struct metric_histogram {
    uint64_t buckets[METRIC_BUCKETS];
    uint64_t sum_ns;
    uint64_t max_ns;
};

/* When what a file of TLS holds runs out. */
struct metric_expiry {
    const char *option; /* that names the file */
    int64_t at_s;       /* seconds since 1970 */
};

/* The traffic with another member. */
struct metric_peer {
    uint64_t member;  /* 0: the slot is free */
    uint64_t used_at; /* private: metrics.peer_lookups at the last lookup */
    uint64_t sent_bytes;
    uint64_t received_bytes;
    uint64_t send_failures;
    struct metric_histogram round_trips; /* as TCP measures them */
};

/* Groups of reloaded files, apart from those of --token-issuers. */
enum metric_reload {
    METRIC_RELOAD_CLIENT_TLS,
    METRIC_RELOAD_PEER_TLS,
    METRIC_RELOAD_CONFIG,
    METRIC_RELOAD_MANAGED, /* the trust directory */
    METRIC_NRELOADS,
};

/* The event loop and the I/O threads, at the moment of a scrape. */
struct metric_threads {
    uint64_t loop_busy_ns;
    uint64_t io_busy_ns[CONFIG_IO_THREADS_MAX];
    size_t n_io;
    size_t n_active; /* of these: the loop does not do their work at present */
};

#define METRIC_EXPIRIES_MAX 8
#define METRIC_METHODS      128 /* at most: see rpc.def */

struct metrics {
    uint64_t counters[METRIC_NMETRICS];
    struct metric_histogram times[METRIC_NTIMES];
    uint64_t started[METRIC_METHODS];
    uint64_t handled[METRIC_METHODS][GRPC_NCODES];
    struct metric_histogram handling[METRIC_METHODS]; /* of calls with one request */
    struct metric_histogram stages[STAGE_NSTAGES];
    struct metric_peer peers[LIMIT_MEMBERS];
    uint64_t peer_lookups; /* private to metrics_peer */
    struct metric_expiry expiries[METRIC_EXPIRIES_MAX];
    size_t n_expiries;
    struct err reload_errors[METRIC_NRELOADS]; /* code 0: the last load succeeded */
    struct limits limits;
    void (*read_threads)(void *owner, struct metric_threads *out); /* may be NULL */
    void *threads_owner;
    uint64_t fsyncs_seen;     /* private to metrics_watch_log */
    uint64_t fsync_ns_seen;   /* likewise */
    struct rusage turn_began; /* likewise to metrics_turn, as these: */
    uint64_t delay_began_ns;  /* how long the thread had waited for a processor then, */
    uint64_t delay_seen_ms;   /* or earlier in this millisecond */
    unsigned delays_left;     /* turns for which that is looked up: after a long one */
};

static inline void metrics_add(struct metrics *m, enum metric which, uint64_t n)
{
    m->counters[which] += n;
}

/* n durations that took ns together; they count as equal. */
void metrics_time(struct metrics *m, enum metric_time which, uint64_t n, uint64_t ns);

/* Around a turn of the loop, on its thread; it took so long. */
void metrics_turn_begins(struct metrics *m, uint64_t now_ms);
void metrics_turn(struct metrics *m, uint64_t ns);

/* Called once a turn: fsyncs that ended since the last call go to METRIC_TIME_FSYNC. */
void metrics_watch_log(struct metrics *m, const struct raftlog_status *status);

/* A call of this method, an enum rpc_id, began. Exactly one metrics_handled follows:
 * dashboards show the difference as the number of open streams. */
static inline void metrics_started(struct metrics *m, unsigned method)
{
    m->started[method]++;
}

/* A call of this method, an enum rpc_id, ended with this gRPC code. */
void metrics_handled(struct metrics *m, unsigned method, int grpc_code);

/* It took so long since its only request was here. */
void metrics_handling(struct metrics *m, unsigned method, uint64_t ns);

void metrics_stage(struct metrics *m, enum stage stage, uint64_t ns);

/* The counters of a member. A new member replaces the least recently used one, which has
 * left the cluster: metrics_round_trip is called for the others every second. */
struct metric_peer *metrics_peer(struct metrics *m, uint64_t member);

/* 0 ns: not known. */
void metrics_round_trip(struct metrics *m, uint64_t member, uint64_t ns);

#endif
