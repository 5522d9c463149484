/* What one connection knows about request IDs (docs/idempotency.md): whether its server
 * honors them, and the last ID that the server issued, from which others are derived.
 *
 * This belongs to the connection and not to the client, because the next endpoint may be
 * an etcd or an earlier kvd, which would ignore an ID and apply a retry again. */
#ifndef KVD_LIB_REQUEST_IDS_H
#define KVD_LIB_REQUEST_IDS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/limits.h"
#include "base/slice.h"

#define REQUEST_IDS_PATH   "/kvd.v1.History/NewRequestID"
#define REQUEST_IDS_ISSUED 64 /* characters, at most */

/* A zeroed struct has not asked yet. */
struct request_ids {
    int64_t ask_ms;                      /* private, like all below: when to ask again */
    char issued[REQUEST_IDS_ISSUED + 1]; /* "": the server does not support IDs */
    uint64_t n_derived;
};

/* Whether NewRequestID must be called before the next write. */
bool request_ids_are_due(const struct request_ids *ids, int64_t now_ms);

/* Takes the final status of NewRequestID, and its reply. */
void request_ids_take(struct request_ids *ids, int grpc_code, struct slice reply,
                      int64_t now_ms);

bool request_ids_are_supported(const struct request_ids *ids);

/* Makes an ID that was never used, or "" if the server does not support IDs. */
void request_ids_next(struct request_ids *ids, char out[LIMIT_REQUEST_ID + 1]);

#endif
