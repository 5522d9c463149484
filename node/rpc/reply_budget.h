/* Divides a member's memory limit among responses, after what the key index and the read
 * cache take. Without a limit, each budget has its maximum. Nothing can fail. */
#ifndef KVD_NODE_RPC_REPLY_BUDGET_H
#define KVD_NODE_RPC_REPLY_BUDGET_H

#include <stddef.h>
#include <stdint.h>

struct config;

/* All in bytes. Only the last one depends on the key index. */
struct reply_budget {
    size_t pool;        /* unsent replies of all clients (wire/pool.h) */
    size_t read_ahead;  /* of all listings (kv/listing.h) */
    size_t watch_marks; /* of all watches that catch up (kv/watch/watch_marks.h) */
    size_t response;    /* one response that is built in memory */
    size_t events;      /* one watch response; at least the previous one */
    size_t beyond_pool; /* all oversized replies and large watch responses; likewise */
};

struct reply_budget reply_budget_of(const struct config *config, uint64_t index_bytes);

#endif
