/* Which renewals wait for others, and for how long. */
#include "tests/unit/node/leases.h"

#define LEASE      7
#define OTHER      8
#define AT_ONCE_MS 10

static void open_one(void)
{
    open_leases(1);
    cr_assert_eq(grant(OTHER, 100), GRPC_OK);
    keep_at(1, false);
}

TestSuite(gathering, .init = open_one, .fini = close_leases);

/* The latency of a renewal that closely follows another client's. */
static uint64_t latency_ms(void)
{
    Etcdserverpb__LeaseKeepAliveRequest req =
        ETCDSERVERPB__LEASE_KEEP_ALIVE_REQUEST__INIT;
    uint64_t began;

    req.id = OTHER;
    cr_assert_eq(ask("/etcdserverpb.Lease/LeaseKeepAlive", &req,
                     &etcdserverpb__lease_keep_alive_response__descriptor),
                 GRPC_OK);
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
