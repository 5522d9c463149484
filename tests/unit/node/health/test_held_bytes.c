/* The estimate by which an idle member notices that it has released memory. */
#include "tests/unit/node/leases.h"

#define N_LEASES 100

static void open_one(void)
{
    open_leases(1);
    run_ms(3000);
}

TestSuite(held_bytes, .init = open_one, .fini = close_leases);

static uint64_t held_after_ms(uint64_t ms)
{
    run_ms(ms);
    return node_held_bytes(members[1].node);
}

Test(held_bytes, they_stay_the_same_on_an_idle_member)
{
    uint64_t before = held_after_ms(10000);

    cr_assert_eq(held_after_ms(30000), before);
}

Test(held_bytes, they_fall_when_leases_expire_and_when_a_client_leaves)
{
    uint64_t with_leases;
    uint64_t with_client;

    for (int64_t id = 1; id <= N_LEASES; id++) {
        cr_assert_eq(grant(id, 10), GRPC_OK, "%s", answer_text);
    }
    with_leases = held_after_ms(2000);

    with_client = held_after_ms(15000);
    cr_assert_leq(with_client + N_LEASES * 100, with_leases);

    sim_rpc_drop(&client);
    cr_assert_leq(held_after_ms(2000) + 16 * KIB, with_client);
}
