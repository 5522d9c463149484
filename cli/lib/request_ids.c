/* The client's clock only decides when to fetch a newer ID. An old ID is safe, but is
 * more likely to expire during retries. */
#include "cli/lib/request_ids.h"

#include <inttypes.h>
#include <stdio.h>

#include "api/decode.h"
#include "api/status.h"
#include "history.pb-c.h"

#define FRESH_MS 5000
#define AGAIN_MS 500 /* after a refusal: the cluster version may be raised any moment */

/* The ID goes into a header. */
static bool is_usable(const char *id)
{
    size_t len = 0;

    while (id[len] > ' ' && id[len] <= '~') {
        len++;
    }
    return id[len] == '\0' && len <= REQUEST_IDS_ISSUED;
}

bool request_ids_are_due(const struct request_ids *ids, int64_t now_ms)
{
    return now_ms >= ids->ask_ms;
}

void request_ids_take(struct request_ids *ids, int grpc_code, struct slice reply,
                      int64_t now_ms)
{
    struct arena arena = {.max = 4 * KIB};
    const Kvd__V1__NewRequestIDResponse *res = NULL;

    if (grpc_code == GRPC_OK) {
        res = (const Kvd__V1__NewRequestIDResponse *)api_decode(
            &kvd__v1__new_request_idresponse__descriptor, reply, &arena, NULL);
    }
    snprintf(ids->issued, sizeof(ids->issued), "%s",
             res != NULL && is_usable(res->id) ? res->id : "");
    ids->ask_ms = now_ms + (grpc_code == GRPC_OK ? FRESH_MS : AGAIN_MS);
    if (grpc_code == GRPC_UNIMPLEMENTED) {
        ids->ask_ms = INT64_MAX; /* an upgraded server needs a new connection */
    }
    arena_close(&arena);
}

bool request_ids_are_supported(const struct request_ids *ids)
{
    return ids->issued[0] != '\0';
}

void request_ids_next(struct request_ids *ids, char out[LIMIT_REQUEST_ID + 1])
{
    out[0] = '\0';
    if (request_ids_are_supported(ids)) {
        snprintf(out, LIMIT_REQUEST_ID + 1, "%s.%" PRIx64, ids->issued, ++ids->n_derived);
    }
}
