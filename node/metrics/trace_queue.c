#include "node/metrics/trace_queue.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/mem.h"

/* Offsets in a traceparent. */
enum { AT_TRACE_ID = 3, AT_TRACE_RANDOM = 21, AT_PARENT_ID = 36, AT_FLAGS = 53 };

int trace_queue_open(struct trace_queue *queue, const struct trace_settings *settings,
                     uint64_t seed, struct err *err)
{
    int fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);

    if (fd < 0) {
        return err_set(err, ERR_IO, "eventfd: %s", strerror(errno));
    }
    *queue = (struct trace_queue){.wake_fd = fd, .settings = settings, .random = seed};
    queue->records = mem_alloc(settings->queue_size * sizeof(*queue->records));
    return 0;
}

/* SplitMix64: Steele, Lea and Flood, "Fast Splittable Pseudorandom Number Generators". */
static uint64_t draw(struct trace_queue *queue)
{
    uint64_t z = queue->random += UINT64_C(0x9e3779b97f4a7c15);

    z = (z ^ z >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    z = (z ^ z >> 27) * UINT64_C(0x94d049bb133111eb);
    return z ^ z >> 31;
}

static void read_hex(const char *text, uint8_t *out, size_t len)
{
    for (size_t i = 0; i < 2 * len; i++) {
        int digit = text[i] <= '9' ? text[i] - '0' : text[i] - 'a' + 10;

        out[i / 2] = (uint8_t)(i % 2 == 0 ? digit << 4 : out[i / 2] | digit);
    }
}

static bool is_sampled(struct trace_queue *queue, const char *traceparent)
{
    uint8_t flags = 0;

    if (traceparent[0] == '\0') {
        return draw(queue) % TRACE_RATE_ALL < queue->settings->rate;
    }
    if (!queue->settings->parent_based) {
        return strtoull(traceparent + AT_TRACE_RANDOM, NULL, 16) % TRACE_RATE_ALL <
               queue->settings->rate;
    }
    read_hex(traceparent + AT_FLAGS, &flags, 1);
    return (flags & 1) != 0;
}

/* A caller chooses its flags and its trace ID, and so decides under either sampler. */
static bool callers_ask_too_much(struct trace_queue *queue, uint64_t now_ns)
{
    uint64_t second = now_ns / 1000000000;

    queue->n_asked = second == queue->second ? queue->n_asked + 1 : 1;
    queue->second = second;
    return queue->n_asked > TRACE_CALLERS_PER_S && queue->settings->rate < TRACE_RATE_ALL;
}

struct trace_record *trace_queue_sample(struct trace_queue *queue,
                                        const char *traceparent,
                                        const struct stage_times *times, uint64_t now_ns)
{
    bool has_parent = traceparent[0] != '\0';
    struct trace_record *record;

    if (!is_sampled(queue, traceparent)) {
        return NULL;
    }
    if ((has_parent && callers_ask_too_much(queue, now_ns)) ||
        trace_queue_len(queue) == queue->settings->queue_size) {
        queue->dropped_spans += 1 + (uint64_t)__builtin_popcount(times->entered);
        return NULL;
    }
    record = &queue->records[queue->n_pushed % queue->settings->queue_size];
    record->has_parent = has_parent;
    if (has_parent) {
        read_hex(traceparent + AT_TRACE_ID, record->trace_id, sizeof(record->trace_id));
        read_hex(traceparent + AT_PARENT_ID, record->parent_id,
                 sizeof(record->parent_id));
    } else {
        const uint64_t halves[] = {draw(queue), draw(queue)};

        memcpy(record->trace_id, halves, sizeof(record->trace_id));
    }
    record->span_id = draw(queue) >> 1 | 1; /* neither it nor its successors are 0 */
    record->ended_ns = now_ns;
    record->times = *times;
    return record;
}

void trace_queue_push(struct trace_queue *queue)
{
    queue->n_pushed++;
    if (trace_queue_len(queue) == queue->settings->batch_size) {
        (void)eventfd_write(queue->wake_fd, 1);
    }
}

size_t trace_queue_len(const struct trace_queue *queue)
{
    return queue->n_pushed - queue->n_popped;
}

const struct trace_record *trace_queue_get(const struct trace_queue *queue, size_t i)
{
    return &queue->records[(queue->n_popped + i) % queue->settings->queue_size];
}

void trace_queue_pop(struct trace_queue *queue, size_t n)
{
    queue->n_popped += n;
}

void trace_queue_close(struct trace_queue *queue)
{
    if (queue->records != NULL) {
        close(queue->wake_fd);
        free(queue->records);
        queue->records = NULL;
    }
}
