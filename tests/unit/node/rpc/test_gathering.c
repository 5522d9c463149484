/* Which renewals wait for others, and for how long. */
#include "tests/unit/node/leases.h"

#define LEASE      7
#define OTHER      8
#define AT_ONCE_MS 10

static void open_one(void)
{
    open_leases(1);
    members[1].config.batch_renewals = true;
    cr_assert_eq(grant(OTHER, 100), GRPC_OK);
    keep_at(1, false);
}

TestSuite(gathering, .init = open_one, .fini = close_leases);

static void renew_other(const char *const *metadata)
{
    Etcdserverpb__LeaseKeepAliveRequest req =
        ETCDSERVERPB__LEASE_KEEP_ALIVE_REQUEST__INIT;

    req.id = OTHER;
    begin_with("/etcdserverpb.Lease/LeaseKeepAlive", &req,
               &etcdserverpb__lease_keep_alive_response__descriptor, 20000, metadata);
    cr_assert_eq(wait_answer(), GRPC_OK);
}

/* The latency of a renewal that closely follows another client's. */
static uint64_t latency_ms(void)
{
    uint64_t began;

    renew_other(NULL);
    began = sim_world_now(world);
    cr_assert_gt(keep_once(LEASE), 0);
    return (sim_world_now(world) - began) / SIM_MS;
}

static void check_routine_wait(int64_t ttl_s, uint64_t wait_ms)
{
    uint64_t took_ms;

    cr_assert_eq(grant(LEASE, ttl_s), GRPC_OK);
    keep_once(LEASE);
    run_ms(ttl_s * 1000 / 3);
    took_ms = latency_ms();
    cr_assert(took_ms + AT_ONCE_MS >= wait_ms && took_ms <= wait_ms + AT_ONCE_MS, "%d ms",
              (int)took_ms);
}

Test(gathering, the_minimum_ttl_waits_for_a_fortieth)
{
    check_routine_wait(2, 50);
}

Test(gathering, a_long_ttl_waits_for_a_quarter_of_a_second)
{
    check_routine_wait(30, 250);
}

Test(gathering, first_sequential_and_late_renewals_do_not_wait)
{
    cr_assert_eq(grant(LEASE, 10), GRPC_OK);
    cr_assert_leq(latency_ms(), AT_ONCE_MS);
    cr_assert_leq(latency_ms(), AT_ONCE_MS);
    run_ms(5500);
    cr_assert_leq(latency_ms(), AT_ONCE_MS);
}

/* The latency of a new stream's renewal on a connection that was idle. */
static uint64_t single_call_ms(const char *key, const char *value)
{
    uint64_t began;

    members[1].config.batch_renewals = false;
    cr_assert_eq(grant(LEASE, 10), GRPC_OK);
    renew_other(NULL);
    run_ms(3000);
    keep_once(LEASE);
    began = sim_world_now(world);
    renew_other((const char *[]){key, value, NULL});
    return (sim_world_now(world) - began) / SIM_MS;
}

Test(gathering, a_single_call_does_not_wait)
{
    cr_assert_leq(single_call_ms(NULL, NULL), AT_ONCE_MS);
}

Test(gathering, a_single_call_waits_if_its_client_allows_it)
{
    cr_assert_geq(single_call_ms("kvd-background", "true"), 250 - AT_ONCE_MS);
}

Test(gathering, a_json_request_does_not_wait)
{
    cr_assert_leq(single_call_ms("grpcgateway-accept", "*/*"), AT_ONCE_MS);
}

Test(gathering, an_open_stream_does_not_wait_without_the_option)
{
    members[1].config.batch_renewals = false;
    check_routine_wait(30, 0);
}

/* The client spends as long on each of four other connections as on this one. */
Test(gathering, the_waits_of_a_loop_over_five_connections_die_down)
{
    uint64_t took_ms = 250;

    cr_assert_eq(grant(LEASE, 60), GRPC_OK);
    keep_once(LEASE);
    for (int round = 0; round < 20; round++) {
        run_ms(4 * took_ms);
        took_ms = latency_ms();
    }
    cr_assert_leq(took_ms, 2 * AT_ONCE_MS, "%d ms", (int)took_ms);
}
