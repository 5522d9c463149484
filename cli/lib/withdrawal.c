/* Normal flow: one call removes the entry while the caller waits, and the thread is
 * joined at once. Otherwise the thread continues alone, and a later caller joins it.
 *
 * A member that was paused or cut off can create the entry long after its removal. So
 * after an unanswered request, the thread watches the keys of the lease in that queue,
 * and repeats the removal until the lease ends or a new wait takes the entry over.
 *
 * If no thread can be created, the caller makes the first call, and a timer keeps trying
 * to start the thread. Until then, a new wait for the entry repeats a failed call. */
#include "cli/lib/withdrawal.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "api/status.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "base/thread.h"
#include "cli/lib/socket.h"

#define SUFFIX_MAX     18 /* "/", 16 digits and the terminator */
#define RETRY_MS       250
#define POLL_MS        1000  /* between two looks at the watch */
#define LEASE_CHECK_MS 30000 /* between two tests of whether the lease has ended */

struct withdrawals {
    struct client *client;
    pthread_mutex_t mutex; /* guards the list and the flags of its items */
    pthread_cond_t changed;
    struct list items;
    struct io_task starter; /* the timer for items without a thread */
    atomic_bool closing;
};

struct withdrawal {
    struct list link;
    struct withdrawals *all;
    struct withdrawal_options options; /* the name is the beginning of key */
    struct kvd_bytes key; /* NAME/LEASE, which begins each key of the lease */
    pthread_t thread;
    int64_t revision; /* of the last removal */
    bool has_thread;
    bool awaited;    /* a caller is using it */
    bool tried;      /* a call has ended */
    bool removing;   /* a call is in progress or due */
    bool taken_over; /* by a new wait */
    bool ended;      /* nothing is left to do, and a thread can be joined */
};

/* Requires the mutex. Returns false once until_ms has come. */
static bool await_change(struct withdrawals *all, int64_t until_ms)
{
    int64_t left_ms = until_ms - clock_ms();
    struct timespec until;

    if (left_ms <= 0) {
        return false;
    }
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_nsec += left_ms % 1000 * 1000000;
    until.tv_sec += left_ms / 1000 + until.tv_nsec / 1000000000;
    until.tv_nsec %= 1000000000;
    pthread_cond_timedwait(&all->changed, &all->mutex, &until);
    return true;
}

/* ---- the thread ---- */

/* Requires the mutex, and releases it meanwhile. Returns false if the client closes. */
static bool pause_for(struct withdrawals *all, int64_t pause_ms)
{
    int64_t until_ms = clock_after(pause_ms);

    while (!atomic_load(&all->closing) && await_change(all, until_ms)) {
    }
    return !atomic_load(&all->closing);
}

static int64_t revision_of(const Etcdserverpb__ResponseHeader *header)
{
    return header != NULL ? header->revision : 0;
}

/* A request ID keeps an attempt that arrives late from removing a reused entry. */
static int send_removal(struct withdrawal *one, struct client_request *request,
                        struct arena *arena)
{
    const struct queue_entry *entry = &one->options.entry;
    Etcdserverpb__LeaseRevokeRequest revoke = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    Etcdserverpb__DeleteRangeRequest delete = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    Kvd__V1__ReleaseRequest release = KVD__V1__RELEASE_REQUEST__INIT;
    const Etcdserverpb__LeaseRevokeResponse *revoked;
    const Etcdserverpb__DeleteRangeResponse *deleted;
    const Kvd__V1__ReleaseResponse *released;
    struct client_method method = client_lock_release;
    struct client_request call = *request;
    int rc;

    if (one->options.revokes) {
        revoke.id = entry->lease;
        call.method = &client_lease_revoke;
        call.message = &revoke.base;
        rc = client_ask(one->all->client, &call, arena, &revoked, NULL);
    } else if (entry->hold == NULL) {
        delete.key = kvd_binary(one->key);
        call.method = &client_delete_range;
        call.message = &delete.base;
        rc = client_ask(one->all->client, &call, arena, &deleted, NULL);
        one->revision = rc == 0 ? revision_of(deleted->header) : 0;
    } else {
        release.name = kvd_binary(entry->name);
        release.lease = entry->lease;
        release.hold = (char *)entry->hold;
        method.takes_id = one->options.reusable;
        method.repeatable = !one->options.reusable;
        call.method = &method;
        call.message = &release.base;
        rc = client_ask(one->all->client, &call, arena, &released, NULL);
        one->revision = rc == 0 ? revision_of(released->header) : 0;
    }
    request->grpc_code = call.grpc_code;
    request->interrupted = call.interrupted;
    return rc;
}

/* Makes one call. Requires the mutex, and releases it meanwhile. A removal that needed a
 * failover shows that the wait's member may be hung. */
static void try_removal(struct withdrawal *one, int64_t until_ms,
                        const atomic_bool *canceled)
{
    struct withdrawals *all = one->all;
    struct client_request request = {
        .timeout_ms = until_ms == INT64_MAX ? -1 : i64_max(until_ms - clock_ms(), 1),
        .canceled = canceled};
    struct arena arena = {.max = LIMIT_CALL_ARENA};
    int rc;

    one->removing = true;
    pthread_mutex_unlock(&all->mutex);
    rc = send_removal(one, &request, &arena);
    arena_close(&arena);
    pthread_mutex_lock(&all->mutex);
    one->options.in_doubt |= one->options.entry.hold != NULL && request.interrupted;
    one->removing = rc == ERR_NETWORK || rc == ERR_TIMEOUT || rc == ERR_UNKNOWN ||
                    rc == ERR_CANCELED ||
                    (rc == ERR_REFUSED && request.grpc_code == GRPC_UNAVAILABLE);
    one->ended =
        !one->removing && (rc != 0 || !one->options.in_doubt || one->options.revokes);
    if (!one->tried) {
        one->tried = true;
        pthread_cond_broadcast(&all->changed);
    }
}

static bool lease_has_ended(struct withdrawal *one)
{
    Etcdserverpb__LeaseTimeToLiveRequest message =
        ETCDSERVERPB__LEASE_TIME_TO_LIVE_REQUEST__INIT;
    struct client_request request = {.method = &client_lease_time_to_live,
                                     .message = &message.base,
                                     .canceled = &one->all->closing};
    const Etcdserverpb__LeaseTimeToLiveResponse *res;
    struct arena arena = {.max = LIMIT_CALL_ARENA};
    bool ended;

    message.id = one->options.entry.lease;
    ended =
        client_ask(one->all->client, &request, &arena, &res, NULL) == 0 && res->ttl < 0;
    arena_close(&arena);
    return ended;
}

static struct watch *watch_keys(struct withdrawal *one)
{
    Etcdserverpb__WatchCreateRequest request = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    struct watch *watch;

    kvd_range_of((struct kvd_keys){.span = KVD_PREFIX, .key = one->key}, &arena,
                 &request.key, &request.range_end);
    request.start_revision = one->revision + 1;
    watch = watch_new(one->all->client, &request, NULL, NULL);
    watch_start(watch);
    arena_close(&arena);
    return watch;
}

static bool names_hold(ProtobufCBinaryData value, const char *hold)
{
    Kvd__V1__LockRecord *record =
        kvd__v1__lock_record__unpack(NULL, value.len, value.data);
    bool found = false;

    if (record == NULL) {
        return false;
    }
    for (size_t i = 0; i < record->n_holds; i++) {
        found |= strcmp(record->holds[i], hold) == 0;
    }
    kvd__v1__lock_record__free_unpacked(record, NULL);
    return found;
}

/* Other waits of the lease write the same keys. The event of a deletion has no lease. */
static bool shows_entry(const struct withdrawal *one,
                        const Etcdserverpb__WatchResponse *res)
{
    const struct queue_entry *entry = &one->options.entry;
    bool found = false;

    for (size_t i = 0; !found && i < res->n_events; i++) {
        const Mvccpb__KeyValue *kv = res->events[i]->kv;

        found = kv != NULL && kv->lease == entry->lease &&
                (entry->hold != NULL ? names_hold(kv->value, entry->hold)
                                     : kv->key.len == one->key.len);
    }
    return found;
}

/* Also true if the watch has ended, as after a compaction or without a read permission.
 */
static bool may_be_back(const struct withdrawal *one, struct watch *watch)
{
    struct watch_news *news;
    bool found = false;

    while (!found && watch_take(watch, 0, &news, NULL) == 0) {
        found = (news->kind == WATCH_EVENTS && shows_entry(one, news->response)) ||
                news->kind == WATCH_COMPACTED || news->kind == WATCH_ENDED;
        watch_news_free(news);
    }
    return found;
}

/* Requires the mutex, and releases it meanwhile. Returns whether to remove it again. */
static bool await_return(struct withdrawal *one, int64_t *check_ms)
{
    struct withdrawals *all = one->all;
    struct watch *watch = NULL;
    bool found = false;
    bool ended = false;

    while (!found && !ended && pause_for(all, POLL_MS) && !one->taken_over) {
        pthread_mutex_unlock(&all->mutex);
        watch = watch != NULL ? watch : watch_keys(one);
        found = may_be_back(one, watch);
        if (clock_ms() >= *check_ms) {
            ended = lease_has_ended(one);
            *check_ms = clock_after(LEASE_CHECK_MS);
        }
        pthread_mutex_lock(&all->mutex);
    }
    if (watch != NULL) {
        pthread_mutex_unlock(&all->mutex);
        watch_close(watch);
        pthread_mutex_lock(&all->mutex);
    }
    return found && !ended && !one->taken_over;
}

static void *withdraw(void *arg)
{
    struct withdrawal *one = arg;
    struct withdrawals *all = one->all;
    int64_t check_ms = 0;

    pthread_mutex_lock(&all->mutex);
    while (!one->ended && (one->removing || await_return(one, &check_ms))) {
        try_removal(one, INT64_MAX, &all->closing);
        if (one->removing && !pause_for(all, RETRY_MS)) {
            break;
        }
    }
    one->ended = true;
    pthread_mutex_unlock(&all->mutex);
    return NULL;
}

/* ---- late starts, on the I/O thread ---- */

static void set_starter(void *arg)
{
    struct withdrawals *all = arg;

    io_set_timer(client_io(all->client), &all->starter, clock_after(RETRY_MS));
}

static void clear_starter(void *arg)
{
    struct withdrawals *all = arg;

    io_clear_timer(&all->starter);
}

static void start_missing_threads(struct io_task *task)
{
    struct withdrawals *all = container_of(task, struct withdrawals, starter);
    bool missing = false;

    pthread_mutex_lock(&all->mutex);
    LIST_FOREACH (at, &all->items) {
        struct withdrawal *one = container_of(at, struct withdrawal, link);

        if (!one->has_thread && !one->ended) {
            one->has_thread =
                !one->awaited && thread_start(&one->thread, withdraw, one) == 0;
            missing |= !one->has_thread;
        }
    }
    pthread_mutex_unlock(&all->mutex);
    if (missing) {
        set_starter(all);
    }
}

/* ---- the callers ---- */

static struct withdrawal *withdrawal_new(struct withdrawals *all,
                                         const struct withdrawal_options *options)
{
    struct withdrawal *one = mem_zero(sizeof(*one));
    struct kvd_bytes name = options->entry.name;
    const char *hold = options->entry.hold;
    char *key = mem_alloc(name.len + SUFFIX_MAX);
    int len =
        snprintf(key + name.len, SUFFIX_MAX, "/%" PRIx64, (uint64_t)options->entry.lease);

    if (name.len > 0) {
        memcpy(key, name.ptr, name.len);
    }
    one->all = all;
    one->key = kvd_bytes_of(key, name.len + (size_t)len);
    one->options = *options;
    one->options.entry.name = kvd_bytes_of(key, name.len);
    one->options.entry.hold = hold != NULL ? mem_strdup(hold) : NULL;
    one->awaited = true;
    one->removing = true;
    return one;
}

static void withdrawal_free(struct withdrawal *one)
{
    if (one->has_thread) {
        pthread_join(one->thread, NULL);
    }
    list_del(&one->link);
    free((void *)one->key.ptr);
    free((void *)one->options.entry.hold);
    free(one);
}

struct withdrawals *withdrawals_new(struct client *client)
{
    struct withdrawals *all = mem_zero(sizeof(*all));
    pthread_condattr_t attributes;

    all->client = client;
    all->starter.run = start_missing_threads;
    list_init(&all->items);
    pthread_mutex_init(&all->mutex, NULL);
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(&all->changed, &attributes);
    pthread_condattr_destroy(&attributes);
    return all;
}

void withdrawals_add(struct withdrawals *all, const struct withdrawal_options *options)
{
    struct withdrawal *one = withdrawal_new(all, options);
    int64_t until_ms = clock_after(options->wait_ms);
    bool needs_thread;

    pthread_mutex_lock(&all->mutex);
    list_add_tail(&all->items, &one->link);
    one->has_thread = thread_start(&one->thread, withdraw, one) == 0;
    if (!one->has_thread) {
        try_removal(one, until_ms, &all->closing);
    }
    while (!one->tried && await_change(all, until_ms)) {
    }
    one->awaited = false;
    needs_thread = !one->has_thread && !one->ended;
    LIST_FOREACH_SAFE (at, &all->items) {
        struct withdrawal *other = container_of(at, struct withdrawal, link);

        if (other->ended && !other->awaited) {
            withdrawal_free(other);
        }
    }
    pthread_mutex_unlock(&all->mutex);
    if (needs_thread) {
        io_run(client_io(all->client), set_starter, all);
    }
}

/* A candidate has the same key as an exclusive hold of its lease. */
static bool overlap(struct queue_entry a, struct queue_entry b)
{
    return a.lease == b.lease &&
           slice_eq(slice_of(a.name.ptr, a.name.len), slice_of(b.name.ptr, b.name.len)) &&
           (a.hold == NULL || b.hold == NULL || strcmp(a.hold, b.hold) == 0);
}

bool withdrawals_settle(struct withdrawals *all, struct queue_entry entry,
                        int64_t until_ms, const atomic_bool *canceled)
{
    bool settled = true;

    pthread_mutex_lock(&all->mutex);
    LIST_FOREACH (at, &all->items) {
        struct withdrawal *one = container_of(at, struct withdrawal, link);

        if (one->removing && !one->has_thread && !one->awaited &&
            overlap(one->options.entry, entry)) {
            one->awaited = true;
            try_removal(one, until_ms, canceled);
            one->awaited = false;
        }
    }
    LIST_FOREACH (at, &all->items) {
        struct withdrawal *one = container_of(at, struct withdrawal, link);

        settled &= !one->removing || !overlap(one->options.entry, entry);
    }
    LIST_FOREACH (at, &all->items) {
        struct withdrawal *one = container_of(at, struct withdrawal, link);

        one->taken_over |= settled && overlap(one->options.entry, entry);
    }
    pthread_mutex_unlock(&all->mutex);
    return settled;
}

void withdrawals_free(struct withdrawals *all)
{
    io_run(client_io(all->client), clear_starter, all);
    pthread_mutex_lock(&all->mutex);
    atomic_store(&all->closing, true);
    pthread_cond_broadcast(&all->changed);
    pthread_mutex_unlock(&all->mutex);
    client_cancel(all->client);
    LIST_FOREACH_SAFE (at, &all->items) {
        withdrawal_free(container_of(at, struct withdrawal, link));
    }
    pthread_cond_destroy(&all->changed);
    pthread_mutex_destroy(&all->mutex);
    free(all);
}
