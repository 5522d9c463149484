/* Watches: watch.h does the work; here its news becomes the public struct's, and
 * callbacks get a job on the thread for news. */
#include <stdatomic.h>
#include <stdlib.h>

#include "base/mem.h"
#include "cli/lib/kvd_parts.h"

struct kvd_watch {
    struct kvd_part part;
    struct watch *inner;
    kvd_watch_cb cb;
    void *owner;
    struct dispatch_job job;
    atomic_bool ready;        /* inner is set */
    struct watch_news *taken; /* by kvd_watch_next, valid until the next */
    struct kvd_news news;
};

/* ---- news ---- */

static void event_of(struct arena *arena, const Mvccpb__Event *event,
                     struct kvd_event *out)
{
    out->deleted = event->type == MVCCPB__EVENT__EVENT_TYPE__DELETE;
    out->kv = kvd_kv_of(event->kv);
    out->prev = event->prev_kv != NULL ? kvd_kvs_of(arena, &event->prev_kv, 1) : NULL;
}

void kvd_news_of(struct watch_news *news, struct kvd_news *out)
{
    static const enum kvd_news_kind kinds[] = {
        [WATCH_EVENTS] = KVD_NEWS_EVENTS,       [WATCH_PROGRESS] = KVD_NEWS_PROGRESS,
        [WATCH_LOST] = KVD_NEWS_DISCONNECTED,   [WATCH_RESUMED] = KVD_NEWS_RESUMED,
        [WATCH_COMPACTED] = KVD_NEWS_COMPACTED, [WATCH_ENDED] = KVD_NEWS_ENDED,
    };
    struct kvd_event *events;

    *out = (struct kvd_news){.kind = kinds[news->kind],
                             .revision = news->revision,
                             .compact_revision = news->compact_revision};
    if (news->err.code != 0) {
        kvd_fail_from(&out->error, &news->err, NULL);
    }
    if (news->response != NULL) {
        out->store_revision = news->response->header->revision;
        out->cluster_id = news->response->header->cluster_id;
        out->member_id = news->response->header->member_id;
        out->raft_term = news->response->header->raft_term;
    }
    if (news->kind == WATCH_EVENTS) {
        out->n_events = news->response->n_events;
        events = arena_alloc(&news->arena, out->n_events * sizeof(*events));
        for (size_t i = 0; i < out->n_events; i++) {
            event_of(&news->arena, news->response->events[i], &events[i]);
        }
        out->events = events;
    }
}

/* ---- callbacks ---- */

static void run_job(struct dispatch_job *job)
{
    struct kvd_watch *watch = container_of(job, struct kvd_watch, job);
    struct kvd_client *client = watch->part.client;
    struct watch_news *news;

    if (!kvd_callback_begin(client)) {
        return;
    }
    while (!atomic_load(&job->removed) && !kvd_callbacks_over(client) &&
           watch_take(watch->inner, 0, &news, NULL) == 0) {
        struct kvd_news told;

        kvd_news_of(news, &told);
        watch->cb(watch->owner, watch, &told);
        watch_news_free(news);
    }
    kvd_callback_end(client);
}

static void end_watch(struct kvd_watch *watch)
{
    struct kvd_client *client = watch->part.client;

    watch_close(watch->inner);
    watch_news_free(watch->taken);
    free(watch);
    kvd_part_closed(client);
}

static void free_job(struct dispatch_job *job)
{
    end_watch(container_of(job, struct kvd_watch, job));
}

static void on_news(void *owner)
{
    struct kvd_watch *watch = owner;

    if (watch->cb != NULL && atomic_load(&watch->ready)) {
        dispatch_submit(watch->part.client->news, &watch->job);
    }
}

/* ---- open, use, close ---- */

static size_t filters_of(const struct kvd_watch_options *options,
                         Etcdserverpb__WatchCreateRequest__FilterType filters[2])
{
    size_t n = 0;

    if (options->no_puts) {
        filters[n++] = ETCDSERVERPB__WATCH_CREATE_REQUEST__FILTER_TYPE__NOPUT;
    }
    if (options->no_deletes) {
        filters[n++] = ETCDSERVERPB__WATCH_CREATE_REQUEST__FILTER_TYPE__NODELETE;
    }
    return n;
}

static void on_cancel(struct kvd_part *part)
{
    watch_cancel(container_of(part, struct kvd_watch, part)->inner);
}

static void on_stop(struct kvd_part *part)
{
    watch_stop(container_of(part, struct kvd_watch, part)->inner);
}

static int open_watch(struct kvd_client *client, struct kvd_keys keys,
                      const struct kvd_watch_options *options, struct kvd_watch **out,
                      struct kvd_error *err)
{
    static const struct kvd_part_events events = {on_cancel, on_stop};
    Etcdserverpb__WatchCreateRequest request = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
    Etcdserverpb__WatchCreateRequest__FilterType filters[2];
    struct arena arena = {.max = SIZE_MAX};
    struct kvd_watch *watch;
    struct err why = {0};

    if (options->cb != NULL && kvd_start_callbacks(client->news, err) != 0) {
        return KVD_SYSTEM;
    }
    request.start_revision = options->start_revision;
    request.prev_kv = options->prev_kv;
    request.progress_notify = options->progress;
    request.filters = filters;
    request.n_filters = filters_of(options, filters);
    if (!kvd_range_of(keys, &arena, &request.key, &request.range_end)) {
        return kvd_fail(err, KVD_TOO_BIG, "a key exceeds the maximum request size");
    }
    watch = mem_zero(sizeof(*watch));
    watch->cb = options->cb;
    watch->owner = options->owner;
    watch->job = (struct dispatch_job){.run = run_job, .free = free_job};
    watch->inner = watch_new(client->inner, &request, on_news, watch);
    arena_close(&arena);
    kvd_part_open(&watch->part, client, &events);
    watch_start(watch->inner);
    if (watch_await(watch->inner, options->timeout_ms, &why) != 0) {
        kvd_watch_close(watch);
        return kvd_fail_from(err, &why, NULL);
    }
    *out = watch;
    /* What came before is told now. */
    atomic_store(&watch->ready, true);
    on_news(watch);
    return 0;
}

int kvd_watch_open(struct kvd_client *client, struct kvd_keys keys,
                   const struct kvd_watch_options *options, struct kvd_watch **out,
                   struct kvd_error *err)
{
    static const struct kvd_watch_options defaults;
    int rc = kvd_enter(client, err);

    if (rc == 0) {
        rc = open_watch(client, keys, options != NULL ? options : &defaults, out, err);
        kvd_leave(client);
    }
    return rc;
}

int kvd_watch_next(struct kvd_watch *watch, int64_t timeout_ms,
                   const struct kvd_news **news, struct kvd_error *err)
{
    struct watch_news *taken;
    struct err why = {0};
    int rc = kvd_part_enter(&watch->part, err);

    if (rc != 0) {
        return rc;
    }
    if (watch_take(watch->inner, timeout_ms, &taken, &why) == 0) {
        watch_news_free(watch->taken);
        watch->taken = taken;
        kvd_news_of(taken, &watch->news);
        *news = &watch->news;
    } else {
        rc = kvd_fail_from(err, &why, NULL);
    }
    kvd_part_leave(&watch->part);
    return rc;
}

void kvd_watch_cancel(struct kvd_watch *watch)
{
    if (watch != NULL && kvd_check_process(watch->part.client, NULL) == 0) {
        kvd_part_cancel(&watch->part);
    }
}

void kvd_watch_ask_progress(struct kvd_watch *watch)
{
    if (kvd_check_process(watch->part.client, NULL) == 0) {
        watch_ask_progress(watch->inner);
    }
}

int64_t kvd_watch_revision(const struct kvd_watch *watch)
{
    return kvd_check_process(watch->part.client, NULL) == 0 ? watch_revision(watch->inner)
                                                            : 0;
}

void kvd_watch_close(struct kvd_watch *watch)
{
    if (watch == NULL || kvd_check_process(watch->part.client, NULL) != 0) {
        return;
    }
    kvd_part_closing(&watch->part);
    if (dispatch_remove(watch->part.client->news, &watch->job)) {
        end_watch(watch);
    }
}
