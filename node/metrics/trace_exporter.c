#include "node/metrics/trace_exporter.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#include "base/log_limit.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "base/thread.h"
#include "node/metrics/collector.h"
#include "node/metrics/trace_spans.h"

#define BACKOFF_FIRST_MS 500
#define BACKOFF_MAX_MS   5000
#define THROTTLE_MAX_MS  300000 /* a longer delay that the collector asks for is cut */
#define RETRY_TIMEOUTS   6 /* a batch is retried for so many times the export timeout */

struct trace_exporter {
    struct env *env;
    struct trace_settings settings;
    struct trace_queue queue;
    int stop_fd;
    pthread_t thread;
    struct log_limit failures;
    uint64_t backoff_ms; /* 0: the last export succeeded */
    uint64_t next_ms;    /* the earliest time of the next export */
    bool is_throttled;   /* the collector chose that time */
    bool is_stopping;
};

static uint64_t epoch_ns(struct env *env)
{
    struct timespec now;

    (void)clock_gettime(CLOCK_REALTIME, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec - env_mono_ns(env);
}

/* The jitter keeps the members of a cluster from retrying together. */
static void back_off(struct trace_exporter *exporter, uint64_t retry_ms)
{
    uint64_t now_ns = env_mono_ns(exporter->env);
    uint64_t delay_ms;

    exporter->backoff_ms =
        u64_min(u64_max(2 * exporter->backoff_ms, BACKOFF_FIRST_MS), BACKOFF_MAX_MS);
    delay_ms = u64_max(exporter->backoff_ms, u64_min(retry_ms, THROTTLE_MAX_MS));
    exporter->next_ms = now_ns / 1000000 + delay_ms + 1 + now_ns / 1000 % (delay_ms / 5);
    exporter->is_throttled = retry_ms > 0;
}

/* A shutdown ends the wait. False: the collector must not be called yet. */
static bool await_backoff(struct trace_exporter *exporter)
{
    struct pollfd stop = {exporter->stop_fd, POLLIN};
    uint64_t now_ms;

    while ((now_ms = env_mono_ms(exporter->env)) < exporter->next_ms) {
        if (poll(&stop, 1, (int)(exporter->next_ms - now_ms)) > 0) {
            exporter->is_stopping = true;
            return !exporter->is_throttled;
        }
    }
    return true;
}

static bool may_log(struct trace_exporter *exporter)
{
    return log_limit_allows(&exporter->failures, "trace exports",
                            env_mono_ms(exporter->env));
}

static int send_with_retries(struct trace_exporter *exporter, struct collector *collector,
                             struct slice request, uint64_t *n_rejected, struct err *err)
{
    uint64_t give_up_ms = env_mono_ms(exporter->env) +
                          RETRY_TIMEOUTS * (uint64_t)exporter->settings.timeout_ms;

    for (bool is_first = true;; is_first = false) {
        struct collector_outcome outcome;
        int rc = collector_export(collector, request, &outcome, err);

        if (rc == 0) {
            exporter->backoff_ms = 0;
            *n_rejected = outcome.n_rejected;
            return 0;
        }
        back_off(exporter, outcome.retry_ms);
        if (!outcome.is_retryable || exporter->is_stopping ||
            exporter->next_ms > give_up_ms) {
            return rc;
        }
        if (is_first && may_log(exporter)) {
            log_warn("trace-export-failed", "cannot export spans; retrying",
                     LOG_TEXT("collector", exporter->settings.authority),
                     LOG_UINT("spans", 0), LOG_TEXT("error", err->text));
        }
        if (!await_backoff(exporter)) {
            return rc;
        }
    }
}

static int export_batch(struct trace_exporter *exporter, struct collector *collector)
{
    struct trace_queue *queue = &exporter->queue;
    size_t n = u64_min(trace_queue_len(queue), exporter->settings.batch_size);
    struct arena arena = {.max = TRACE_SPANS_ARENA};
    size_t n_spans = 0;
    struct slice request =
        trace_spans_encode(queue, n, epoch_ns(exporter->env), &arena, &n_spans);
    struct err err = {0};
    uint64_t n_dropped = 0;
    int rc;

    trace_queue_pop(queue, n);
    rc = send_with_retries(exporter, collector, request, &n_dropped, &err);
    arena_close(&arena);
    n_dropped = rc == 0 ? u64_min(n_dropped, n_spans) : n_spans;
    if (n_dropped > 0 && may_log(exporter)) {
        log_warn("trace-export-failed", "cannot export spans; dropping them",
                 LOG_TEXT("collector", exporter->settings.authority),
                 LOG_UINT("spans", n_dropped), LOG_TEXT("error", err.text));
    }
    queue->dropped_spans += n_dropped;
    queue->exported_spans += n_spans - n_dropped;
    return rc;
}

static void *run(void *owner)
{
    struct trace_exporter *exporter = owner;
    const struct trace_settings *settings = &exporter->settings;
    struct collector *collector =
        collector_new(settings, exporter->env, exporter->stop_fd);
    struct pollfd fds[] = {{exporter->stop_fd, POLLIN},
                           {exporter->queue.wake_fd, POLLIN}};
    int rc = 0;

    (void)prctl(PR_SET_NAME, "kvd-trace");
    while (!exporter->is_stopping && await_backoff(exporter)) {
        bool is_full = trace_queue_len(&exporter->queue) >= settings->batch_size;
        eventfd_t n_wakes;

        (void)poll(fds, 2, is_full ? 0 : (int)settings->delay_ms);
        exporter->is_stopping = fds[0].revents != 0;
        (void)eventfd_read(exporter->queue.wake_fd, &n_wakes);
        rc =
            trace_queue_len(&exporter->queue) > 0 ? export_batch(exporter, collector) : 0;
    }
    while (rc == 0 && trace_queue_len(&exporter->queue) > 0) {
        rc = export_batch(exporter, collector);
    }
    collector_free(collector);
    return NULL;
}

static void exporter_free(struct trace_exporter *exporter)
{
    if (exporter->stop_fd >= 0) {
        close(exporter->stop_fd);
    }
    trace_queue_close(&exporter->queue);
    trace_settings_close(&exporter->settings);
    free(exporter);
}

static int start(struct trace_exporter *exporter, struct err *err)
{
    int rc = trace_queue_open(&exporter->queue, &exporter->settings,
                              env_random_u64(exporter->env), err);

    if (rc != 0) {
        return rc;
    }
    exporter->stop_fd = eventfd(0, EFD_CLOEXEC);
    rc = exporter->stop_fd < 0 ? errno : thread_start(&exporter->thread, run, exporter);
    return rc == 0 ? 0 : err_set(err, ERR_IO, "cannot start a thread: %s", strerror(rc));
}

struct trace_exporter *trace_exporter_start(const struct config *config, struct env *env)
{
    struct trace_exporter *exporter = mem_zero(sizeof(*exporter));
    struct err err;

    exporter->env = env;
    exporter->stop_fd = -1;
    if (trace_settings_open(&exporter->settings, config, &err) != 0 ||
        (exporter->settings.enabled && start(exporter, &err) != 0)) {
        log_error("tracing-disabled", "cannot export traces; continuing without them",
                  LOG_TEXT("error", err.text));
    } else if (exporter->settings.enabled) {
        log_info("tracing", "exporting traces",
                 LOG_TEXT("collector", exporter->settings.authority),
                 LOG_TEXT("transport", exporter->settings.tls ? "TLS" : "unencrypted"),
                 LOG_UINT("per_million", exporter->settings.rate));
        return exporter;
    }
    exporter_free(exporter);
    return NULL;
}

struct trace_queue *trace_exporter_queue(struct trace_exporter *exporter)
{
    return &exporter->queue;
}

void trace_exporter_count(const struct trace_exporter *exporter, struct metrics *metrics)
{
    metrics->counters[METRIC_SPANS_EXPORTED] = exporter->queue.exported_spans;
    metrics->counters[METRIC_SPANS_DROPPED] = exporter->queue.dropped_spans;
}

void trace_exporter_stop(struct trace_exporter *exporter)
{
    if (exporter != NULL) {
        (void)eventfd_write(exporter->stop_fd, 1);
        (void)pthread_join(exporter->thread, NULL);
        exporter_free(exporter);
    }
}
