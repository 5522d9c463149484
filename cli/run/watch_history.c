/* Timelines answer the question exactly. Without them, the evidence is the cluster ID and
 * the revision. */
#include "cli/run/watch_history.h"

#include <inttypes.h>

#include "api/status.h"
#include "base/limits.h"
#include "base/minmax.h"
#include "rpc.pb-c.h"

static int read_header(struct client *client, ProtobufCBinaryData key,
                       struct arena *arena, const Etcdserverpb__ResponseHeader **header,
                       struct err *err)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    const Etcdserverpb__RangeResponse *res;
    int rc;

    request.key = key;
    request.count_only = true;
    rc = client_call(client, &client_range, &request.base, arena, &res, err);
    *header = rc == 0 ? res->header : NULL;
    return rc;
}

static int read_present(struct client *client, ProtobufCBinaryData key,
                        struct timelines *timelines, struct watch_anchor *now,
                        struct err *err)
{
    Kvd__V1__ListTimelinesRequest request = KVD__V1__LIST_TIMELINES_REQUEST__INIT;
    const Kvd__V1__ListTimelinesResponse *res;
    const Etcdserverpb__ResponseHeader *header = NULL;
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    int rc =
        client_call(client, &client_list_timelines, &request.base, &arena, &res, err);

    if (rc == ERR_REFUSED && client_status_code(client) == GRPC_UNIMPLEMENTED) {
        *err = (struct err){0};
        timelines->n = 0;
        rc = read_header(client, key, &arena, &header, err);
    } else if (rc == 0 && timelines_decode(timelines, res->timelines)) {
        header = res->header;
    }
    if (header != NULL) {
        const struct timeline *last = timelines_last(timelines);

        *now = (struct watch_anchor){header->cluster_id, last != NULL ? last->id : 0,
                                     header->revision};
    } else if (rc == 0) {
        rc = err_set(err, ERR_CORRUPT, "the server's response is invalid");
    }
    arena_close(&arena);
    return rc;
}

int watch_history_confirm(struct watch_state *state, struct client *client,
                          ProtobufCBinaryData key, struct timelines *timelines,
                          struct err *err)
{
    const struct watch_anchor *anchor = &state->anchor;
    int64_t reached = state->revision + (state->events > 0);
    struct watch_anchor now = {0};
    int rc = read_present(client, key, timelines, &now, err);

    if (rc != 0) {
        return rc;
    }
    /* The position can be later than the anchor, as after a --rev in the future. An
     * unacknowledged batch can have reached any revision up to the anchor. */
    if (anchor->cluster_id != 0) {
        reached = state->batched ? anchor->revision : i64_min(reached, anchor->revision);
    }
    if (now.revision < reached ||
        (anchor->cluster_id != 0 && anchor->cluster_id != now.cluster_id) ||
        (anchor->timeline != 0 &&
         !timelines_have_revision(timelines, anchor->timeline, reached))) {
        return err_set(err, ERR_STALE,
                       "%s: the cluster's history does not include revision %" PRId64
                       " of %s, as after a restore or rebuild",
                       watch_state_option(state), reached, state->path);
    }
    state->anchor = now;
    return 0;
}
