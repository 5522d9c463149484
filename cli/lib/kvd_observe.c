/* Observing an election: a feed of the present leader, of which the newest is told. What
 * an endpoint says that is behind the one before is passed over. */
#include <pthread.h>
#include <stdlib.h>

#include "api/decode.h"
#include "base/limits.h"
#include "cli/lib/kvd_parts.h"
#include "cli/lib/resumable_stream.h"
#include "cli/lib/socket.h"
#include "v3election.pb-c.h"

/* Observe is silent while there is no leader, and a member that cannot serve ends it at
 * once. So a stream that stays open this long counts as contact. */
#define SETTLE_MS 2000

/* A response in memory of its own. */
struct seen {
    struct arena arena;
    const V3electionpb__LeaderResponse *res;
};

struct kvd_observer {
    struct kvd_part part;
    kvd_leader_cb cb;
    void *owner;
    uint8_t *request;
    size_t request_len;
    struct dispatch_job job;
    struct feed feed; /* the I/O thread's, as what follows */
    int64_t revision; /* of the store in the newest response */
    int64_t create_revision;
    int64_t mod_revision;
    uint64_t cluster;
    uint64_t history; /* client_history at the newest response */
    struct io_task settled;
    pthread_mutex_t lock; /* guards what follows */
    struct seen *newest;  /* not told yet; NULL: none */
    struct err end;       /* code 0: not ended */
    bool told_end;
    int64_t lost_ms; /* since when there is no contact; 0: there is */
    struct err why_lost;
};

static void seen_free(struct seen *seen)
{
    if (seen != NULL) {
        arena_close(&seen->arena);
        free(seen);
    }
}

/* ---- on the I/O thread ---- */

static void note_contact(struct kvd_observer *observer)
{
    pthread_mutex_lock(&observer->lock);
    observer->lost_ms = 0;
    pthread_mutex_unlock(&observer->lock);
}

static void on_settled(struct io_task *task)
{
    note_contact(container_of(task, struct kvd_observer, settled));
}

static void on_opened(struct feed *feed)
{
    struct kvd_observer *observer = container_of(feed, struct kvd_observer, feed);

    io_set_timer(client_io(observer->part.client->inner), &observer->settled,
                 clock_ms() + SETTLE_MS);
    feed_send_last(feed, slice_of(observer->request, observer->request_len));
}

/* False: it is what was told last, or from before. A restore can bring back an earlier
 * leader or value, and revisions do not compare across it. */
static bool is_news(struct kvd_observer *observer,
                    const V3electionpb__LeaderResponse *res)
{
    uint64_t history = client_history(observer->part.client->inner);

    if (res->header->cluster_id == observer->cluster && history == observer->history &&
        (res->header->revision < observer->revision ||
         (res->kv->create_revision == observer->create_revision &&
          res->kv->mod_revision == observer->mod_revision))) {
        return false;
    }
    observer->history = history;
    observer->cluster = res->header->cluster_id;
    observer->revision = res->header->revision;
    observer->create_revision = res->kv->create_revision;
    observer->mod_revision = res->kv->mod_revision;
    return true;
}

static void on_message(struct feed *feed, struct slice bytes)
{
    struct kvd_observer *observer = container_of(feed, struct kvd_observer, feed);
    struct seen *seen = mem_zero(sizeof(*seen));
    struct seen *old;

    arena_init(&seen->arena, LIMIT_CLIENT_ARENA);
    seen->res = (const V3electionpb__LeaderResponse *)api_decode_own(
        &v3electionpb__leader_response__descriptor, bytes, &seen->arena, NULL);
    if (seen->res == NULL || seen->res->kv == NULL || seen->res->header == NULL) {
        feed_move_on(feed, "invalid response");
        seen_free(seen);
        return;
    }
    note_contact(observer);
    if (is_news(observer, seen->res)) {
        pthread_mutex_lock(&observer->lock);
        old = observer->newest;
        observer->newest = seen;
        pthread_mutex_unlock(&observer->lock);
        seen = old;
        dispatch_submit(observer->part.client->news, &observer->job);
    }
    seen_free(seen);
}

static void on_lost(struct feed *feed, const struct err *why)
{
    struct kvd_observer *observer = container_of(feed, struct kvd_observer, feed);

    io_clear_timer(&observer->settled);
    pthread_mutex_lock(&observer->lock);
    observer->why_lost = *why;
    if (observer->lost_ms == 0) {
        observer->lost_ms = feed->heard_ms > 0 ? feed->heard_ms : clock_ms();
    }
    pthread_mutex_unlock(&observer->lock);
}

static void on_refused(struct feed *feed, int grpc_code, const struct err *why)
{
    struct kvd_observer *observer = container_of(feed, struct kvd_observer, feed);

    (void)grpc_code;
    on_lost(feed, why);
    pthread_mutex_lock(&observer->lock);
    observer->end = *why;
    pthread_mutex_unlock(&observer->lock);
    dispatch_submit(observer->part.client->news, &observer->job);
}

static void start(void *arg)
{
    static const struct feed_events events = {on_opened, on_message, on_lost, on_refused};
    struct kvd_observer *observer = arg;

    feed_start(&observer->feed, client_io(observer->part.client->inner),
               "/v3electionpb.Election/Observe", "Observe", &events);
}

static void stop(void *arg)
{
    struct kvd_observer *observer = arg;

    feed_stop(&observer->feed);
    io_clear_timer(&observer->settled);
}

/* ---- callbacks ---- */

static void run_job(struct dispatch_job *job)
{
    struct kvd_observer *observer = container_of(job, struct kvd_observer, job);
    struct kvd_client *client = observer->part.client;
    struct kvd_error error;
    struct seen *seen;
    bool ended;

    if (!kvd_callback_begin(client)) {
        return;
    }
    pthread_mutex_lock(&observer->lock);
    seen = observer->newest;
    observer->newest = NULL;
    ended = observer->end.code != 0 && !observer->told_end;
    observer->told_end |= ended;
    kvd_fail_from(&error, &observer->end, NULL);
    pthread_mutex_unlock(&observer->lock);
    if (seen != NULL) {
        struct kvd_kv kv = kvd_kv_of(seen->res->kv);

        observer->cb(observer->owner, observer, &kv, NULL);
        seen_free(seen);
    }
    if (ended && !atomic_load(&job->removed) && !kvd_callbacks_over(client)) {
        observer->cb(observer->owner, observer, NULL, &error);
    }
    kvd_callback_end(client);
}

static void end_observer(struct kvd_observer *observer)
{
    struct kvd_client *client = observer->part.client;

    io_run(client_io(observer->part.client->inner), stop, observer);
    seen_free(observer->newest);
    pthread_mutex_destroy(&observer->lock);
    free(observer->request);
    free(observer);
    kvd_part_closed(client);
}

static void free_job(struct dispatch_job *job)
{
    end_observer(container_of(job, struct kvd_observer, job));
}

/* ---- open and close ---- */

static void on_cancel(struct kvd_part *part)
{
    (void)part; /* nobody waits for it */
}

static void on_stop(struct kvd_part *part)
{
    struct kvd_observer *observer = container_of(part, struct kvd_observer, part);

    io_run(client_io(part->client->inner), stop, observer);
}

int kvd_observe(struct kvd_client *client, struct kvd_bytes name, kvd_leader_cb cb,
                void *owner, struct kvd_observer **out, struct kvd_error *err)
{
    static const struct kvd_part_events events = {on_cancel, on_stop};
    V3electionpb__LeaderRequest request = V3ELECTIONPB__LEADER_REQUEST__INIT;
    struct kvd_observer *observer;
    int rc;

    if (name.len > LIMIT_CLIENT_SEND / 2) {
        return kvd_fail(err, KVD_TOO_BIG, "the name is too long (%zu bytes)", name.len);
    }
    rc = kvd_enter(client, err);
    if (rc != 0) {
        return rc;
    }
    if (kvd_start_callbacks(client->news, err) != 0) {
        kvd_leave(client);
        return KVD_SYSTEM;
    }
    observer = mem_zero(sizeof(*observer));
    observer->cb = cb;
    observer->settled.run = on_settled;
    observer->owner = owner;
    observer->job = (struct dispatch_job){.run = run_job, .free = free_job};
    pthread_mutex_init(&observer->lock, NULL);
    request.name = kvd_binary(name);
    observer->request_len = v3electionpb__leader_request__get_packed_size(&request);
    observer->request = mem_alloc(observer->request_len);
    v3electionpb__leader_request__pack(&request, observer->request);
    kvd_part_open(&observer->part, client, &events);
    *out = observer;
    io_run(client_io(client->inner), start, observer);
    kvd_leave(client);
    return 0;
}

int64_t kvd_observer_stale_ms(struct kvd_observer *observer, struct kvd_error *why)
{
    int64_t since_ms;

    if (kvd_check_process(observer->part.client, why) != 0) {
        return INT64_MAX;
    }
    pthread_mutex_lock(&observer->lock);
    since_ms = observer->lost_ms;
    if (since_ms != 0) {
        kvd_fail_from(why, &observer->why_lost, NULL);
    }
    pthread_mutex_unlock(&observer->lock);
    return since_ms == 0 ? 0 : clock_ms() - since_ms + 1;
}

void kvd_observer_close(struct kvd_observer *observer)
{
    if (observer == NULL || kvd_check_process(observer->part.client, NULL) != 0) {
        return;
    }
    kvd_part_closing(&observer->part);
    if (dispatch_remove(observer->part.client->news, &observer->job)) {
        end_observer(observer);
    }
}
