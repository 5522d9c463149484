#include "cli/lib/member_query.h"

#include "api/decode.h"
#include "api/status.h"
#include "base/mem.h"

#define PATH        "/etcdserverpb.Cluster/MemberList"
#define REPLY_BYTES (256 * KIB)

static void fail(struct member_query *query, int rc, const char *why)
{
    query->state = QUERY_FAILED;
    err_set(&query->err, rc, "MemberList: %s", why);
}

static void take_list(struct member_query *query)
{
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    const struct endpoint *ep = link_endpoint(query->link);
    const Etcdserverpb__MemberListResponse *list =
        (const Etcdserverpb__MemberListResponse *)api_decode_own(
            &etcdserverpb__member_list_response__descriptor, buf_slice(&query->reply),
            &arena, NULL);

    if (list == NULL || list->header == NULL) {
        fail(query, ERR_CORRUPT, "cannot decode the reply");
    } else if (!servers_is_given(query->servers, ep) &&
               list->header->cluster_id != query->servers->cluster_id) {
        fail(query, ERR_NETWORK, "the address now belongs to another cluster");
    } else {
        query->state = QUERY_DONE;
        servers_learn(query->servers, ep, list);
    }
    arena_close(&arena);
}

static void on_message(struct stream *stream, struct slice bytes)
{
    struct member_query *query = container_of(stream, struct member_query, stream);

    buf_append(&query->reply, bytes.ptr, bytes.len); /* too much will not decode */
}

static void on_ended(struct stream *stream, const struct stream_end *end)
{
    struct member_query *query = container_of(stream, struct member_query, stream);

    if (!end->answered) {
        fail(query, end->err.code, end->err.text);
    } else if (end->grpc_code != GRPC_OK) {
        fail(query, ERR_NETWORK, end->text);
    } else {
        take_list(query);
    }
}

/* The request is empty: what the server knows by itself will do. */
void member_query_start(struct member_query *query, struct link *link,
                        struct servers *servers, int64_t timeout_ms)
{
    static const struct stream_events events = {on_message, on_ended};

    buf_close(&query->reply);
    query->reply = (struct buf)BUF_INIT(REPLY_BYTES);
    query->servers = servers;
    query->link = link;
    query->stream.events = &events;
    if (!stream_start(&query->stream, link, PATH, timeout_ms, false) ||
        stream_send(&query->stream, slice_of("", 0)) != 0) {
        fail(query, ERR_NETWORK, "the server is not accepting requests");
        return;
    }
    stream_complete(&query->stream);
    query->state = QUERY_RUNNING;
}

void member_query_close(struct member_query *query)
{
    buf_close(&query->reply);
}
