/* The time for which a renewal lets the client rely on its lease. */
#include "cli/lib/keepalive.h"

#include <stdatomic.h>

#include "cli/lib/socket.h"
#include "rpc.pb-c.h"
#include "script_server.h"

#define LEASE         77
#define FIRST_TTL_MS  120000
#define RENEWED_TTL_S 1000
#define MARGIN_MS     20
#define DELAY_MS      100

static atomic_llong arrived_ms; /* of the renewal */

TestSuite(keepalive, .timeout = 60);

static void renew_slowly(struct script_server *s, struct wire_call *call,
                         const char *path, struct slice message)
{
    Etcdserverpb__LeaseKeepAliveResponse res =
        ETCDSERVERPB__LEASE_KEEP_ALIVE_RESPONSE__INIT;

    if (strstr(path, "LeaseKeepAlive") == NULL) {
        wire_finish(call, GRPC_UNIMPLEMENTED, "unknown method");
        return;
    }
    atomic_store(&arrived_ms, clock_ms());
    usleep(DELAY_MS * 1000);
    res.id = LEASE;
    res.ttl = RENEWED_TTL_S;
    script_send(call, &res.base);
}

static void on_lost(struct kept *kept, const struct err *why)
{
    cr_assert_fail("%s", why->text);
}

/* The server may restart the TTL as soon as the request arrives. */
Test(keepalive, a_delayed_reply_does_not_extend_the_lease)
{
    const int64_t usable_ms = RENEWED_TTL_S * 1000 - MARGIN_MS;
    struct kept kept = {.id = LEASE, .margin_ms = MARGIN_MS, .lost = on_lost};
    struct endpoint endpoint;
    const struct client_options options = {.endpoints = &endpoint,
                                           .n_endpoints = 1,
                                           .fixed = true,
                                           .dial_timeout_ms = 20000,
                                           .command_timeout_ms = 20000};
    int64_t began_ms = clock_ms();
    struct script_server server;
    struct client *client;
    struct keeper *keeper;
    int64_t now_ms, left_ms;
    char address[32];

    script_start_heard(&server, renew_slowly);
    (void)snprintf(address, sizeof(address), "127.0.0.1:%d", server.port);
    cr_assert_eq(endpoint_parse(address, &endpoint, NULL), 0);
    cr_assert_eq(client_open(&options, &client, NULL), 0);
    keeper = keeper_new(client);

    keeper_add(keeper, &kept, FIRST_TTL_MS, began_ms - FIRST_TTL_MS / 2); /* due now */
    do {
        usleep(1000);
        now_ms = clock_ms();
        left_ms = keeper_left_ms(&kept);
    } while (left_ms <= FIRST_TTL_MS);

    cr_assert_leq(now_ms + left_ms, atomic_load(&arrived_ms) + usable_ms);
    cr_assert_geq(clock_ms() + left_ms, began_ms + usable_ms);
    keeper_remove(&kept);
    keeper_free(keeper);
    client_close(client);
    script_stop(&server);
}
