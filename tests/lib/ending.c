/* Tests cancellation against the installed library. Threads block in every kind of call
 * and are canceled at a random moment; then everything is closed in random order. Reports
 * outcomes that are neither a result nor a cancellation, and prints the time of the
 * slowest round. That time includes the Raft writes that release locks, so it depends on
 * the machine's load. The caller detects hangs and crashes.
 *
 *     ending ENDPOINTS ROUNDS */
#include <kvd.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "login.h"

#define THREADS    16
#define ROUND_US   30000 /* maximum time until cancellation */
#define WARM_CALLS 4     /* before the cancellation, in every other round */
#define WAIT_MS    60000
#define FAR_FUTURE (1LL << 40)
#define N(array)   (sizeof(array) / sizeof((array)[0]))

static struct kvd_client *client;
static struct kvd_watch *watch;
static struct kvd_cache *cache;
static atomic_int n_wrong;
static atomic_int n_done;
static int64_t slowest_ms;

/* ---- thread loops ---- */

static int read_on(struct kvd_client *scope, struct kvd_error *err)
{
    struct kvd_result *found;
    int rc = kvd_get(scope, kvd_prefix("ending/"), NULL, &found, err);

    if (rc == 0) {
        kvd_result_free(found);
    }
    return rc;
}

static int write_on(struct kvd_client *scope, struct kvd_error *err)
{
    return kvd_put(scope, kvd_str("ending/a"), kvd_str("1"), NULL, NULL, err);
}

static int lock_on(struct kvd_client *scope, struct kvd_error *err)
{
    struct kvd_lock *lock;
    int rc = kvd_lock_acquire(scope, kvd_str("ending-lock"), NULL, &lock, err);

    return rc == 0 ? kvd_lock_release(lock, err) : rc;
}

static int lead_on(struct kvd_client *scope, struct kvd_error *err)
{
    struct kvd_candidate *candidate;
    int rc =
        kvd_campaign(scope, kvd_str("ending-lead"), kvd_str("me"), NULL, &candidate, err);

    return rc == 0 ? kvd_candidate_resign(candidate, err) : rc;
}

static int open_on(struct kvd_client *scope, struct kvd_error *err)
{
    struct kvd_watch *another;
    int rc = kvd_watch_open(scope, kvd_key("ending/a"), NULL, &another, err);

    if (rc == 0) {
        kvd_watch_close(another);
    }
    return rc;
}

static int wait_on(struct kvd_client *scope, struct kvd_error *err)
{
    (void)scope;
    return kvd_cache_wait(cache, FAR_FUTURE, WAIT_MS, err);
}

static int (*const work[])(struct kvd_client *scope, struct kvd_error *err) = {
    read_on, write_on, lock_on, lock_on, lead_on, lead_on, open_on, wait_on,
};

static void *run_work(void *arg)
{
    size_t i = *(size_t *)arg;
    struct kvd_client *scope;
    struct kvd_error err;

    if (kvd_scope(client, &scope, &err) != 0) {
        return NULL; /* already canceled */
    }
    while (work[i % N(work)](scope, &err) == 0) {
        atomic_fetch_add(&n_done, 1);
    }
    if (err.code != KVD_CANCELED && !(err.code == KVD_UNKNOWN && i % N(work) == 1)) {
        fprintf(stderr, "ending: work %zu: %d: %s\n", i % N(work), err.code, err.text);
        atomic_fetch_add(&n_wrong, 1);
    }
    kvd_close(scope);
    return NULL;
}

static void *read_events(void *arg)
{
    const struct kvd_news *news;
    struct kvd_error err;
    size_t n = 0;

    (void)arg;
    while (kvd_watch_next(watch, -1, &news, &err) == 0) {
        for (size_t i = 0; i < news->n_events; i++) {
            n += news->events[i].kv.value.len;
        }
    }
    if (err.code != KVD_CANCELED) {
        fprintf(stderr, "ending: news after %zu bytes: %s\n", n, err.text);
        atomic_fetch_add(&n_wrong, 1);
    }
    return NULL;
}

/* ---- a round ---- */

static void on_change(void *owner, struct kvd_cache *of, const struct kvd_change *change)
{
    struct kvd_result *now = kvd_cache_get(of, kvd_prefix("ending/"));

    (void)change;
    atomic_fetch_add((atomic_int *)owner, (int)now->n_kvs);
    kvd_result_free(now);
}

static int64_t now_ms(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static void close_all(int order)
{
    for (int i = 0; i < 3; i++) {
        switch ((order + i) % 3) {
        case 0:
            kvd_close(client);
            break;
        case 1:
            kvd_watch_close(watch);
            break;
        default:
            kvd_cache_close(cache);
        }
    }
}

static int run_round(const char *endpoints, int round)
{
    struct kvd_options options = login_options(endpoints);
    atomic_int n_cached = 0;
    struct kvd_cache_options cache_options = {.changed = on_change, .owner = &n_cached};
    pthread_t threads[THREADS];
    size_t numbers[THREADS];
    struct kvd_error err;
    int goal = atomic_load(&n_done) + round % 2 * WARM_CALLS;
    int64_t began_ms, took_ms;

    if (kvd_open(&options, &client, &err) != 0 ||
        kvd_watch_open(client, kvd_prefix("ending/"), NULL, &watch, &err) != 0 ||
        kvd_cache_open(client, kvd_prefix("ending/"), &cache_options, &cache, &err) !=
            0) {
        fprintf(stderr, "ending: %s\n", err.text);
        return 1;
    }
    for (size_t i = 0; i < THREADS; i++) {
        numbers[i] = i;
        pthread_create(&threads[i], NULL, i == 0 ? read_events : run_work, &numbers[i]);
    }
    while (atomic_load(&n_done) < goal && atomic_load(&n_wrong) == 0) {
        usleep(1000);
    }
    usleep((useconds_t)(rand() % ROUND_US));
    began_ms = now_ms();
    kvd_watch_cancel(watch);
    kvd_cancel(client);
    for (size_t i = 0; i < THREADS; i++) {
        pthread_join(threads[i], NULL);
    }
    close_all(round);
    took_ms = now_ms() - began_ms;
    slowest_ms = took_ms > slowest_ms ? took_ms : slowest_ms;
    if (took_ms > WAIT_MS / 2) {
        fprintf(stderr, "ending: a wait was not canceled for %lld ms\n",
                (long long)took_ms);
        return 1;
    }
    return 0;
}

/* DNS discovery is tested in tests/cluster, which has its own name server. */
static int finds_endpoints_of_no_domain(void)
{
    struct kvd_error err;
    char *found;

    return kvd_discover("no..name", NULL, true, &found, &err) != KVD_INVALID;
}

/* Tested in tests/cluster/security/test_revocation.py and test_issuers.py. */
static int takes_no_file_that_does_not_fit(void)
{
    struct kvd_options options = {.user = "app"};
    struct kvd_client *with_user;
    struct kvd_client *anonymous;
    struct kvd_error err;
    int wrong;

    if (kvd_open(&options, &with_user, &err) != 0 ||
        kvd_open(NULL, &anonymous, &err) != 0) {
        return 1;
    }
    wrong = kvd_use_password_file(anonymous, "/dev/null", &err) != KVD_INVALID ||
            kvd_use_password_file(with_user, "/no/such/file", &err) != KVD_INVALID ||
            kvd_use_password_file(with_user, "/dev/null", &err) != KVD_INVALID ||
            kvd_use_token_file(anonymous, "/no/such/file", &err) == 0 ||
            kvd_use_token_file(anonymous, "/dev/null", &err) == 0;
    kvd_close(with_user);
    kvd_close(anonymous);
    return wrong;
}

int main(int argc, char **argv)
{
    int rounds = argc == 3 ? atoi(argv[2]) : 0;
    int wrong = finds_endpoints_of_no_domain() + takes_no_file_that_does_not_fit();

    if (rounds <= 0) {
        fprintf(stderr, "usage: ending ENDPOINTS ROUNDS\n");
        return 2;
    }
    for (int i = 0; i < rounds && wrong == 0; i++) {
        wrong = run_round(argv[1], i) + atomic_load(&n_wrong);
    }
    printf("%d calls done in %d rounds; the slowest ended in %lld ms\n",
           atomic_load(&n_done), rounds, (long long)slowest_ms);
    return wrong != 0;
}
