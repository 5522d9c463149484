/* Attributes client load to users, addresses and key prefixes for kvctl top.
 *
 * Load is counted only while a sample is in calls->samples; otherwise the top_count
 * functions return at once. A request belongs to the first key that it names. */
#ifndef KVD_NODE_RPC_TOP_SAMPLE_H
#define KVD_NODE_RPC_TOP_SAMPLE_H

#include "kv/watch/watch.h"
#include "node/metrics/tally.h"
#include "node/rpc/calls.h"

struct top_sample {
    struct list link;    /* in calls->samples while it counts */
    struct slice prefix; /* borrowed; load on other keys is ignored */
    uint32_t depth;
    struct tally users;
    struct tally addresses;
    struct tally prefixes;
};

/* Adds to the key's group. Returns false, and adds nothing, if the key is outside the
 * sample's prefix. */
bool top_sample_add_key(struct top_sample *sample, struct slice key,
                        const struct tally_counts *counts);
void top_sample_add_client(struct top_sample *sample, struct slice user,
                           struct slice address, const struct tally_counts *counts);

/* Both of the above, for the client of a call. */
void top_sample_add(struct top_sample *sample, const struct call *call, struct slice key,
                    const struct tally_counts *counts);

/* Adds the response bytes that clients have not read yet. */
void top_sample_add_unread(struct top_sample *sample, const struct calls *calls);

void top_sample_close(struct top_sample *sample);

/* ---- events of calls ---- */

/* Counts the request of a call that is not bidirectional. */
void top_count_end(const struct call *call);

/* Counts a request of a bidirectional call. */
void top_count_message(const struct call *call, const ProtobufCMessage *message);

/* Runs a step of a call that still has its stream, and counts the time that it takes. */
void top_run(struct call *call, void (*step)(struct call *call));

void top_count_busy(const struct call *call, uint64_t ns);
void top_count_sent(const struct call *call, size_t bytes);
void top_count_events(const struct call *call, const struct watch *watch,
                      const struct watch_batch *batch);

#endif
