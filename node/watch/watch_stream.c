#include "node/watch/watch_stream.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "node/node_parts.h"
#include "node/watch/watch_census.h"
#include "wire/wire.h"

struct watch_stream *watch_stream_new(struct node *node, struct call *call)
{
    struct watch_stream *stream = mem_zero(sizeof(*stream));

    stream->node = node;
    stream->call = call;
    list_init(&stream->link);
    list_init(&stream->turn);
    list_init(&stream->denied);
    list_init(&stream->asking);
    list_init(&stream->all);
    list_init(&stream->ready);
    list_init(&stream->notified);
    return stream;
}

void watch_stream_free(struct watch_stream *stream)
{
    CHECK(stream->n == 0);
    map_close(&stream->by_id);
    free(stream);
}

/* ---- by id ---- */

static uint64_t hash_of(const struct watch_stream *stream, int64_t id)
{
    return map_hash_number(&stream->by_id, (uint64_t)id);
}

struct watcher *watch_stream_find(const struct watch_stream *stream, int64_t id)
{
    for (struct map_link *at = map_first(&stream->by_id, hash_of(stream, id)); at != NULL;
         at = map_next(at)) {
        struct watcher *watcher = container_of(at, struct watcher, by_id);

        if (watcher->id == id) {
            return watcher;
        }
    }
    return NULL;
}

int64_t watch_stream_free_id(struct watch_stream *stream)
{
    while (watch_stream_find(stream, stream->next_id) != NULL) {
        stream->next_id++;
    }
    return stream->next_id++;
}

/* ---- watchers ---- */

/* Both changes are modulo 2^64, so that they can also subtract. */
static void charge(struct watch_stream *stream, size_t n, size_t key_bytes)
{
    struct account *account = call_account(stream->call);

    stream->key_bytes += key_bytes;
    stream->call->flow->n_watchers += n;
    account->n_watchers += n;
    account->watched_bytes += key_bytes;
}

void watch_stream_uncharge(struct watch_stream *stream)
{
    charge(stream, -stream->n, -stream->key_bytes);
}

void watch_stream_add(struct watch_stream *stream, struct watcher *watcher, int64_t id)
{
    watcher->id = id;
    map_add(&stream->by_id, &watcher->by_id, hash_of(stream, id));
    list_add_tail(&stream->all, &watcher->link);
    stream->n++;
    stream->node->watching.n_watchers++;
    charge(stream, 1, watcher->key_bytes);
    if (watcher->watch.future && watcher->watch.next > stream->furthest) {
        stream->furthest = watcher->watch.next;
    }
}

static void free_watcher(struct watch_stream *stream, struct watcher *watcher)
{
    watch_remove(stream->node->kv, &watcher->watch);
    list_del(&watcher->link);
    list_del(&watcher->ready);
    list_del(&watcher->notified);
    free(watcher);
    stream->n--;
    stream->node->watching.n_watchers--;
}

void watch_stream_remove(struct watch_stream *stream, struct watcher *watcher)
{
    if (stream->call != NULL) {
        charge(stream, -(size_t)1, -(size_t)watcher->key_bytes);
    }
    watch_census_skip_watcher(watcher);
    stream->furthest_gone |= watcher->watch.next == stream->furthest;
    if (stream->ready.next == &watcher->ready) {
        stream->wanted = 0; /* only the first watcher waits for memory */
    }
    stream->n_ready -= !list_empty(&watcher->ready);
    map_remove(&stream->by_id, &watcher->by_id);
    free_watcher(stream, watcher);
}

/* jetcd half-closes every stream that it abandons. On a closed watch it ignores an error,
 * but would report OK as a second completion. It retries an unauthorized watch: an error
 * would stop or duplicate the retry, and OK reports a false completion. Such a stream
 * therefore ends only if streams are scarce. A JSON response stays open, because a script
 * that repeats a denied watch would otherwise spin. */
void watch_stream_end_if_unused(struct watch_stream *stream)
{
    struct call *call = stream->call;

    if (call == NULL || !stream->half_closed || stream->n > 0 ||
        wire_is_local(call->stream)) {
        return;
    }
    if (!stream->unauthorized) {
        call_fail_text(call, GRPC_CANCELLED,
                       "kvd: the watch stream is half-closed and has no watchers");
    } else if (call->flow->n_streams > stream->node->config->max_streams / 2) {
        call_finish(call);
    }
}

size_t watch_stream_release(struct watch_stream *stream, size_t max)
{
    size_t n = 0;

    for (; n < max && !list_empty(&stream->all); n++) {
        free_watcher(stream, container_of(stream->all.next, struct watcher, link));
    }
    return n;
}

/* ---- progress ---- */

static void measure_furthest(struct watch_stream *stream)
{
    stream->furthest_gone = false;
    stream->furthest = 0;
    LIST_FOREACH (pos, &stream->all) {
        const struct watch *watch = &container_of(pos, struct watcher, link)->watch;

        if (watch->future && watch->next > stream->furthest) {
            stream->furthest = watch->next;
        }
    }
}

bool watch_stream_is_synced(struct watch_stream *stream)
{
    int64_t revision = kv_revision(stream->node->kv);

    if (stream->n_ready > 0) {
        return false;
    }
    if (stream->furthest > revision && stream->furthest_gone) {
        measure_furthest(stream);
    }
    return stream->furthest <= revision;
}
