#include "node/metrics/metrics.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/check.h"
#include "base/minmax.h"

/* Sampling the CPU wait costs too much for every short iteration, so it is only done for
 * this many iterations after a long one. */
#define DELAYS 1000

static void add_times(struct metric_histogram *histogram, uint64_t n, uint64_t ns)
{
    size_t bucket = 0;

    if (n == 0) {
        return;
    }
    while (bucket + 1 < METRIC_BUCKETS && ns / n > metrics_bucket_ns(bucket)) {
        bucket++;
    }
    histogram->buckets[bucket] += n;
    histogram->sum_ns += ns;
    histogram->max_ns = ns / n > histogram->max_ns ? ns / n : histogram->max_ns;
}

void metrics_time(struct metrics *m, enum metric_time which, uint64_t n, uint64_t ns)
{
    add_times(&m->times[which], n, ns);
}

/* Returns the total time that this thread has waited for a CPU, or 0 if unavailable. */
static uint64_t delay_ns(void)
{
    static _Thread_local int file = -1;
    char text[64];
    char *rest = text;
    ssize_t len;

    if (file < 0) {
        file = open("/proc/thread-self/schedstat", O_RDONLY | O_CLOEXEC);
    }
    len = pread(file, text, sizeof(text) - 1, 0);
    text[len > 0 ? len : 0] = '\0';
    strtoull(text, &rest, 10); /* skip the running time */
    return strtoull(rest, NULL, 10);
}

void metrics_turn_begins(struct metrics *m, uint64_t now_ms)
{
    getrusage(RUSAGE_THREAD, &m->turn_began);
    if (m->delays_left > 0 && now_ms != m->delay_seen_ms) {
        m->delay_began_ns = delay_ns();
        m->delay_seen_ms = now_ms;
    }
}

static uint64_t cpu_ns(const struct rusage *usage)
{
    return UINT64_C(1000000000) *
               (uint64_t)(usage->ru_utime.tv_sec + usage->ru_stime.tv_sec) +
           UINT64_C(1000) * (uint64_t)(usage->ru_utime.tv_usec + usage->ru_stime.tv_usec);
}

/* An iteration that never blocked, on the disk or a lock, was always runnable: any time
 * off the CPU went to other processes. For one that did block, the CPU wait is known only
 * if it follows another long iteration. */
static uint64_t own_ns(struct metrics *m, uint64_t ns)
{
    bool has_sample = m->delays_left > 0;
    struct rusage now;

    m->delays_left -= has_sample;
    if (ns < metrics_bucket_ns(0)) {
        return ns;
    }
    m->delays_left = DELAYS;
    getrusage(RUSAGE_THREAD, &now);
    if (now.ru_nvcsw == m->turn_began.ru_nvcsw) {
        return u64_min(ns, cpu_ns(&now) - cpu_ns(&m->turn_began));
    }
    return has_sample ? ns - u64_min(ns, delay_ns() - m->delay_began_ns) : ns;
}

void metrics_turn(struct metrics *m, uint64_t ns)
{
    metrics_add(m, METRIC_TURNS, 1);
    metrics_add(m, METRIC_LONG_TURNS, ns > METRIC_LONG_TURN_NS);
    metrics_time(m, METRIC_TIME_TURN, 1, ns);
    metrics_time(m, METRIC_TIME_TURN_OWN, 1, own_ns(m, ns));
}

void metrics_watch_log(struct metrics *m, const struct raftlog_status *status)
{
    metrics_time(m, METRIC_TIME_FSYNC, status->fsyncs - m->fsyncs_seen,
                 status->fsync_ns - m->fsync_ns_seen);
    m->fsyncs_seen = status->fsyncs;
    m->fsync_ns_seen = status->fsync_ns;
}

void metrics_handled(struct metrics *m, unsigned method, int grpc_code)
{
    CHECK(method < METRIC_METHODS);
    CHECK(grpc_code >= 0 && grpc_code < GRPC_NCODES);
    m->handled[method][grpc_code]++;
}

void metrics_handling(struct metrics *m, unsigned method, uint64_t ns)
{
    CHECK(method < METRIC_METHODS);
    add_times(&m->handling[method], 1, ns);
}

void metrics_stage(struct metrics *m, enum stage stage, uint64_t ns)
{
    add_times(&m->stages[stage], 1, ns);
}

struct metric_peer *metrics_peer(struct metrics *m, uint64_t member)
{
    struct metric_peer *peer = &m->peers[0];

    for (size_t i = 1; i < LIMIT_MEMBERS && peer->member != member; i++) {
        if (m->peers[i].member == member || m->peers[i].used_at < peer->used_at) {
            peer = &m->peers[i];
        }
    }
    if (peer->member != member) {
        *peer = (struct metric_peer){.member = member};
    }
    peer->used_at = ++m->peer_lookups;
    return peer;
}

void metrics_round_trip(struct metrics *m, uint64_t member, uint64_t ns)
{
    add_times(&metrics_peer(m, member)->round_trips, ns > 0, ns);
}
