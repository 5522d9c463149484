/* Normal flow: a lease, the call that waits for the grant, then monitoring of the hold
 * (hold_monitor.h). */
#include "cli/lib/claim.h"

#include <stdio.h>
#include <time.h>

#include "api/status.h"
#include "base/limits.h"
#include "base/minmax.h"
#include "cli/lib/refusal.h"
#include "cli/lib/socket.h"
#include "cli/lib/withdrawal.h"

#define UNDO_MS    500 /* for which a canceled caller waits for the withdrawal */
#define SETTLE_MS  20
#define REDIAL_MS  250
#define MONITOR_MS 100 /* delay of the monitor when no callback waits for a loss */

/* ---- losses, on the I/O thread ---- */

static void lose(struct claim *claim, const struct err *why)
{
    if (atomic_load(&claim->lost)) {
        return;
    }
    claim->why = *why;
    atomic_store(&claim->lost, true);
    claim_wake(claim);
    client_cancel(claim->part.client->inner);
    if (claim->armed) {
        kvd_warning_raise(&claim->warning, why);
    }
}

static void on_lease_lost(struct kvd_lease_user *user, const struct err *why)
{
    lose(container_of(user, struct claim, user), why);
}

static void on_hold_lost(struct hold_monitor *monitor, const struct err *why)
{
    lose(container_of(monitor, struct claim, monitor), why);
}

static void stop_monitor(void *arg)
{
    hold_monitor_stop(arg);
}

/* Who holds it goes on, also when the client is canceled. */
static void give_up_waiting(void *arg)
{
    struct claim *claim = arg;
    struct err why;

    if (!claim->armed) {
        err_set(&why, ERR_CANCELED, "canceled while waiting for %.*s",
                (int)(claim->name.len < 100 ? claim->name.len : 100),
                (const char *)claim->name.ptr);
        lose(claim, &why);
    }
}

/* ---- from other threads ---- */

static void on_cancel(struct kvd_part *part)
{
    io_run(client_io(part->client->inner), give_up_waiting,
           container_of(part, struct claim, part));
}

/* The lease is not kept alive any more; nobody is told. */
static void on_stop(struct kvd_part *part)
{
    struct claim *claim = container_of(part, struct claim, part);

    io_run(client_io(part->client->inner), stop_monitor, &claim->monitor);
}

static void init_sleep(struct claim *claim)
{
    pthread_condattr_t attributes;

    pthread_mutex_init(&claim->mutex, NULL);
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(&claim->changed, &attributes);
    pthread_condattr_destroy(&attributes);
}

int claim_open(struct claim *claim, struct kvd_client *client, struct kvd_bytes name,
               const struct claim_options *options, struct kvd_error *err)
{
    static const struct kvd_part_events events = {on_cancel, on_stop};
    struct kvd_lease_options lease = {.ttl_s = options->ttl_s};
    int rc = 0;

    *claim = (struct claim){.lease = options->lease,
                            .election = options->election,
                            .hold = options->hold,
                            .reusable = options->reusable || options->election};
    claim->user.lost = on_lease_lost;
    kvd_warning_init(&claim->warning, client, options->lost, options->lost_owner,
                     options->free);
    if (name.len > LIMIT_CLIENT_SEND / 2) {
        return kvd_fail(err, KVD_TOO_BIG, "the name is too long (%zu bytes)", name.len);
    }
    if (options->lost != NULL && kvd_start_callbacks(client->warnings, err) != 0) {
        return KVD_SYSTEM;
    }
    arena_init(&claim->arena, LIMIT_CLIENT_SEND);
    claim->name = kvd_copy(&claim->arena, name);
    if (claim->lease == NULL) {
        claim->own_lease = true;
        rc = kvd_lease_open(client, &lease, &claim->lease, err);
    }
    if (rc != 0) {
        arena_close(&claim->arena);
        return rc;
    }
    init_sleep(claim);
    kvd_part_open(&claim->part, client, &events);
    kvd_lease_use(claim->lease, &claim->user);
    return 0;
}

static int explain_loss(const struct claim *claim, struct kvd_error *err)
{
    return kvd_fail(err, claim->why.code == ERR_CANCELED ? KVD_CANCELED : KVD_LOST, "%s",
                    claim->why.text);
}

static struct queue_entry entry_of(const struct claim *claim)
{
    return (struct queue_entry){claim->name, kvd_lease_id(claim->lease), claim->hold};
}

int claim_settle(struct claim *claim, int64_t timeout_ms, struct kvd_error *err)
{
    const struct kvd_client *client = claim->part.client;
    int64_t usual_ms = client_options_of(client->inner)->command_timeout_ms;
    int64_t until_ms =
        timeout_ms < 0 ? INT64_MAX : clock_after(timeout_ms > 0 ? timeout_ms : usual_ms);

    while (!withdrawals_settle(client->root->withdrawals, entry_of(claim), until_ms,
                               &claim->lost)) {
        if (atomic_load(&claim->lost)) {
            return explain_loss(claim, err);
        }
        if (clock_ms() >= until_ms) {
            return kvd_fail(err, KVD_TIMEOUT,
                            "no member has removed the previous wait of this lease yet");
        }
        claim_sleep(claim, clock_ms() + SETTLE_MS);
    }
    claim->may_be_queued = claim->reusable;
    return 0;
}

/* A member undoes an Acquire that is canceled on its connection, but not a Txn. */
static void note_attempts(struct claim *claim, const struct client_request *request,
                          int rc)
{
    bool unanswered = rc != 0 && request->tries > 0 && request->grpc_code == 0;

    claim->may_be_queued |= request->tries > 0;
    if (request->method == &client_lock_acquire) {
        claim->in_doubt |= request->interrupted;
    } else if (request->method->takes_id) {
        claim->in_doubt |= unanswered;
    }
}

/* A timeout can be that of one attempt or of a login, before the caller's. */
static bool is_outage(int rc, const struct client_request *request)
{
    return rc == KVD_NETWORK || rc == KVD_TIMEOUT ||
           (rc == KVD_REFUSED && (request->grpc_code == GRPC_UNAVAILABLE ||
                                  request->grpc_code == GRPC_DEADLINE_EXCEEDED));
}

/* The keys are under NAME/, so a permission for the name itself does not suffice. */
static void explain_denial(const struct claim *claim, struct kvd_error *err)
{
    size_t len = strlen(err->text);

    snprintf(err->text + len, sizeof(err->text) - len,
             "; the %s needs readwrite permission on the prefix %.*s/",
             claim->election ? "election" : "lock",
             (int)i64_min((int64_t)claim->name.len, 100), (const char *)claim->name.ptr);
    err_one_line(err->text);
}

int claim_ask(struct claim *claim, const struct client_method *method,
              const ProtobufCMessage *message, int64_t timeout_ms, struct arena *arena,
              void *reply, struct kvd_error *err)
{
    struct client_request request = {.method = method,
                                     .message = message,
                                     .timeout_ms = timeout_ms,
                                     .patient = timeout_ms != 0 && !claim->election,
                                     .canceled = &claim->lost};
    int64_t until_ms = timeout_ms < 0 ? INT64_MAX : clock_after(timeout_ms);
    int rc;

    /* While its lease lives, a waiter keeps its place through an outage. */
    for (;;) {
        rc = kvd_request(claim->part.client, &request, arena, reply, err);
        note_attempts(claim, &request, rc);
        if (!is_outage(rc, &request) || clock_ms() + REDIAL_MS >= until_ms) {
            break;
        }
        claim_sleep(claim, clock_ms() + REDIAL_MS);
        request.timeout_ms = timeout_ms < 0 ? -1 : i64_max(until_ms - clock_ms(), 1);
    }
    if (rc == KVD_REFUSED && err != NULL &&
        refusal_of(request.text) == REFUSAL_PERMISSION_DENIED) {
        explain_denial(claim, err);
    }
    return rc != 0 && atomic_load(&claim->lost) ? explain_loss(claim, err) : rc;
}

bool claim_sleep(struct claim *claim, int64_t until_ms)
{
    int64_t left_ms = until_ms - clock_ms();
    struct timespec until;
    bool woken;

    if (left_ms <= 0) {
        return false;
    }
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_nsec += left_ms % 1000 * 1000000;
    until.tv_sec += left_ms / 1000 + until.tv_nsec / 1000000000;
    until.tv_nsec %= 1000000000;
    pthread_mutex_lock(&claim->mutex);
    while (!claim->woken && !atomic_load(&claim->lost) &&
           pthread_cond_timedwait(&claim->changed, &claim->mutex, &until) == 0) {
    }
    woken = claim->woken;
    claim->woken = false;
    pthread_mutex_unlock(&claim->mutex);
    return woken && !atomic_load(&claim->lost);
}

void claim_wake(void *claim)
{
    struct claim *sleeper = claim;

    pthread_mutex_lock(&sleeper->mutex);
    sleeper->woken = true;
    pthread_cond_signal(&sleeper->changed);
    pthread_mutex_unlock(&sleeper->mutex);
}

static void arm(void *arg)
{
    struct claim *claim = arg;

    claim->armed = !atomic_load(&claim->lost);
    if (claim->armed) {
        claim->monitor = (struct hold_monitor){.client = claim->part.client->inner,
                                               .name = claim->name,
                                               .key = claim->key,
                                               .token = claim->token,
                                               .revision = claim->revision,
                                               .lease = kvd_lease_id(claim->lease),
                                               .election = claim->election,
                                               .lost = on_hold_lost};
        hold_monitor_start(&claim->monitor, claim->warning.lost != NULL ? 0 : MONITOR_MS);
    }
}

int claim_arm(struct claim *claim, struct kvd_bytes key, int64_t token, int64_t revision,
              struct kvd_error *err)
{
    claim->key = kvd_copy(&claim->arena, key);
    claim->token = token;
    claim->revision = revision;
    io_run(client_io(claim->part.client->inner), arm, claim);
    return claim->armed ? 0 : explain_loss(claim, err);
}

struct kept_value {
    struct claim *claim;
    struct kvd_bytes value;
    int64_t revision;
};

static void keep_value(void *arg)
{
    const struct kept_value *kept = arg;

    hold_monitor_keep_value(&kept->claim->monitor, kept->value, kept->revision);
}

void claim_keep_value(struct claim *claim, struct kvd_bytes value, int64_t revision)
{
    io_run(client_io(claim->part.client->inner), keep_value,
           &(struct kept_value){claim, value, revision});
}

int64_t claim_left_ms(struct claim *claim)
{
    return atomic_load(&claim->lost) ? 0 : kvd_lease_left_ms(claim->lease);
}

bool claim_disarm(struct claim *claim)
{
    kvd_part_closing(&claim->part);
    kvd_lease_use_no_more(claim->lease, &claim->user);
    io_run(client_io(claim->part.client->inner), stop_monitor, &claim->monitor);
    return kvd_warning_remove(&claim->warning);
}

static void free_resources(struct claim *claim)
{
    kvd_lease_let_go(claim->lease);
    pthread_cond_destroy(&claim->changed);
    pthread_mutex_destroy(&claim->mutex);
    arena_close(&claim->arena);
}

void claim_withdraw(struct claim *claim)
{
    const struct kvd_client *client = claim->part.client;
    bool canceled = atomic_load(&claim->lost) && claim->why.code == ERR_CANCELED;
    struct withdrawal_options options = {
        .entry = entry_of(claim),
        .revokes = claim->own_lease,
        .reusable = claim->reusable,
        .in_doubt = claim->in_doubt,
        .wait_ms =
            canceled ? UNDO_MS : client_options_of(client->inner)->command_timeout_ms};

    if (claim->own_lease) {
        kvd_lease_leave(claim->lease);
    }
    if (claim->own_lease || claim->may_be_queued) {
        withdrawals_add(client->root->withdrawals, &options);
    }
    free_resources(claim);
}

int claim_close(struct claim *claim, struct kvd_error *err)
{
    int rc = claim->own_lease ? kvd_lease_end(claim->lease, 0, err) : 0;

    free_resources(claim);
    return rc;
}
