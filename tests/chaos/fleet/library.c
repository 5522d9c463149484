/* The clients that use libkvd: library MODE NAME. main() lists the modes.
 *
 * Connection options come from kvctl's environment variables. locks.py, followers.py,
 * scripts.py and closing.py describe the modes. A call that fails when it must not ends
 * the process with code 1.
 */
#include <inttypes.h>
#include <kvd.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#define TTL_S       10
#define CLOSE_TTL_S 120
#define WRITE_MS    10000
#define COMPACTED   6
#define FINISHED    42
#define LOST        122

static struct kvd_options options;
static struct kvd_client *client;
static struct kvd_lease *session; /* of all locks, in that mode */
static const char *host;
static sigset_t wakeup;

/* A lock or a leadership. */
struct hold {
    struct kvd_lock *lock;
    struct kvd_candidate *candidate;
};

static int64_t left_ms(struct hold hold)
{
    return hold.lock != NULL ? kvd_lock_left_ms(hold.lock)
                             : kvd_candidate_left_ms(hold.candidate);
}

/* Makes fenced writes until SIGUSR1 or the loss of the hold. */
static int work(struct hold hold, struct kvd_error *err)
{
    const struct timespec tick = {.tv_nsec = 200000000}, stop = {.tv_nsec = 500000000};
    const struct kvd_put_options put = {
        .timeout_ms = WRITE_MS,
        .fence = hold.lock != NULL ? kvd_lock_fence(hold.lock)
                                   : kvd_candidate_fence(hold.candidate)};
    int rc;

    printf("start %s %" PRId64 " %d\n", host, put.fence.token, (int)getpid());
    rc = kvd_put(client, kvd_str("/fenced/c"), kvd_str("first"), &put, NULL, err);
    while (rc == 0 && sigtimedwait(&wakeup, NULL, &tick) < 0) {
        if (left_ms(hold) == 0) {
            nanosleep(&stop, NULL); /* stopping takes a while */
            rc = KVD_LOST;
        }
    }
    if (rc == 0) {
        rc = kvd_put(client, kvd_str("/fenced/c"), kvd_str("last"), &put, NULL, err);
    }
    printf("end %s\n", host);
    return rc;
}

static void on_lost(void *owner, const struct kvd_error *why)
{
    (void)owner;
    fprintf(stderr, "lost: %s\n", why->text);
}

static int hold_once(const char *name, bool election, struct kvd_error *err)
{
    const struct kvd_lock_options lock = {
        .ttl_s = TTL_S, .lease = session, .owner = host, .lost = on_lost};
    const struct kvd_campaign_options campaign = {.ttl_s = TTL_S, .lost = on_lost};
    struct hold hold = {0};
    int released;
    int rc = election ? kvd_campaign(client, kvd_str(name), kvd_str(host), &campaign,
                                     &hold.candidate, err)
                      : kvd_lock_acquire(client, kvd_str(name), &lock, &hold.lock, err);

    if (rc != 0) {
        return rc;
    }
    rc = work(hold, err);
    released = election ? kvd_candidate_resign(hold.candidate, rc == 0 ? err : NULL)
                        : kvd_lock_release(hold.lock, rc == 0 ? err : NULL);
    return rc != 0 ? rc : released;
}

/* Asks the cluster, because a lease notices a revocation only at its next renewal. */
static int keep_session(struct kvd_error *err)
{
    const struct kvd_lease_options lease = {.ttl_s = TTL_S, .timeout_ms = WRITE_MS};
    int64_t ttl_s;

    if (session != NULL) {
        if (kvd_lease_left_ms(session) > 0 &&
            kvd_lease_renew(client, kvd_lease_id(session), &ttl_s, NULL) !=
                KVD_NOT_FOUND) {
            return 0;
        }
        kvd_lease_close(session, NULL);
        session = NULL;
    }
    return kvd_lease_open(client, &lease, &session, err);
}

static void compete(const char *name, bool election, bool in_session)
{
    for (;;) {
        struct kvd_error err = {0};
        int rc = in_session && keep_session(&err) != 0 ? KVD_NETWORK
                                                       : hold_once(name, election, &err);
        int failure = rc == KVD_LOST || rc == KVD_FENCED ? LOST : 1;
        int number;

        printf("result %s %d %s\n", host, rc == 0 ? FINISHED : failure, err.text);
        sigwait(&wakeup, &number);
    }
}

static void keep_key(const char *prefix)
{
    const struct kvd_lease_options wanted = {.ttl_s = TTL_S, .lost = on_lost};
    char key[128];

    snprintf(key, sizeof(key), "%s%s", prefix, host);
    for (;; usleep(100000)) {
        struct kvd_put_options put = {.timeout_ms = WRITE_MS};
        struct kvd_lease *lease;

        if (kvd_lease_open(client, &wanted, &lease, NULL) != 0) {
            continue;
        }
        put.lease = kvd_lease_id(lease);
        if (kvd_put(client, kvd_str(key), kvd_str(host), &put, NULL, NULL) == 0) {
            while (kvd_lease_left_ms(lease) > 0) {
                usleep(200000);
            }
        }
        kvd_lease_close(lease, NULL);
    }
}

static void *request_lock(void *name)
{
    const struct kvd_lock_options wanted = {.ttl_s = CLOSE_TTL_S};
    struct kvd_lock *lock;

    return kvd_lock_acquire(client, kvd_str(name), &wanted, &lock, NULL) == 0 ? lock
                                                                              : NULL;
}

static void *request_leadership(void *name)
{
    const struct kvd_campaign_options wanted = {.ttl_s = CLOSE_TTL_S};
    struct kvd_candidate *leader;
    int rc = kvd_campaign(client, kvd_str(name), kvd_str(host), &wanted, &leader, NULL);

    return rc == 0 ? leader : NULL;
}

/* Shuts down as the manual says: cancel, join and close. Returns the exit code. */
static int close_clients(char *name)
{
    unsigned seed = (unsigned)strtoul(getenv("SEED"), NULL, 10);

    for (int round = 0; round < 14; round++) {
        void *acquired;
        pthread_t thread;

        pthread_create(&thread, NULL, round % 2 ? request_lock : request_leadership,
                       name);
        usleep((unsigned)rand_r(&seed) % (4000U << (round / 2)));
        kvd_cancel(client);
        pthread_join(thread, &acquired);
        kvd_close(client);
        if (acquired != NULL || kvd_open(&options, &client, NULL) != 0) {
            return 1;
        }
    }
    return 0;
}

static void print_line(struct kvd_bytes bytes)
{
    printf("%.*s\n", (int)bytes.len, (const char *)bytes.ptr);
}

static void on_leader(void *owner, struct kvd_observer *observer,
                      const struct kvd_kv *leader, const struct kvd_error *error)
{
    (void)owner;
    (void)observer;
    if (error != NULL) {
        fprintf(stderr, "%s\n", error->text);
        _exit(1);
    }
    print_line(leader->key);
}

static void on_news(void *owner, struct kvd_watch *watch, const struct kvd_news *news)
{
    (void)owner;
    (void)watch;
    for (size_t i = 0; i < news->n_events; i++) {
        print_line(news->events[i].kv.value);
    }
    if (news->kind == KVD_NEWS_COMPACTED || news->kind == KVD_NEWS_ENDED) {
        fprintf(stderr, "%s\n", news->error.text);
        _exit(news->kind == KVD_NEWS_COMPACTED ? COMPACTED : 1);
    }
}

/* Prints what the cache holds, rather than what the change says. */
static void on_change(void *owner, struct kvd_cache *cache,
                      const struct kvd_change *change)
{
    struct kvd_result *all = kvd_cache_get(cache, kvd_prefix(owner));

    (void)change;
    for (size_t i = 0; i < all->n_kvs; i++) {
        print_line(all->kvs[i].value);
    }
    kvd_result_free(all);
}

static int on_release(void *owner, const struct kvd_files *files, struct kvd_error *why)
{
    struct kvd_bytes version = kvd_files_get(files, "version");

    (void)owner;
    (void)why;
    printf("up %s %.*s\n", host, (int)version.len, (const char *)version.ptr);
    return 0;
}

static int follow(const char *mode, char *name, struct kvd_error *err)
{
    const char *prefixes[] = {name};
    const struct kvd_cache_options cached = {.changed = on_change, .owner = name};
    const struct kvd_config_options configured = {.prefixes = prefixes,
                                                  .n_prefixes = 1,
                                                  .name = host,
                                                  .debounce_ms = 100,
                                                  .accept = on_release};
    const struct kvd_watch_options watched = {.cb = on_news};
    struct kvd_observer *observer;
    struct kvd_watch *watch;
    struct kvd_config *config;
    struct kvd_cache *cache;

    if (strcmp(mode, "observe") == 0) {
        return kvd_observe(client, kvd_str(name), on_leader, NULL, &observer, err);
    }
    if (strcmp(mode, "watch") == 0) {
        return kvd_watch_open(client, kvd_key(name), &watched, &watch, err);
    }
    if (strcmp(mode, "view") == 0) {
        return kvd_cache_open(client, kvd_prefix(name), &cached, &cache, err);
    }
    return kvd_config_open(client, &configured, &config, err);
}

int main(int argc, char **argv)
{
    struct kvd_error err = {0};
    const char *mode = argv[1];

    if (argc != 3) {
        fprintf(stderr, "usage: library lock|session|campaign|lease|close|observe|watch|"
                        "view|config NAME\n");
        return 2;
    }
    options = (struct kvd_options){.endpoints = getenv("KVCTL_ENDPOINTS"),
                                   .user = getenv("KVCTL_USER"),
                                   .password = getenv("KVCTL_PASSWORD"),
                                   .ca_file = getenv("KVCTL_CACERT"),
                                   .cert_file = getenv("KVCTL_CERT"),
                                   .key_file = getenv("KVCTL_KEY")};
    host = getenv("HOST");
    setvbuf(stdout, NULL, _IOLBF, 0);
    sigemptyset(&wakeup);
    sigaddset(&wakeup, SIGUSR1);
    sigprocmask(SIG_BLOCK, &wakeup, NULL);
    if (kvd_open(&options, &client, &err) == 0) {
        bool election = strcmp(mode, "campaign") == 0;
        bool in_session = strcmp(mode, "session") == 0;

        if (election || in_session || strcmp(mode, "lock") == 0) {
            compete(argv[2], election, in_session);
        } else if (strcmp(mode, "lease") == 0) {
            keep_key(argv[2]);
        } else if (strcmp(mode, "close") == 0) {
            return close_clients(argv[2]);
        } else if (follow(mode, argv[2], &err) == 0) {
            pause();
        }
    }
    fprintf(stderr, "%s\n", err.text);
    return 1;
}
