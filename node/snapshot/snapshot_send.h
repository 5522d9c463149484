/* The members that fetch the state from this one, each on a connection that it dialled
 * for that (hello.purpose 1). */
#ifndef KVD_NODE_SNAPSHOT_SNAPSHOT_SEND_H
#define KVD_NODE_SNAPSHOT_SNAPSHOT_SEND_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/env.h"
#include "base/err.h"
#include "base/list.h"
#include "node/metrics/metrics.h"
#include "node/peer/peer_trust.h"
#include "node/snapshot/snapshot_source.h"

struct snapshot_send_options {
    struct env *env;
    struct snapshot_source *copy;
    struct metrics *metrics;
    uint64_t rate; /* bytes a second, of all streams together */
    struct peer_trust trust;
    /* Returns 1 if the local state may be sent, 0 if not yet, or else an error. begun:
     * the transfer is in progress. */
    int (*judge)(void *owner, bool begun, struct err *err);
    void *owner;
};

struct snapshot_send {
    struct snapshot_send_options options; /* private, as all below */
    struct list streams;
    size_t n;
    int64_t allowance; /* bytes that may be sent now; below 0: later */
    uint64_t refilled_ns;
    struct arena arena; /* of one request */
    size_t chunk;       /* bytes of the file in one frame */
};

void snapshot_send_init(struct snapshot_send *server,
                        const struct snapshot_send_options *options);

/* For tests: not LIMIT_STATE_CHUNK, but less. */
void snapshot_send_set_chunk(struct snapshot_send *server, size_t bytes);

/* Takes over a connection whose hellos were exchanged; more: bytes that came with them.
 */
void snapshot_send_accept(struct snapshot_send *server, uint64_t member,
                          struct stream *stream, struct slice more);

/* Once a turn: reads requests, and sends as much as the connections take. */
void snapshot_send_continue(struct snapshot_send *server, uint64_t now_ms);
uint64_t snapshot_send_deadline_ms(const struct snapshot_send *server);

/* The lowest index of the snapshots being sent, or UINT64_MAX. */
uint64_t snapshot_send_oldest_index(const struct snapshot_send *server);

/* No job is under way. */
bool snapshot_send_idle(const struct snapshot_send *server);
void snapshot_send_close(struct snapshot_send *server);

#endif
