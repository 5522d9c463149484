/* The newest bucket grows until it holds its share of the total. When all buckets are in
 * use, the smallest adjacent pair is merged. Nothing here can fail. */
#include "kv/quota/quota_history.h"

#include <string.h>

static void remove_buckets(struct quota_history *history, size_t at, size_t n)
{
    size_t after = history->n - at - n;

    memmove(&history->revisions[at], &history->revisions[at + n],
            after * sizeof(history->revisions[0]));
    memmove(&history->bytes[at], &history->bytes[at + n],
            after * sizeof(history->bytes[0]));
    history->n -= n;
}

static void merge_smallest(struct quota_history *history)
{
    uint64_t *bytes = history->bytes;
    size_t best = 0;

    for (size_t i = 1; i + 1 < history->n; i++) {
        if (bytes[i] + bytes[i + 1] < bytes[best] + bytes[best + 1]) {
            best = i;
        }
    }
    bytes[best + 1] += bytes[best];
    remove_buckets(history, best, 1);
}

void quota_history_add(struct quota_history *history, int64_t revision, uint64_t bytes)
{
    size_t n = history->n;

    if (n == 0 || (history->revisions[n - 1] != revision &&
                   history->bytes[n - 1] >= history->total / QUOTA_BUCKETS)) {
        if (n == QUOTA_BUCKETS) {
            merge_smallest(history);
        }
        history->bytes[history->n++] = 0;
    }
    history->revisions[history->n - 1] = revision;
    history->bytes[history->n - 1] += bytes;
    history->total += bytes;
}

uint64_t quota_history_compact(struct quota_history *history, int64_t revision)
{
    uint64_t released = 0;
    size_t n = 0;

    while (n < history->n && history->revisions[n] <= revision) {
        released += history->bytes[n++];
    }
    if (n == history->n) {
        history->n = 0;
    } else {
        remove_buckets(history, 0, n);
    }
    history->total -= released;
    return released;
}
