/* Waits for one lock with one lease, in a process whose threads can run out. Each line of
 * the input is a command, and each answer is the name of its result.
 *
 *     waits ENDPOINTS */
#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

#include "expect.h"

typedef int (*create_cb)(pthread_t *, const pthread_attr_t *, void *(*)(void *), void *);

static atomic_bool exhausted;
static struct kvd_lease *lease;
static struct kvd_pending *pending;

int pthread_create(pthread_t *thread, const pthread_attr_t *attributes,
                   void *(*run)(void *), void *arg)
{
    create_cb create;

    *(void **)&create = dlsym(RTLD_NEXT, "pthread_create");
    return exhausted ? EAGAIN : create(thread, attributes, run, arg);
}

/* ---- callbacks ---- */

static void on_lost(void *owner, const struct kvd_error *why)
{
    (void)owner;
    (void)why;
}

static void on_leader(void *owner, struct kvd_observer *observer,
                      const struct kvd_kv *leader, const struct kvd_error *why)
{
    (void)owner;
    (void)observer;
    (void)leader;
    (void)why;
}

static void close_everything(void *owner, struct kvd_watch *watch,
                             const struct kvd_news *news)
{
    (void)owner;
    if (news->kind == KVD_NEWS_EVENTS) {
        kvd_lease_leave(lease);
        kvd_watch_close(watch);
        kvd_close(client);
    }
}

static int open_with_callbacks(struct kvd_bytes name)
{
    struct kvd_lease_options of_lease = {.lost = on_lost};
    struct kvd_watch_options of_watch = {.cb = close_everything};
    struct kvd_campaign_options of_campaign = {.lost = on_lost};
    struct kvd_lock_options of_lock = {.lost = on_lost};
    struct kvd_candidate *candidate;
    struct kvd_observer *observer;
    struct kvd_lease *another;
    struct kvd_watch *watch;
    struct kvd_cache *cache;
    struct kvd_lock *lock;

    EXPECT_FAILURE(KVD_SYSTEM, kvd_lease_open(client, &of_lease, &another, &err));
    of_lease.id = kvd_lease_id(lease);
    EXPECT_FAILURE(KVD_SYSTEM, kvd_lease_adopt(client, &of_lease, &another, &err));
    EXPECT_FAILURE(KVD_SYSTEM, kvd_lock_acquire(client, name, &of_lock, &lock, &err));
    EXPECT_FAILURE(KVD_SYSTEM,
                   kvd_campaign(client, name, name, &of_campaign, &candidate, &err));
    EXPECT_FAILURE(KVD_SYSTEM,
                   kvd_observe(client, name, on_leader, NULL, &observer, &err));
    EXPECT_FAILURE(KVD_SYSTEM, kvd_cache_open(client, kvd_key("a"), NULL, &cache, &err));
    return kvd_watch_open(client, kvd_key("a"), &of_watch, &watch, &err);
}

/* The next change of the key closes the client from its own thread. */
static int close_at_change(const char *key)
{
    struct kvd_watch_options options = {.cb = close_everything};
    struct kvd_watch *watch;

    return kvd_watch_open(client, kvd_key(key), &options, &watch, &err);
}

/* ---- waits ---- */

static int run_job(struct kvd_bytes name, const struct kvd_lock_options *options)
{
    struct kvd_lock *lock;
    int rc = kvd_lock_acquire(client, name, options, &lock, &err);

    return rc == 0 ? kvd_lock_release(lock, &err) : rc;
}

/* The detail is the name of a hold, or a campaign's wait in milliseconds. */
static int run_command(const char *command, const char *text, const char *detail)
{
    struct kvd_lock_options options = {.lease = lease, .hold = detail};
    struct kvd_campaign_options campaign = {.lease = lease};
    struct kvd_bytes name = kvd_str(text);
    struct kvd_candidate *candidate;
    struct kvd_lock *lock;

    if (strcmp(command, "threads") == 0) {
        exhausted = strcmp(text, "off") == 0;
        return 0;
    }
    if (strcmp(command, "start") == 0) {
        return kvd_lock_start(client, name, &options, &pending, &err);
    }
    if (strcmp(command, "cancel") == 0) {
        kvd_pending_cancel(pending);
        return kvd_lock_finish(pending, &lock, &err);
    }
    if (strcmp(command, "job") == 0) {
        return run_job(name, &options);
    }
    if (strcmp(command, "try") == 0) {
        return run_job(name, &(struct kvd_lock_options){.wait_ms = KVD_TRY});
    }
    if (strcmp(command, "campaign") == 0) {
        campaign.wait_ms = strtol(detail, NULL, 10);
        return kvd_campaign(client, name, name, &campaign, &candidate, &err);
    }
    if (strcmp(command, "callbacks") == 0) {
        return open_with_callbacks(name);
    }
    EXPECT(strcmp(command, "close-at") == 0);
    return close_at_change(text);
}

int main(int argc, char **argv)
{
    struct kvd_lease_options ttl = {.ttl_s = 600};
    char line[256];

    open_client(argc, argv);
    EXPECT(kvd_lease_open(client, &ttl, &lease, &err) == 0);
    while (fgets(line, sizeof(line), stdin) != NULL) {
        const char *command = strtok(line, " \n");
        const char *text = strtok(NULL, " \n");

        EXPECT(command != NULL && text != NULL);
        puts(kvd_code_name(run_command(command, text, strtok(NULL, " \n"))));
        fflush(stdout);
    }
    return 0;
}
