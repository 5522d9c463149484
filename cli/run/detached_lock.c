/* Grants a lease, tries the lock every second, renews the lease and prints the fence.
 *
 * It never queues, because a killed waiter would block the lock for its whole TTL. All
 * tries share the lease and the hold ID, so a try finds a grant whose reply was lost. */
#include "cli/run/detached_lock.h"

#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "cli/command.h"
#include "cli/lib/kvd_parts.h"
#include "cli/lib/refusal.h"
#include "cli/lib/socket.h"
#include "cli/print/print_ops.h"

#define RETRY_MS 1000

struct detached_lock {
    const struct held_lock_options *options;
    struct kvd_client *client;
    struct kvd_lease *lease;
    int64_t token;
    bool may_be_held; /* a try was granted, or got no answer */
};

static int acquire(struct detached_lock *lock, struct kvd_error *error)
{
    const struct held_lock_options *options = lock->options;
    Kvd__V1__AcquireRequest request = KVD__V1__ACQUIRE_REQUEST__INIT;
    Kvd__V1__LockOwner owner = KVD__V1__LOCK_OWNER__INIT;
    struct client_request call = {.method = &client_lock_acquire,
                                  .message = &request.base};
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    const Kvd__V1__AcquireResponse *res;
    struct kvd_identity identity;
    int rc;

    kvd_identify(&identity);
    owner.owner = mem_printf("%s (detached)",
                             options->owner != NULL ? options->owner : identity.owner);
    owner.host = identity.host;
    owner.pid = getpid();
    request.name = api_bytes(slice_str(options->name));
    request.lease = kvd_lease_id(lock->lease);
    request.hold = (char *)DETACHED_HOLD;
    request.owner = &owner;
    rc = kvd_request(lock->client, &call, &arena, &res, error);
    if (rc == 0 && res->acquired) {
        lock->token = res->token;
    } else if (rc == 0) {
        rc = kvd_lock_fail_busy(res, kvd_str(options->name), error);
    }
    lock->may_be_held |=
        rc == 0 || call.tries > 1 || (call.tries == 1 && held_lock_is_outage(rc, error));
    free(owner.owner);
    arena_close(&arena);
    return rc;
}

/* The renewal makes the TTL count from the grant. */
static int try_once(struct detached_lock *lock, struct kvd_error *error)
{
    const struct kvd_lease_options options = {.ttl_s = lock->options->ttl_s};
    int64_t ttl_s;
    int rc = 0;

    if (lock->lease == NULL) {
        rc = kvd_lease_open(lock->client, &options, &lock->lease, error);
    }
    rc = rc == 0 ? acquire(lock, error) : rc;
    if (rc != 0) {
        return rc;
    }
    return kvd_lease_renew(lock->client, kvd_lease_id(lock->lease), &ttl_s, error);
}

/* Returns the number of a terminating signal that arrives in this time, or 0. */
static int await_signal(struct signals *signals, int64_t wait_ms)
{
    struct pollfd ready = {.fd = signals->fd, .events = POLLIN};
    int number;

    poll(&ready, 1, (int)wait_ms);
    while ((number = signals_next(signals)) != 0 && !signals_ends(number)) {
        if (number == SIGTSTP) {
            (void)raise(SIGSTOP);
        }
    }
    return number;
}

static enum exit_code explain(int rc, const struct kvd_error *error, struct err *err)
{
    if (rc == KVD_UNSUPPORTED) {
        return command_fail(err, EXIT_ERROR,
                            "--detach needs a kvd server: this server lacks kvd's lock "
                            "service");
    }
    err_from_public(err, rc, error);
    if (rc == KVD_NOT_FOUND) {
        err_prefix(err, rc, "the lock's lease has expired or was revoked");
        return EXIT_LOST;
    }
    return held_lock_is_outage(rc, error) ? EXIT_CONNECTION : session_kvd_exit_code(rc);
}

static enum exit_code keep_trying(struct detached_lock *lock, struct signals *signals,
                                  struct err *err)
{
    int64_t until_ms = clock_after(i64_max(lock->options->wait_ms, 0));

    for (;;) {
        struct kvd_error error = {0};
        int rc = try_once(lock, &error);
        int64_t left_ms = until_ms - clock_ms();
        bool again = left_ms > 0 && (rc == KVD_BUSY || held_lock_is_outage(rc, &error));
        int number = await_signal(signals, again ? i64_min(left_ms, RETRY_MS) : 0);

        if (number != 0) {
            return (enum exit_code)(128 + number);
        }
        if (!again) {
            return rc == 0 ? EXIT_OK : explain(rc, &error, err);
        }
    }
}

static void print_fence(struct printer *p, const struct detached_lock *lock)
{
    char *fence = mem_printf("%s:%" PRId64, lock->options->name, lock->token);

    if (print_json_open(p, NULL)) {
        print_json_bytes(p, "fence", "fence_base64", api_bytes(slice_str(fence)));
        json_id(&p->json, "lease", "lease_hex", (uint64_t)kvd_lease_id(lock->lease));
        print_json_close(p);
    } else {
        fprintf(p->out, "%s\n", fence);
    }
    free(fence);
}

/* Revokes the lease after the failure that code and err describe. */
static enum exit_code give_up(struct detached_lock *lock, enum exit_code code,
                              struct err *err)
{
    uint64_t id = (uint64_t)kvd_lease_id(lock->lease);
    struct kvd_error error;
    int rc = kvd_lease_close(lock->lease, &error);

    if (rc == 0 || rc == KVD_NOT_FOUND || !lock->may_be_held) {
        return code;
    }
    if (err->text[0] == '\0') {
        err_from_public(err, rc, &error);
    }
    err_prefix(err, err->code,
               "the lock may be held (to release it, run kvctl lease revoke %016" PRIx64
               ")",
               id);
    return EXIT_OUTCOME;
}

enum exit_code detached_lock_take(struct session *session,
                                  const struct held_lock_options *options,
                                  struct err *err)
{
    struct detached_lock lock = {.options = options};
    struct signals signals;
    enum exit_code code = exit_code_of(signals_open(&signals, err));

    code = code == EXIT_OK ? session_kvd(session, &lock.client, err) : code;
    code = code == EXIT_OK ? keep_trying(&lock, &signals, err) : code;
    if (code == EXIT_OK) {
        print_fence(&session->printer, &lock);
        code = session_flush(session, err);
    }
    if (code != EXIT_OK && lock.lease != NULL) {
        return give_up(&lock, code, err);
    }
    kvd_lease_leave(lock.lease);
    return code;
}
