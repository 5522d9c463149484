/* Leases by the client's own clock: when they are renewed, and when their loss is told.
 * The tests set that clock, so nothing depends on the machine's speed. */
#include <criterion/criterion.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <time.h>

#include "api/decode.h"
#include "cli/lib/kvd.h"
#include "cli/lib/kvd_parts.h"
#include "cli/lib/socket.h"
#include "rpc.pb-c.h"
#include "script_server.h"

#define BEGAN_MS    1000000
#define INTERVAL_MS 666  /* between renewals: a third of the TTL of 2 s */
#define OVERDUE_MS  333  /* a sixth of the TTL */
#define USABLE_MS   1600 /* the TTL without the margin, which is a fifth of it */

static struct script_server a, b;
static struct kvd_client *client;
static struct kvd_error err;
static atomic_llong lost_ms; /* 0: not told */
static atomic_int n_renewals;
static int answers;          /* to so many renewals */
static int ttl_s;            /* in these answers */
static atomic_int n_ignored; /* renewals */
static atomic_llong now_ms = BEGAN_MS;
static atomic_bool timers_ran;

/* Overrides libc's function for the clock of clock_ms. */
int clock_gettime(clockid_t clock, struct timespec *time)
{
    int64_t ms = atomic_load(&now_ms);

    if (clock != CLOCK_BOOTTIME) {
        return (int)syscall(SYS_clock_gettime, clock, time);
    }
    *time = (struct timespec){.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000};
    return 0;
}

static void on_last_timer(struct io_task *task)
{
    atomic_store(&timers_ran, true);
}

static void add_last_timer(void *task)
{
    io_set_timer(client_io(kvd_inner(client)), task, clock_ms());
}

/* Returns when the timers that are due by then have run. */
static void advance(int64_t ms)
{
    static struct io_task last = {.run = on_last_timer};

    atomic_store(&timers_ran, false);
    atomic_fetch_add(&now_ms, ms);
    io_run(client_io(kvd_inner(client)), add_last_timer, &last);
    AWAIT(atomic_load(&timers_ran));
}

static void on_lost(void *owner, const struct kvd_error *why)
{
    (void)owner;
    cr_assert_eq(why->code, KVD_LOST);
    atomic_store(&lost_ms, clock_ms());
}

static void open_client(script_cb first, script_cb second)
{
    struct kvd_options options = {.timeout_ms = 10000};
    char endpoints[60];

    script_start_heard(&a, first);
    snprintf(endpoints, sizeof(endpoints), "127.0.0.1:%d", a.port);
    if (second != NULL) {
        script_start_heard(&b, second);
        snprintf(endpoints, sizeof(endpoints), "127.0.0.1:%d,127.0.0.1:%d", a.port,
                 b.port);
    }
    options.endpoints = endpoints;
    cr_assert_eq(kvd_open(&options, &client, &err), 0);
}

static void serve(struct script_server *s, struct wire_call *call, const char *path,
                  struct slice message)
{
    (void)s;
    (void)message;
    if (strstr(path, "LeaseGrant") != NULL) {
        Etcdserverpb__LeaseGrantResponse res = ETCDSERVERPB__LEASE_GRANT_RESPONSE__INIT;

        res.id = 77;
        res.ttl = 2;
        script_send(call, &res.base);
        wire_finish(call, GRPC_OK, NULL);
    } else if (strstr(path, "LeaseKeepAlive") != NULL) {
        Etcdserverpb__LeaseKeepAliveResponse res =
            ETCDSERVERPB__LEASE_KEEP_ALIVE_RESPONSE__INIT;

        if (atomic_fetch_add(&n_renewals, 1) < answers) {
            res.id = 77;
            res.ttl = ttl_s;
            script_send(call, &res.base);
        }
    } else {
        wire_finish(call, GRPC_NOT_FOUND, "etcdserver: requested lease not found");
    }
}

static struct kvd_lease *open_lease(void)
{
    struct kvd_lease_options options = {.ttl_s = 2, .lost = on_lost};
    struct kvd_lease *lease;

    cr_assert_eq(kvd_lease_open(client, &options, &lease, &err), 0, "%s", err.text);
    cr_assert_eq(kvd_lease_id(lease), 77);
    return lease;
}

static void expect_renewal(struct kvd_lease *lease)
{
    advance(INTERVAL_MS);
    AWAIT(kvd_lease_left_ms(lease) == USABLE_MS);
}

static void expect_loss(struct kvd_lease *lease)
{
    advance(USABLE_MS - 1);
    cr_assert_eq(kvd_lease_left_ms(lease), 1);
    cr_assert_eq(atomic_load(&lost_ms), 0);
    advance(1);
    AWAIT(atomic_load(&lost_ms) != 0);
    cr_assert_eq(kvd_lease_left_ms(lease), 0);
}

Test(kvd_lease, the_loss_is_told_a_margin_before_the_lease_can_have_ended)
{
    struct kvd_lease *lease;

    open_client(serve, NULL); /* which answers no renewal */
    lease = open_lease();

    expect_loss(lease);

    kvd_lease_close(lease, NULL);
    kvd_close(client);
    script_stop(&a);
}

Test(kvd_lease, renewals_that_are_answered_move_the_loss)
{
    struct kvd_lease *lease;

    answers = 3;
    ttl_s = 2;
    open_client(serve, NULL);
    lease = open_lease();
    for (int i = 0; i < answers; i++) {
        expect_renewal(lease);
    }

    expect_loss(lease);

    kvd_lease_close(lease, NULL);
    kvd_close(client);
    script_stop(&a);
}

Test(kvd_lease, an_answer_without_time_left_is_told_at_once)
{
    struct kvd_lease *lease;

    answers = 100;
    ttl_s = 0;
    open_client(serve, NULL);
    lease = open_lease();
    advance(INTERVAL_MS);

    AWAIT(atomic_load(&lost_ms) != 0);
    cr_assert_eq(kvd_lease_close(lease, &err), KVD_NOT_FOUND);
    kvd_close(client);
    script_stop(&a);
}

static void grant_only(struct script_server *s, struct wire_call *call, const char *path,
                       struct slice message)
{
    if (strstr(path, "LeaseGrant") != NULL) {
        serve(s, call, path, message);
    } else if (strstr(path, "LeaseKeepAlive") != NULL) {
        atomic_fetch_add(&n_ignored, 1);
    }
}

Test(kvd_lease, a_renewal_that_is_not_answered_is_asked_for_elsewhere)
{
    struct kvd_lease *lease;

    answers = 100;
    ttl_s = 2;
    open_client(grant_only, serve);
    lease = open_lease();
    advance(INTERVAL_MS);
    AWAIT(atomic_load(&n_ignored) == 1);
    advance(OVERDUE_MS);

    AWAIT(kvd_lease_left_ms(lease) == USABLE_MS);
    for (int i = 0; i < 3; i++) {
        expect_renewal(lease);
    }
    cr_assert_eq(atomic_load(&lost_ms), 0);
    kvd_lease_close(lease, NULL);
    kvd_close(client);
    script_stop(&a);
    script_stop(&b);
}

Test(kvd_lease, nothing_is_told_after_close)
{
    struct kvd_lease *lease;

    open_client(serve, NULL);
    lease = open_lease();
    kvd_lease_close(lease, NULL);
    advance(2200);
    usleep(100000); /* for the thread that would report it */

    cr_assert_eq(atomic_load(&lost_ms), 0);
    kvd_close(client);
    script_stop(&a);
}
