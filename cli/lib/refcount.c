/* Reference counts of a client, with a single place that checks for zero. */
#include "cli/lib/refcount.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "cli/lib/kvd_parts.h"
#include "cli/lib/withdrawal.h"

/* The client whose callback this thread is running. */
static _Thread_local const struct kvd_client *calling_back;

static bool is_within(const struct kvd_client *client, const struct kvd_client *outer)
{
    while (client != NULL && client != outer) {
        client = client->part.client;
    }
    return client != NULL;
}

/* ---- fork ---- */

static atomic_uint n_forks; /* between the first process and this one */

static void in_child(void)
{
    atomic_fetch_add(&n_forks, 1);
}

static void watch_forks(void)
{
    CHECK(pthread_atfork(NULL, NULL, in_child) == 0);
}

void kvd_root_init(struct kvd_root *root)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, watch_forks);
    root->n_forks = atomic_load(&n_forks);
    pthread_mutex_init(&root->lock, NULL);
    pthread_cond_init(&root->changed, NULL);
}

int kvd_check_process(const struct kvd_client *client, struct kvd_error *err)
{
    return client->root->n_forks == atomic_load(&n_forks)
               ? 0
               : kvd_fail(err, KVD_INVALID,
                          "the client was opened before fork and is usable only in the "
                          "parent; open a new client in the child");
}

/* ---- teardown ---- */

static void free_root(struct kvd_root *root)
{
    dispatch_free(root->news);
    dispatch_free(root->warnings);
    dispatch_free(root->upkeep);
    withdrawals_free(root->withdrawals);
    keeper_free(root->keeper);
    client_close(root->inner);
    pthread_cond_destroy(&root->changed);
    pthread_mutex_destroy(&root->lock);
    free(root);
}

/* Frees the client if it is unreferenced, then its parent, and so on. Called with the
 * mutex held, and unlocks it. */
static void free_if_unused(struct kvd_client *client)
{
    struct kvd_root *root = client->root;

    while (client != NULL && !client->held && client->n_calls == 0 &&
           client->n_callbacks == 0 && client->n_parts == 0) {
        struct kvd_client *outer = client->part.client;

        if (outer != NULL) {
            list_del(&client->part.link);
            outer->n_parts--;
        }
        free(client);
        client = outer;
        if (client == NULL) {
            pthread_mutex_unlock(&root->lock);
            free_root(root);
            return;
        }
    }
    pthread_cond_broadcast(&root->changed);
    pthread_mutex_unlock(&root->lock);
}

/* ---- clients ---- */

struct kvd_client *kvd_client_new(struct kvd_root *root)
{
    struct kvd_client *client = mem_zero(sizeof(*client));

    client->inner = root->inner;
    client->keeper = root->keeper;
    client->news = root->news;
    client->warnings = root->warnings;
    client->root = root;
    client->held = true;
    list_init(&client->parts);
    return client;
}

/* This and the next four functions run with the mutex held. */
static void cancel_part(struct kvd_part *part)
{
    atomic_store(&part->canceled, true);
    part->events->cancel(part);
}

static void cancel_client(struct kvd_client *client)
{
    atomic_store(&client->canceled, true);
    LIST_FOREACH (at, &client->parts) {
        cancel_part(container_of(at, struct kvd_part, link));
    }
}

static void stop_parts(struct kvd_client *client)
{
    LIST_FOREACH (at, &client->parts) {
        struct kvd_part *part = container_of(at, struct kvd_part, link);

        part->events->stop(part);
    }
}

static void cancel_scope(struct kvd_part *part)
{
    cancel_client(container_of(part, struct kvd_client, part));
}

static void stop_scope(struct kvd_part *part)
{
    stop_parts(container_of(part, struct kvd_client, part));
}

int kvd_scope(struct kvd_client *client, struct kvd_client **out, struct kvd_error *err)
{
    static const struct kvd_part_events events = {cancel_scope, stop_scope};
    int rc = kvd_enter(client, err);

    if (rc == 0) {
        *out = kvd_client_new(client->root);
        kvd_part_open(&(*out)->part, client, &events);
        kvd_leave(client);
    }
    return rc;
}

void kvd_cancel(struct kvd_client *client)
{
    if (client == NULL || kvd_check_process(client, NULL) != 0) {
        return;
    }
    pthread_mutex_lock(&client->root->lock);
    cancel_client(client);
    pthread_mutex_unlock(&client->root->lock);
    client_cancel(client->inner);
}

void kvd_close(struct kvd_client *client)
{
    size_t own;

    if (client == NULL || kvd_check_process(client, NULL) != 0) {
        return;
    }
    atomic_store(&client->ended, true);
    kvd_cancel(client);
    own = is_within(calling_back, client);
    pthread_mutex_lock(&client->root->lock);
    while (client->n_calls > 0 || client->n_callbacks > own) {
        pthread_cond_wait(&client->root->changed, &client->root->lock);
    }
    stop_parts(client);
    client->held = false;
    free_if_unused(client);
}

/* ---- calls and callbacks ---- */

static int fail_canceled(const struct kvd_client *client, struct kvd_error *err)
{
    return kvd_fail(err, KVD_CANCELED, "the program has %s the client",
                    kvd_callbacks_over(client) ? "closed" : "canceled");
}

int kvd_enter(struct kvd_client *client, struct kvd_error *err)
{
    bool canceled;
    int rc = kvd_check_process(client, err);

    if (rc != 0) {
        return rc;
    }
    pthread_mutex_lock(&client->root->lock);
    canceled = atomic_load(&client->canceled);
    for (struct kvd_client *at = client; !canceled && at != NULL; at = at->part.client) {
        at->n_calls++;
    }
    pthread_mutex_unlock(&client->root->lock);
    return canceled ? fail_canceled(client, err) : 0;
}

void kvd_leave(struct kvd_client *client)
{
    pthread_mutex_lock(&client->root->lock);
    for (struct kvd_client *at = client; at != NULL; at = at->part.client) {
        at->n_calls--;
    }
    free_if_unused(client);
}

int kvd_start_callbacks(struct dispatch *dispatch, struct kvd_error *err)
{
    int rc = dispatch_begin(dispatch);

    return rc == 0 ? 0
                   : kvd_fail(err, KVD_SYSTEM, "cannot start a thread for callbacks: %s",
                              strerror(rc));
}

bool kvd_callbacks_over(const struct kvd_client *client)
{
    while (client != NULL && !atomic_load(&client->ended)) {
        client = client->part.client;
    }
    return client != NULL;
}

bool kvd_callback_begin(struct kvd_client *client)
{
    bool over;

    pthread_mutex_lock(&client->root->lock);
    over = kvd_callbacks_over(client);
    for (struct kvd_client *at = client; !over && at != NULL; at = at->part.client) {
        at->n_callbacks++;
    }
    pthread_mutex_unlock(&client->root->lock);
    calling_back = over ? NULL : client;
    return !over;
}

void kvd_callback_end(struct kvd_client *client)
{
    calling_back = NULL;
    pthread_mutex_lock(&client->root->lock);
    for (struct kvd_client *at = client; at != NULL; at = at->part.client) {
        at->n_callbacks--;
    }
    free_if_unused(client);
}

/* ---- parts ---- */

void kvd_part_open(struct kvd_part *part, struct kvd_client *client,
                   const struct kvd_part_events *events)
{
    part->client = client;
    part->events = events;
    pthread_mutex_lock(&client->root->lock);
    list_add_tail(&client->parts, &part->link);
    client->n_parts++;
    if (atomic_load(&client->canceled)) {
        cancel_part(part);
    }
    pthread_mutex_unlock(&client->root->lock);
}

int kvd_part_enter(struct kvd_part *part, struct kvd_error *err)
{
    struct kvd_root *root = part->client->root;
    bool canceled;
    int rc = kvd_check_process(part->client, err);

    if (rc != 0) {
        return rc;
    }
    pthread_mutex_lock(&root->lock);
    canceled = atomic_load(&part->canceled);
    part->n_inside += !canceled;
    for (struct kvd_client *at = part->client; !canceled && at != NULL;
         at = at->part.client) {
        at->n_calls++;
    }
    pthread_mutex_unlock(&root->lock);
    return canceled ? kvd_fail(err, KVD_CANCELED, "canceled by the program") : 0;
}

void kvd_part_leave(struct kvd_part *part)
{
    struct kvd_client *client = part->client;

    pthread_mutex_lock(&client->root->lock);
    part->n_inside--;
    pthread_mutex_unlock(&client->root->lock);
    kvd_leave(client); /* wakes the waiters */
}

void kvd_part_cancel(struct kvd_part *part)
{
    struct kvd_client *client = part->client;

    pthread_mutex_lock(&client->root->lock);
    cancel_part(part);
    pthread_mutex_unlock(&client->root->lock);
    client_cancel(client->inner);
}

void kvd_part_closing(struct kvd_part *part)
{
    struct kvd_root *root = part->client->root;

    pthread_mutex_lock(&root->lock);
    if (part->n_inside > 0) {
        pthread_mutex_unlock(&root->lock);
        kvd_part_cancel(part);
        pthread_mutex_lock(&root->lock);
    }
    list_del(&part->link);
    while (part->n_inside > 0) {
        pthread_cond_wait(&root->changed, &root->lock);
    }
    pthread_mutex_unlock(&root->lock);
}

void kvd_part_closed(struct kvd_client *client)
{
    pthread_mutex_lock(&client->root->lock);
    client->n_parts--;
    free_if_unused(client);
}
