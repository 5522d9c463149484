#include "node/http/pipeline.h"

#include <stdlib.h>
#include <string.h>

#include "api/decode.h"
#include "api/status.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "pipeline.pb-c.h"
#include "wire/timeout.h"

#define CALLS_MAX     4096       /* whatever the connection allows */
#define PART_BYTES    (16 * KIB) /* of one response, before the other calls have a turn */
#define BATCH_BYTES   (32 * KIB) /* of parts, after which a message is complete */
#define BATCH_REPLIES 64
#define REQUEST_ARENA (1 * MIB) /* for one decoded message */

struct pipeline_item {
    struct list link;
    uint32_t id;
    struct wire_call *call; /* NULL: canceled */
};

/* The replies of one message. They borrow from the items' calls. */
struct batch {
    size_t n;
    Kvd__Pipeline__Reply replies[BATCH_REPLIES];
    Kvd__Pipeline__Reply *pointers[BATCH_REPLIES];
};

static const char *const paths[] = {
    [KVD__PIPELINE__CALL__METHOD__RANGE] = "/etcdserverpb.KV/Range",
    [KVD__PIPELINE__CALL__METHOD__PUT] = "/etcdserverpb.KV/Put",
    [KVD__PIPELINE__CALL__METHOD__DELETE_RANGE] = "/etcdserverpb.KV/DeleteRange",
    [KVD__PIPELINE__CALL__METHOD__TXN] = "/etcdserverpb.KV/Txn",
};

/* Returns false if the stream has ended. */
static bool send_response(struct pipeline *p, const Kvd__Pipeline__Response *response)
{
    uint8_t *room = wire_message_begin(
        p->stream, protobuf_c_message_get_packed_size(&response->base));

    if (room != NULL) {
        protobuf_c_message_pack(&response->base, room);
    }
    return room != NULL;
}

/* ---- the stream ---- */

/* A proxy may add headers that restrict its clients. The items would escape those. */
bool pipeline_accepts(const struct pipeline *p, const struct wire_metadata *metadata)
{
    return strcmp(metadata->path, PIPELINE_PATH) == 0 && p->stream == NULL &&
           metadata->token[0] == '\0' && !metadata->from_gateway &&
           metadata->fence == NULL && metadata->request_id == NULL;
}

void pipeline_open(struct pipeline *p, struct wire_call *stream,
                   const struct wire_limits *limits, const struct wire_events *events,
                   void *owner)
{
    Kvd__Pipeline__Response first = KVD__PIPELINE__RESPONSE__INIT;

    *p = (struct pipeline){.stream = stream,
                           .wire = wire_open_in_process(limits, events, owner),
                           .n_max = (uint32_t)u64_min(limits->streams, CALLS_MAX)};
    p->by_id = mem_zero(p->n_max * sizeof(struct pipeline_item *));
    list_init(&p->items);
    wire_widen(stream);
    first.max_calls = p->n_max;
    send_response(p, &first);
}

void pipeline_close(struct pipeline *p)
{
    wire_close(p->wire);
    LIST_FOREACH_SAFE (link, &p->items) {
        free(container_of(link, struct pipeline_item, link));
    }
    free(p->by_id);
    *p = (struct pipeline){0};
}

void pipeline_finish(struct pipeline *p)
{
    p->is_finishing = p->stream != NULL;
}

/* ---- requests ---- */

/* The call may have ended already. */
static void cancel(struct pipeline_item *item)
{
    if (item != NULL && item->call != NULL) {
        wire_forget(item->call);
        item->call = NULL;
    }
}

static const char **add_header(const char **next, const char *name, const char *value)
{
    if (value[0] != '\0') {
        *next++ = name;
        *next++ = value;
    }
    return next;
}

static void begin(struct pipeline *p, const Kvd__Pipeline__Call *call)
{
    const char *metadata[2 * 5 + 1] = {0};
    const char **next = add_header(metadata, "hasleader", "true");
    char timeout[TIMEOUT_TEXT_MAX] = "";
    struct pipeline_item *item = mem_alloc(sizeof(*item));

    if (call->timeout_ms != 0) {
        timeout_format((int64_t)call->timeout_ms * 1000000, timeout);
    }
    next = add_header(next, "grpc-timeout", timeout);
    next = add_header(next, "token", call->token);
    next = add_header(next, "kvd-request-id", call->request_id);
    add_header(next, "kvd-fence", call->fence);
    item->id = call->id;
    item->call = wire_accept(p->wire, paths[call->method], metadata);
    list_add_tail(&p->items, &item->link);
    p->by_id[item->id] = item;
    p->n_items++;
    wire_take(item->call, slice_of(call->request.data, call->request.len));
    wire_take_end(item->call);
}

/* Returns false if the call breaks the protocol. */
static bool serve(struct pipeline *p, const Kvd__Pipeline__Call *call)
{
    if (call->id >= p->n_max || (size_t)call->method >= ARRAY_LEN(paths)) {
        return false;
    }
    if (call->method == KVD__PIPELINE__CALL__METHOD__CANCEL) {
        cancel(p->by_id[call->id]);
    } else if (p->by_id[call->id] == NULL) {
        begin(p, call);
    } else {
        return false;
    }
    return true;
}

void pipeline_take(struct pipeline *p, struct slice message)
{
    struct arena arena = {.max = REQUEST_ARENA};
    struct err err;
    const Kvd__Pipeline__Request *request = (const void *)api_decode_borrowed(
        &kvd__pipeline__request__descriptor, message, &arena, &err);
    bool is_valid = request != NULL;

    for (size_t i = 0; is_valid && i < request->n_calls; i++) {
        is_valid = serve(p, request->calls[i]);
    }
    if (!is_valid) {
        wire_finish(p->stream, GRPC_INVALID_ARGUMENT,
                    "kvd: a message on the stream is malformed, or has a call with an "
                    "unknown method or an unavailable ID");
    }
    arena_close(&arena);
}

/* ---- replies ---- */

/* Returns false if the item has nothing to send yet. */
static bool fill_reply(const struct pipeline_item *item, Kvd__Pipeline__Reply *reply)
{
    const char *text = "context canceled";
    int code = GRPC_CANCELLED;
    struct slice part = {0};
    bool is_last = true;

    if (item->call != NULL) {
        size_t queued = wire_queued(item->call);

        if (queued > 0) {
            part = wire_unread(item->call);
            part.len = u64_min(part.len, PART_BYTES);
        }
        is_last = wire_outcome(item->call, &code, &text) && part.len == queued;
    }
    if (!is_last && part.len == 0) {
        return false;
    }
    kvd__pipeline__reply__init(reply);
    reply->id = item->id;
    reply->part = (ProtobufCBinaryData){part.len, (uint8_t *)part.ptr};
    if (is_last) {
        reply->last = true;
        reply->code = (uint32_t)code;
        reply->message = (char *)text;
    }
    return true;
}

/* An item that was examined goes to the end of the list, so that the items take turns. */
static void fill_batch(struct pipeline *p, struct batch *batch)
{
    size_t bytes = 0;

    batch->n = 0;
    for (size_t left = p->n_items;
         left > 0 && bytes < BATCH_BYTES && batch->n < BATCH_REPLIES; left--) {
        struct pipeline_item *item =
            container_of(p->items.next, struct pipeline_item, link);
        Kvd__Pipeline__Reply *reply = &batch->replies[batch->n];

        list_del(&item->link);
        list_add_tail(&p->items, &item->link);
        if (fill_reply(item, reply)) {
            bytes += reply->part.len;
            batch->pointers[batch->n++] = reply;
        }
    }
}

static void consume_reply(struct pipeline *p, const Kvd__Pipeline__Reply *reply)
{
    struct pipeline_item *item = p->by_id[reply->id];

    if (reply->part.len > 0) {
        wire_drop(item->call, reply->part.len);
    }
    if (reply->last) {
        if (item->call != NULL) {
            wire_forget(item->call);
        }
        list_del(&item->link);
        p->by_id[item->id] = NULL;
        p->n_items--;
        free(item);
    }
}

/* Returns false if there was nothing to send, or the stream has ended. */
static bool send_batch(struct pipeline *p)
{
    Kvd__Pipeline__Response response = KVD__PIPELINE__RESPONSE__INIT;
    struct batch batch;

    fill_batch(p, &batch);
    response.n_replies = batch.n;
    response.replies = batch.pointers;
    if (batch.n == 0 || !send_response(p, &response)) {
        return false;
    }
    for (size_t i = 0; i < batch.n; i++) {
        consume_reply(p, &batch.replies[i]);
    }
    return true;
}

void pipeline_collect(struct pipeline *p)
{
    while (p->n_items > 0 && wire_queued(p->stream) < LIMIT_STREAM_UNSENT &&
           send_batch(p)) {
    }
    if (p->is_finishing && p->n_items == 0) {
        wire_finish(p->stream, GRPC_OK, NULL);
    }
}
