/* Runs one thread for the terminal message and one per outer lock. Each repeats its
 * request periodically until the wait is over. */
#include "cli/run/lock_wait.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "api/lock_key.h"
#include "base/limits.h"
#include "base/mem.h"
#include "cli/lib/kvd_parts.h"
#include "cli/lib/refusal.h"
#include "cli/print/print_lock.h"
#include "cli/print/quote.h"
#include "lock.pb-c.h"

#define NOTICE_AFTER_MS 1000 /* shorter waits print nothing */
#define NOTICE_AGAIN_MS 5000 /* between checks for a new holder */
#define OUTER_AFTER_MS  200
#define OUTER_AGAIN_MS  500
#define ANSWER_MS       3000 /* added to the server's wait */
#define NAME_SHOWN      100

/* Sleeps. Returns false if the wait is over. */
static bool sleep_ms(struct lock_wait *wait, int64_t ms)
{
    struct timespec until;
    bool over;

    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += ms / 1000;
    until.tv_nsec += ms % 1000 * 1000000;
    if (until.tv_nsec >= 1000000000) {
        until.tv_sec++;
        until.tv_nsec -= 1000000000;
    }
    pthread_mutex_lock(&wait->mutex);
    while (!wait->over &&
           pthread_cond_timedwait(&wait->changed, &wait->mutex, &until) == 0) {
    }
    over = wait->over;
    pthread_mutex_unlock(&wait->mutex);
    return !over;
}

/* ---- the terminal ---- */

static int inspect(struct lock_wait *wait, struct arena *arena,
                   const Kvd__V1__LockInspectResponse **res)
{
    Kvd__V1__LockInspectRequest request = KVD__V1__LOCK_INSPECT_REQUEST__INIT;
    struct kvd_call call = {.method = &client_lock_inspect, .message = &request.base};

    request.name = kvd_binary(kvd_str(wait->options.name));
    return kvd_ask(wait->scope, &call, arena, res, NULL);
}

/* "Waiting for the lock "deploy", held by ada on host7, process 123, for 3m12s." */
static void print_holder(const struct lock_wait *wait, const Kvd__V1__LockHold *first)
{
    char *name = plain_text(slice_str(wait->options.name), NAME_SHOWN);
    char owner[LOCK_TEXT_MAX];
    char process[LOCK_TEXT_MAX] = "";
    char age[LOCK_TEXT_MAX];

    lock_owner_text(first, owner);
    if (first->owner != NULL && first->owner->pid != 0) {
        snprintf(process, sizeof(process), ", process %lld",
                 (long long)first->owner->pid);
    }
    lock_age_text(first->since_ms, age);
    fprintf(stderr, "Waiting for the %s \"%s\", held by %s%s%s%s.\n",
            wait->options.election ? "election" : "lock", name, owner, process,
            first->since_ms != 0 ? ", for " : "", first->since_ms != 0 ? age : "");
    free(name);
}

static void *notice(void *arg)
{
    struct lock_wait *wait = arg;
    int64_t reported = 0; /* token of the last reported holder */

    for (int64_t pause = NOTICE_AFTER_MS; sleep_ms(wait, pause);
         pause = NOTICE_AGAIN_MS) {
        struct arena arena = {.max = LIMIT_CALL_ARENA};
        const Kvd__V1__LockInspectResponse *res;

        if (inspect(wait, &arena, &res) == 0 && res->n_line > 0 &&
            (res->line[0]->granted || res->line[0]->closed) &&
            res->line[0]->token != reported) {
            reported = res->line[0]->token;
            print_holder(wait, res->line[0]);
        }
        arena_close(&arena);
    }
    return NULL;
}

/* ---- the outer locks ---- */

/* Counts the holds of a lease, which are the keys named after it. */
static size_t count_holds(const struct kvd_lease_state *state)
{
    char mark[LOCK_KEY_LEASE_SIZE];
    size_t len = lock_key_write_lease(state->id, mark);
    size_t n = 0;

    for (size_t i = 0; i < state->n_keys; i++) {
        n += memmem(state->keys[i].ptr, state->keys[i].len, mark, len) != NULL;
    }
    return n;
}

/* Returns whether another command under this lock is waiting too. With the lease in both
 * queues, it would appear to need both locks at once, a false deadlock. */
static bool is_busy(struct lock_wait *wait, int64_t lease)
{
    struct kvd_lease_state *state;
    bool busy;

    if (kvd_lease_get(wait->scope, lease, true, &state, NULL) != 0) {
        return true;
    }
    busy = state->ttl_s < 0 || count_holds(state) != 1;
    kvd_lease_state_free(state);
    return busy;
}

static void report_deadlock(struct lock_wait *wait, const struct kvd_error *why)
{
    pthread_mutex_lock(&wait->mutex);
    if (!wait->over && !wait->deadlock) {
        wait->deadlock = true;
        wait->why = *why;
        kvd_cancel(wait->options.client);
    }
    pthread_mutex_unlock(&wait->mutex);
}

/* Releases a granted hold, because the outer lease does not need the lock. */
static void release_hold(struct lock_wait *wait, const Kvd__V1__AcquireRequest *acquire)
{
    Kvd__V1__ReleaseRequest request = KVD__V1__RELEASE_REQUEST__INIT;
    const Kvd__V1__ReleaseResponse *res;
    struct kvd_call call = {
        .method = &client_lock_release, .message = &request.base, .canceled = &kvd_never};
    struct arena arena = {.max = LIMIT_CALL_ARENA};

    request.name = acquire->name;
    request.lease = acquire->lease;
    request.hold = acquire->hold;
    kvd_ask(wait->scope, &call, &arena, &res, NULL);
    arena_close(&arena);
}

/* Joins the wait queue with an outer lease for a limited time. */
static void join_queue(struct lock_wait *wait, int64_t lease, unsigned attempt)
{
    Kvd__V1__AcquireRequest request = KVD__V1__ACQUIRE_REQUEST__INIT;
    Kvd__V1__LockOwner owner = KVD__V1__LOCK_OWNER__INIT;
    const Kvd__V1__AcquireResponse *res;
    struct kvd_call call = {
        .method = &client_lock_acquire, .message = &request.base, .patient = true};
    struct arena arena = {.max = LIMIT_CALL_ARENA};
    struct kvd_identity identity;
    struct kvd_error why = {0};
    char hold[64];
    int rc;

    kvd_identify(&identity);
    snprintf(hold, sizeof(hold), "inside-%llx-%u",
             (unsigned long long)wait->options.lease, attempt);
    owner.owner = identity.owner;
    owner.host = identity.host;
    owner.pid = getpid();
    request.name = kvd_binary(kvd_str(wait->options.name));
    request.lease = lease;
    request.hold = hold;
    request.mode = (Kvd__V1__LockMode)wait->options.mode;
    request.owner = &owner;
    request.wait_ms = wait->options.ttl_s * 1000 / 2;
    call.timeout_ms = request.wait_ms + ANSWER_MS;
    rc = kvd_ask(wait->scope, &call, &arena, &res, &why);
    if (rc == 0 && res->acquired) {
        release_hold(wait, &request);
    } else if (rc == KVD_REFUSED && refusal_in_public(&why) == REFUSAL_DEADLOCK) {
        report_deadlock(wait, &why);
    }
    arena_close(&arena);
}

static void *queue_outer_lease(void *arg)
{
    struct lock_wait *wait = arg;
    unsigned attempt = 0;
    int64_t lease;

    pthread_mutex_lock(&wait->mutex);
    lease = wait->options.outer.items[wait->n_taken++].lease;
    pthread_mutex_unlock(&wait->mutex);
    for (int64_t pause = OUTER_AFTER_MS; sleep_ms(wait, pause); pause = OUTER_AGAIN_MS) {
        if (!is_busy(wait, lease)) {
            join_queue(wait, lease, attempt++);
        }
    }
    return NULL;
}

/* ---- the caller's side ---- */

static void start(struct lock_wait *wait, void *(*run)(void *))
{
    if (pthread_create(&wait->threads[wait->n_threads], NULL, run, wait) == 0) {
        wait->n_threads++;
    }
}

void run_lock_wait_begin(struct lock_wait *wait, const struct lock_wait_options *options)
{
    *wait = (struct lock_wait){.options = *options};
    pthread_mutex_init(&wait->mutex, NULL);
    pthread_cond_init(&wait->changed, NULL);
    if (kvd_scope(options->client, &wait->scope, NULL) != 0) {
        return;
    }
    if (isatty(STDERR_FILENO)) {
        start(wait, notice);
    }
    if (!options->election && options->mode != KVD_SLOTS) {
        for (size_t i = 0; i < options->outer.n; i++) {
            start(wait, queue_outer_lease);
        }
    }
}

bool run_lock_wait_end(struct lock_wait *wait, struct kvd_error *why)
{
    pthread_mutex_lock(&wait->mutex);
    wait->over = true;
    pthread_cond_broadcast(&wait->changed);
    pthread_mutex_unlock(&wait->mutex);
    if (wait->scope != NULL) {
        kvd_cancel(wait->scope);
    }
    for (size_t i = 0; i < wait->n_threads; i++) {
        pthread_join(wait->threads[i], NULL);
    }
    kvd_close(wait->scope);
    if (wait->deadlock) {
        *why = wait->why;
    }
    pthread_cond_destroy(&wait->changed);
    pthread_mutex_destroy(&wait->mutex);
    return wait->deadlock;
}
