/* Small budgets are fractions of the limit. Large responses share what is left, but one
 * of them always fits, so that none waits forever. */
#include "node/rpc/reply_budget.h"

#include "base/limits.h"
#include "base/minmax.h"
#include "node/config/config.h"

#define OTHER_BYTES (128 * MIB) /* code, SQLite, requests and recent writes */
#define POOL_PART   8           /* of the limit */
#define POOL_MIN    (8 * MIB)
#define NO_LIMIT    (1024 * GIB)

static uint64_t rest_of(uint64_t max, uint64_t used)
{
    return used < max ? max - used : 0;
}

static uint64_t clamp(uint64_t value, uint64_t min, uint64_t max)
{
    return u64_min(u64_max(value, min), max);
}

struct reply_budget reply_budget_of(const struct config *config, uint64_t index_bytes)
{
    uint64_t quarter = config->response_memory_bytes;
    uint64_t limit = quarter == 0 || quarter > NO_LIMIT ? UINT64_MAX : 4 * quarter;
    uint64_t pool = clamp(limit / POOL_PART, POOL_MIN, LIMIT_CLIENT_UNSENT);
    uint64_t spare = pool / SPARE_PART;
    uint64_t left =
        rest_of(limit, index_bytes + config->read_cache_bytes + pool + 2 * spare);
    uint64_t one = u64_min(limit / 4, LIMIT_RESPONSE_BYTES);
    struct reply_budget budget = {
        .pool = pool, .read_ahead = spare, .watch_marks = spare};

    budget.response = config_response_max(config);
    /* A watcher cannot ask for less, so --max-response-bytes does not lower this. */
    budget.events = u64_max(u64_max(one, LIMIT_WATCH_RING), budget.response);
    budget.beyond_pool =
        clamp(rest_of(left, OTHER_BYTES), budget.events, LIMIT_OVERSIZED * budget.events);
    return budget;
}
