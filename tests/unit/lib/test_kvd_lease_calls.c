/* Opening, adopting, losing and leaving leases. Nothing here depends on the machine's
 * speed; test_kvd_lease.c has the tests that set the clock. */
#include <criterion/criterion.h>
#include <glob.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>

#include "cli/lib/kvd.h"
#include "cli/lib/socket.h"
#include "rpc.pb-c.h"
#include "script_server.h"

TestSuite(kvd_lease_calls, .timeout = 60);

static struct script_server server;
static struct kvd_client *client;
static struct kvd_error err;
static bool grants_short;
static atomic_int n_revocations;

/* Lease 77 lasts longer than any test. No other lease can be renewed. */
static void serve(struct script_server *s, struct wire_call *call, const char *path,
                  struct slice message)
{
    Etcdserverpb__LeaseGrantResponse grant = ETCDSERVERPB__LEASE_GRANT_RESPONSE__INIT;
    Etcdserverpb__LeaseKeepAliveResponse renewal =
        ETCDSERVERPB__LEASE_KEEP_ALIVE_RESPONSE__INIT;

    if (strstr(path, "LeaseGrant") != NULL) {
        grant.id = grants_short ? 78 : 77;
        grant.ttl = grants_short ? 1 : 9000;
        script_send(call, &grant.base);
    } else if (strstr(path, "LeaseKeepAlive") != NULL) {
        renewal.ttl = slice_eq(message, slice_str("\x08\x4d")) ? 9000 : 0; /* ID 77 */
        script_send(call, &renewal.base);
    } else if (strstr(path, "LeaseRevoke") != NULL) {
        atomic_fetch_add(&n_revocations, 1);
        wire_send(call, slice_of("", 0));
    } else {
        wire_finish(call, GRPC_UNIMPLEMENTED, "unknown method");
        return;
    }
    wire_finish(call, GRPC_OK, NULL);
}

static void open_client(void)
{
    char endpoints[32];
    const struct kvd_options options = {
        .endpoints = endpoints, .timeout_ms = 20000, .dial_timeout_ms = 20000};

    script_start_heard(&server, serve);
    (void)snprintf(endpoints, sizeof(endpoints), "127.0.0.1:%d", server.port);
    cr_assert_eq(kvd_open(&options, &client, &err), 0);
}

static void on_lost(void *owner, const struct kvd_error *why)
{
    err = *why;
    sem_post(owner);
}

Test(kvd_lease_calls, a_loss_is_reported_with_its_cause)
{
    sem_t reported;
    const struct kvd_lease_options options = {
        .ttl_s = 1, .lost = on_lost, .owner = &reported};
    struct kvd_lease *lease;

    sem_init(&reported, 0, 0);
    grants_short = true;
    open_client();
    cr_assert_eq(kvd_lease_open(client, &options, &lease, NULL), 0);
    cr_assert_eq(sem_timedwait(&reported, &(struct timespec){.tv_sec = time(NULL) + 30}),
                 0);
    cr_expect_eq(err.code, KVD_LOST);
    cr_expect_not_null(strstr(err.text, "lease 000000000000004e"), "%s", err.text);
    cr_expect_eq(kvd_lease_left_ms(lease), 0);
    cr_expect_eq(kvd_lease_close(lease, NULL), 0);
    kvd_close(client);
    script_stop(&server);
    cr_expect_gt(atomic_load(&n_revocations), 0);
}

static size_t count_threads(void)
{
    glob_t found;
    size_t n;

    cr_assert_eq(glob("/proc/self/task/*", 0, NULL, &found), 0);
    n = found.gl_pathc;
    globfree(&found);
    return n;
}

static void leave_and_close(void *owner, const struct kvd_error *why)
{
    struct kvd_lease *_Atomic *lease = owner;

    while (atomic_load(lease) == NULL) {
        usleep(1000);
    }
    kvd_lease_leave(atomic_load(lease));
    kvd_close(client);
}

/* The library's threads end when the client and its last lease have been freed. */
Test(kvd_lease_calls, a_callback_may_free_its_lease_and_the_client)
{
    struct kvd_lease *_Atomic shared = NULL;
    const struct kvd_lease_options options = {
        .ttl_s = 1, .lost = leave_and_close, .owner = (void *)&shared};
    size_t n_threads = count_threads() + 1; /* with the server's */
    int64_t limit_ms = clock_ms() + 30000;
    struct kvd_lease *lease;

    grants_short = true;
    open_client();
    cr_assert_eq(kvd_lease_open(client, &options, &lease, NULL), 0);
    atomic_store(&shared, lease);
    while (count_threads() > n_threads) {
        cr_assert_lt(clock_ms(), limit_ms, "the library's threads still run");
        usleep(10000);
    }
    script_stop(&server);
}

Test(kvd_lease_calls, an_adopted_lease_can_be_left_without_revoking_it)
{
    struct kvd_lease_options options = {.id = 78, .margin_ms = 4000000};
    struct kvd_lease *lease = NULL;
    int64_t began_ms = clock_ms();

    open_client();
    cr_assert_eq(kvd_lease_adopt(client, &options, &lease, &err), KVD_NOT_FOUND);
    cr_assert_null(lease);
    kvd_lease_leave(NULL);
    cr_assert_eq(kvd_lease_close(NULL, &err), 0);
    options.id = 77;
    cr_assert_eq(kvd_lease_adopt(client, &options, &lease, &err), 0, "%s", err.text);
    cr_assert_eq(kvd_lease_ttl_s(lease), 9000);
    cr_assert_leq(kvd_lease_left_ms(lease), 5000000);
    cr_assert_geq(kvd_lease_left_ms(lease), 5000000 - 60000 - (clock_ms() - began_ms));
    kvd_lease_leave(lease);
    kvd_close(client);
    script_stop(&server);
    cr_assert_eq(atomic_load(&n_revocations), 0);
}

/* A replayed grant could be so old that the lease has expired since. */
Test(kvd_lease_calls, a_grant_has_no_request_id_if_a_new_lease_would_do)
{
    const struct kvd_lease_options chosen = {.id = 77};
    struct kvd_lease *lease;

    for (int has_id = 0; has_id < 2; has_id++) {
        open_client();
        server.issues_ids = true;
        cr_assert_eq(kvd_lease_open(client, has_id ? &chosen : NULL, &lease, &err), 0);
        kvd_lease_leave(lease);
        kvd_close(client);
        script_stop(&server);
        cr_expect_eq(server.n_issued > 0, has_id);
    }
}
