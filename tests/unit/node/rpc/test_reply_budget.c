/* Responses, the read cache and the key index fit in the memory limit together. */
#include "node/rpc/reply_budget.h"

#include <criterion/criterion.h>

#include "base/limits.h"
#include "node/config/config.h"

static struct config limited_to(uint64_t limit, uint64_t cache)
{
    return (struct config){.response_memory_bytes = limit / 4,
                           .read_cache_bytes = cache,
                           .max_request_bytes = LIMIT_REQUEST_BYTES};
}

static uint64_t total_of(const struct config *config, uint64_t index_bytes)
{
    struct reply_budget budget = reply_budget_of(config, index_bytes);

    cr_expect_leq(budget.response, budget.events);
    cr_expect_leq(budget.events, budget.beyond_pool, "one response never waits forever");
    return index_bytes + config->read_cache_bytes + budget.pool + budget.read_ahead +
           budget.watch_marks + budget.beyond_pool;
}

Test(reply_budget, without_a_limit_each_budget_has_its_maximum)
{
    const struct config configs[] = {limited_to(0, 128 * MIB),
                                     limited_to(UINT64_MAX, 128 * MIB)};

    for (size_t i = 0; i < 2; i++) {
        struct reply_budget budget = reply_budget_of(&configs[i], 100 * GIB);

        cr_expect_eq(budget.pool, LIMIT_CLIENT_UNSENT);
        cr_expect_eq(budget.response, LIMIT_RESPONSE_BYTES);
        cr_expect_eq(budget.beyond_pool, LIMIT_OVERSIZED * LIMIT_RESPONSE_BYTES);
    }
}

Test(reply_budget, a_small_limit_keeps_a_quarter_for_one_response_and_as_much_free)
{
    for (uint64_t limit = 64 * MIB; limit <= 512 * MIB; limit += 32 * MIB) {
        const struct config config = limited_to(limit, limit / 4);

        cr_expect_eq(reply_budget_of(&config, MIB).response, limit / 4);
        cr_expect_leq(total_of(&config, MIB), limit - limit / 4);
    }
}

Test(reply_budget, the_key_index_reduces_what_responses_may_take)
{
    const struct config config = limited_to(GIB, 128 * MIB);

    for (uint64_t index_bytes = 0; index_bytes <= 432 * MIB; index_bytes += 32 * MIB) {
        cr_expect_leq(total_of(&config, index_bytes), GIB - 128 * MIB);
    }
    cr_expect_eq(reply_budget_of(&config, 0).beyond_pool, 512 * MIB);
    cr_expect_eq(reply_budget_of(&config, 2 * GIB).beyond_pool, 256 * MIB);
    cr_expect_eq(reply_budget_of(&config, 2 * GIB).response, 256 * MIB);
}

Test(reply_budget, an_explicit_response_limit_takes_precedence)
{
    struct config config = limited_to(256 * MIB, 32 * MIB);

    config.max_response_bytes = 100 * MIB;
    cr_expect_eq(reply_budget_of(&config, 200 * MIB).response, 100 * MIB);
    cr_expect_eq(reply_budget_of(&config, 200 * MIB).beyond_pool, 100 * MIB);

    config.max_response_bytes = 4 * MIB;
    cr_expect_eq(reply_budget_of(&config, 0).response, 4 * MIB);
    cr_expect_eq(reply_budget_of(&config, 0).events, 64 * MIB);
}
