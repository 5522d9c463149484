/* Locks by kvd.v1.Lock. A hold has a name that the client chooses, so that acquiring and
 * releasing can be repeated over other endpoints without harm. */
#include <errno.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/minmax.h"
#include "cli/lib/claim.h"
#include "cli/lib/refusal.h"
#include "cli/lib/socket.h"
#include "lock.pb-c.h"

#define HOLD_MAX     64   /* characters */
#define AGAIN_MIN_MS 200  /* for repeating a release whose outcome is unknown */
#define GRACE_MS     3000 /* for the answer after the server has waited */

struct kvd_lock {
    struct claim claim;
    char hold[HOLD_MAX + 1];
    uint64_t cluster;
    struct kvd_client *scope; /* closed with the lock; or NULL */
};

/* ---- who we are, for people ---- */

/* The name of the user that we run as. */
static void find_user(char *out, size_t size)
{
    const char *user = getenv("USER");
    struct passwd *found = NULL;
    struct passwd entry;
    char strings[1024];

    if (user == NULL &&
        getpwuid_r(geteuid(), &entry, strings, sizeof(strings), &found) == 0 &&
        found != NULL) {
        user = entry.pw_name;
    }
    snprintf(out, size, "%s", user != NULL ? user : "?");
}

void kvd_identify(struct kvd_identity *out)
{
    if (gethostname(out->host, sizeof(out->host)) != 0) {
        strcpy(out->host, "?");
    }
    out->host[sizeof(out->host) - 1] = '\0';
    find_user(out->owner, sizeof(out->owner));
}

static void random_hold(char *out)
{
    uint8_t bytes[16];

    CHECK(getrandom(bytes, sizeof(bytes), 0) == sizeof(bytes));
    for (size_t i = 0; i < sizeof(bytes); i++) {
        snprintf(out + 2 * i, 3, "%02x", bytes[i]);
    }
}

/* ---- acquire ---- */

static void free_lock(struct kvd_lock *lock)
{
    struct kvd_client *client = lock->claim.part.client;

    free(lock);
    kvd_part_closed(client);
}

static void free_later(struct kvd_warning *warning)
{
    free_lock(container_of(container_of(warning, struct claim, warning), struct kvd_lock,
                           claim));
}

static int send_release(struct kvd_lock *lock, const struct client_method *method,
                        int64_t timeout_ms, bool *released, struct kvd_error *err)
{
    Kvd__V1__ReleaseRequest request = KVD__V1__RELEASE_REQUEST__INIT;
    const Kvd__V1__ReleaseResponse *res;
    struct client_request call = {.method = method,
                                  .message = &request.base,
                                  .timeout_ms = timeout_ms,
                                  .canceled = &kvd_never};
    struct arena arena = {.max = LIMIT_CALL_ARENA};
    int rc;

    request.name = kvd_binary(lock->claim.name);
    request.lease = kvd_lease_id(lock->claim.lease);
    request.hold = lock->hold;
    rc = kvd_request(lock->claim.part.client, &call, &arena, &res, err);
    *released = rc == 0 && res->released;
    arena_close(&arena);
    return rc;
}

static bool was_forced(struct kvd_lock *lock, int64_t timeout_ms)
{
    Kvd__V1__LockInspectRequest request = KVD__V1__LOCK_INSPECT_REQUEST__INIT;
    const Kvd__V1__LockInspectResponse *res;
    struct kvd_call call = {.method = &client_lock_inspect,
                            .message = &request.base,
                            .timeout_ms = timeout_ms,
                            .canceled = &kvd_never};
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    bool forced;

    request.name = kvd_binary(lock->claim.name);
    forced = kvd_ask(lock->claim.part.client, &call, &arena, &res, NULL) == 0 &&
             res->last_forced != NULL && res->last_forced->token == lock->claim.token;
    arena_close(&arena);
    return forced;
}

/* A repeated release finds no hold, just like the release of a lost one. So the release
 * is sent as a write with a request ID, whose retries return the first result. If that
 * result is not available, as before cluster version 6, the release is repeated and only
 * other evidence makes it a loss. */
static int release_hold(struct kvd_lock *lock, struct kvd_error *err)
{
    const struct client *client = lock->claim.part.client->inner;
    int64_t until_ms = clock_after(client_options_of(client)->command_timeout_ms);
    struct client_method once = client_lock_release;
    bool held = claim_left_ms(&lock->claim) > 0;
    bool released;
    int rc;

    once.repeatable = false;
    once.takes_id = true;
    rc = send_release(lock, &once, 0, &released, err);
    if (rc == KVD_UNKNOWN) {
        int64_t left_ms = i64_max(until_ms - clock_ms(), AGAIN_MIN_MS);

        rc = send_release(lock, &client_lock_release, left_ms, &released, err);
        released = released || (rc == 0 && held && !was_forced(lock, left_ms));
    }
    return rc == 0 && !released
               ? kvd_fail(err, KVD_LOST, "the lock was not held any more")
               : rc;
}

/* Frees a lock that was not acquired. */
static void give_up(struct kvd_lock *lock)
{
    bool outside = claim_disarm(&lock->claim);

    claim_withdraw(&lock->claim);
    CHECK(outside); /* no loss was told, as there was nothing to lose */
    free_lock(lock);
}

int kvd_lock_fail_busy(const Kvd__V1__AcquireResponse *res, struct kvd_bytes name,
                       struct kvd_error *err)
{
    const Kvd__V1__LockHold *holder = res->holder;
    int name_len = name.len < 100 ? (int)name.len : 100;

    if (holder == NULL || holder->owner == NULL) {
        return kvd_fail(err, KVD_BUSY, "the lock %.*s is held by another client",
                        name_len, (const char *)name.ptr);
    }
    return kvd_fail(err, KVD_BUSY,
                    "the lock %.*s is held by %.100s on %.100s, process %lld, with "
                    "token %lld; %u ahead in the wait queue",
                    name_len, (const char *)name.ptr, holder->owner->owner,
                    holder->owner->host, (long long)holder->owner->pid,
                    (long long)holder->token, res->place);
}

static int acquire(struct kvd_lock *lock, const struct kvd_lock_options *options,
                   struct kvd_error *err)
{
    Kvd__V1__AcquireRequest request = KVD__V1__ACQUIRE_REQUEST__INIT;
    Kvd__V1__LockOwner owner = KVD__V1__LOCK_OWNER__INIT;
    struct arena arena = {.max = LIMIT_CALL_ARENA};
    const Kvd__V1__AcquireResponse *res;
    struct kvd_identity identity;
    int64_t timeout_ms;
    int rc;

    kvd_identify(&identity);
    owner.owner = options->owner != NULL ? (char *)options->owner : identity.owner;
    owner.host = identity.host;
    owner.pid = getpid();
    request.name = kvd_binary(lock->claim.name);
    request.lease = kvd_lease_id(lock->claim.lease);
    request.hold = lock->hold;
    request.mode = (Kvd__V1__LockMode)options->mode;
    request.slots = options->slots;
    request.owner = &owner;
    if (options->wait_ms == 0 || options->wait_ms > CLOCK_WAIT_MAX_MS) {
        request.wait_ms = -1; /* as long as it takes */
    } else {
        request.wait_ms = options->wait_ms == KVD_TRY ? 0 : options->wait_ms;
    }
    timeout_ms = request.wait_ms > 0 ? request.wait_ms + GRACE_MS : request.wait_ms;
    rc = claim_settle(&lock->claim, timeout_ms, err);
    if (rc != 0) {
        return rc;
    }
    rc = claim_ask(&lock->claim, &client_lock_acquire, &request.base, timeout_ms, &arena,
                   &res, err);
    if (rc != 0 && (refusal_in_public(err) == REFUSAL_LOCK_LEFT ||
                    refusal_in_public(err) == REFUSAL_LEASE_NOT_FOUND)) {
        rc = err->code = KVD_LOST;
    }
    if (rc == 0 && !res->acquired) {
        rc = kvd_lock_fail_busy(res, lock->claim.name, err);
    }
    if (rc == 0) {
        lock->cluster = res->header != NULL ? res->header->cluster_id : 0;
        rc = claim_arm(&lock->claim, kvd_bytes_in(res->key), res->token,
                       res->header != NULL ? res->header->revision : res->token, err);
    }
    arena_close(&arena);
    return rc;
}

static int open_lock(struct kvd_client *client, struct kvd_bytes name,
                     const struct kvd_lock_options *options, struct kvd_lock **out,
                     struct kvd_error *err)
{
    struct claim_options claim = {.free = free_later};
    struct kvd_error unread;
    struct kvd_lock *lock;
    int rc;

    if (options->hold != NULL && strlen(options->hold) > HOLD_MAX) {
        return kvd_fail(err, KVD_INVALID, "a hold name must not exceed %d characters",
                        HOLD_MAX);
    }
    lock = mem_zero(sizeof(*lock));
    if (options->hold != NULL) {
        strcpy(lock->hold, options->hold);
    } else {
        random_hold(lock->hold);
    }
    claim.hold = lock->hold;
    claim.reusable = options->hold != NULL;
    claim.lease = options->lease;
    claim.ttl_s = options->ttl_s;
    claim.lost = options->lost;
    claim.lost_owner = options->lost_owner;
    rc = claim_open(&lock->claim, client, name, &claim, err);
    if (rc != 0) {
        free(lock);
        return rc;
    }
    rc = acquire(lock, options, err != NULL ? err : &unread);
    if (rc != 0) {
        give_up(lock);
        return rc;
    }
    *out = lock;
    return 0;
}

int kvd_lock_acquire(struct kvd_client *client, struct kvd_bytes name,
                     const struct kvd_lock_options *options, struct kvd_lock **out,
                     struct kvd_error *err)
{
    static const struct kvd_lock_options defaults;
    int rc = kvd_enter(client, err);

    if (rc == 0) {
        rc = open_lock(client, name, options != NULL ? options : &defaults, out, err);
        kvd_leave(client);
    }
    return rc;
}

void kvd_lock_give_scope(struct kvd_lock *lock)
{
    lock->scope = lock->claim.part.client;
}

/* ---- use ---- */

int64_t kvd_lock_token(const struct kvd_lock *lock)
{
    return lock->claim.token;
}

struct kvd_fence kvd_lock_fence(const struct kvd_lock *lock)
{
    return (struct kvd_fence){.lock = lock->claim.name, .token = lock->claim.token};
}

struct kvd_bytes kvd_lock_key(const struct kvd_lock *lock)
{
    return lock->claim.key;
}

int64_t kvd_lock_lease(const struct kvd_lock *lock)
{
    return kvd_lease_id(lock->claim.lease);
}

int64_t kvd_lock_revision(const struct kvd_lock *lock)
{
    return lock->claim.revision;
}

uint64_t kvd_lock_cluster(const struct kvd_lock *lock)
{
    return lock->cluster;
}

int64_t kvd_lock_left_ms(const struct kvd_lock *lock)
{
    return claim_left_ms((struct claim *)&lock->claim);
}

int kvd_lock_release(struct kvd_lock *lock, struct kvd_error *err)
{
    bool outside;
    int rc;

    rc = lock != NULL ? kvd_check_process(lock->claim.part.client, err) : 0;
    if (lock == NULL || rc != 0) {
        return rc;
    }
    outside = claim_disarm(&lock->claim);
    rc = release_hold(lock, err);
    claim_close(&lock->claim, NULL);
    kvd_close(lock->scope);
    if (outside) {
        free_lock(lock);
    }
    return rc;
}
