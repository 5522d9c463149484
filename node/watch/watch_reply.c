#include "node/watch/watch_reply.h"

#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/varint.h"
#include "kv/watch/watch_blocks.h"
#include "node/http/conn.h"
#include "node/node_parts.h"
#include "node/rpc/top_sample.h"

#define TAG_WATCH_ID 0x10 /* field 2 of WatchResponse, varint */
#define TAG_FRAGMENT 0x38 /* field 7, varint */
#define OWN_MAX      16   /* bytes of the two */
#define BY_REFERENCE MIB  /* a smaller batch is copied */

static Etcdserverpb__ResponseHeader header_of(const struct node *node, int64_t revision)
{
    Etcdserverpb__ResponseHeader header = ETCDSERVERPB__RESPONSE_HEADER__INIT;

    header.cluster_id = node->members.cluster_id;
    header.member_id = node->members.self;
    header.raft_term = node->status.term;
    header.revision = revision;
    return header;
}

/* ---- without events ---- */

static void send(struct watch_stream *stream, int64_t revision,
                 Etcdserverpb__WatchResponse *res)
{
    Etcdserverpb__ResponseHeader header = header_of(stream->node, revision);

    res->header = &header;
    call_send(stream->call, &res->base);
}

void watch_reply_created(struct watch_stream *stream, int64_t id)
{
    Etcdserverpb__WatchResponse res = ETCDSERVERPB__WATCH_RESPONSE__INIT;

    res.watch_id = id;
    res.created = true;
    send(stream, kv_revision(stream->node->kv), &res);
}

void watch_reply_refused(struct watch_stream *stream, const char *reason)
{
    Etcdserverpb__WatchResponse res = ETCDSERVERPB__WATCH_RESPONSE__INIT;

    res.watch_id = WATCH_ID_NONE;
    res.created = true;
    res.canceled = true;
    res.cancel_reason = (char *)reason;
    send(stream, kv_revision(stream->node->kv), &res);
}

void watch_reason(enum api_status status, char text[WATCH_REASON_MAX])
{
    snprintf(text, WATCH_REASON_MAX, "rpc error: code = %s desc = %s",
             grpc_code_name(api_status_code(status)), api_status_text(status));
}

void watch_reply_canceled(struct watch_stream *stream, int64_t id, const char *reason)
{
    Etcdserverpb__WatchResponse res = ETCDSERVERPB__WATCH_RESPONSE__INIT;

    res.watch_id = id;
    res.canceled = true;
    res.cancel_reason = (char *)reason;
    send(stream, kv_revision(stream->node->kv), &res);
}

/* As etcd, without a revision: nothing was told up to there. */
void watch_reply_compacted(struct watch_stream *stream, int64_t id)
{
    Etcdserverpb__WatchResponse res = ETCDSERVERPB__WATCH_RESPONSE__INIT;

    res.watch_id = id;
    res.canceled = true;
    res.compact_revision = kv_compact_revision(stream->node->kv);
    send(stream, 0, &res);
}

void watch_reply_progress(struct watch_stream *stream, int64_t id)
{
    Etcdserverpb__WatchResponse res = ETCDSERVERPB__WATCH_RESPONSE__INIT;

    res.watch_id = id;
    send(stream, kv_revision(stream->node->kv), &res);
}

/* ---- with events ---- */

static const struct watch_head *head_of(struct node *node, int64_t revision)
{
    struct watch_head *head = &node->watching.head;

    if (head->len == 0 || head->revision != revision || head->term != node->status.term) {
        Etcdserverpb__WatchResponse res = ETCDSERVERPB__WATCH_RESPONSE__INIT;
        Etcdserverpb__ResponseHeader header = header_of(node, revision);

        res.header = &header;
        head->revision = revision;
        head->term = node->status.term;
        head->len = etcdserverpb__watch_response__get_packed_size(&res);
        CHECK(head->len <= sizeof(head->bytes));
        etcdserverpb__watch_response__pack(&res, head->bytes);
    }
    return head;
}

/* What is the watcher's own: id and fragment. Defaults are left out. */
static size_t write_own(int64_t id, bool fragment, uint8_t *to)
{
    uint8_t *at = to;

    if (id != 0) {
        *at++ = TAG_WATCH_ID;
        at = varint_write((uint64_t)id, at);
    }
    if (fragment) {
        *at++ = TAG_FRAGMENT;
        *at++ = 1;
    }
    return (size_t)(at - to);
}

/* Moves the next bytes of the blocks into the open response. */
static bool send_blocks(struct call *call, struct watch_blocks *blocks, size_t bytes)
{
    bool is_queued = true;

    while (is_queued && bytes > 0) {
        struct piece piece = watch_blocks_take(blocks, bytes);

        is_queued = wire_message_piece(call->stream, piece);
        bytes -= piece.bytes.len;
        shared_drop(piece.shared);
    }
    return is_queued;
}

static size_t send_by_reference(struct call *call, const struct watch_head *head,
                                struct slice own, struct watch_blocks *blocks,
                                size_t bytes)
{
    size_t size = head->len + own.len + bytes;
    uint8_t *at = NULL;

    CHECK(call->permitted);
    if (wire_message_open(call->stream, size)) {
        at = wire_message_part(call->stream, head->len + own.len);
    }
    if (at != NULL) {
        memcpy(mempcpy(at, head->bytes, head->len), own.ptr, own.len);
    }
    if (at == NULL || !send_blocks(call, blocks, bytes)) {
        call_fail(call, API_RESPONSE_TOO_LARGE);
        return 0;
    }
    top_count_sent(call, size);
    conn_mark(call->conn);
    return size;
}

/* One response with the next n events of the batch, which take so many bytes. */
static size_t send_events(struct watcher *watcher, const struct watch_head *head,
                          const struct watch_batch *batch, size_t first, size_t n,
                          size_t bytes)
{
    struct call *call = watcher->stream->call;
    uint8_t own[OWN_MAX];
    size_t own_len = write_own(watcher->id, first + n < batch->n, own);
    size_t size = head->len + own_len + bytes;
    uint8_t *at, *end;

    if (batch->blocks != NULL && batch->bytes >= BY_REFERENCE) {
        return send_by_reference(call, head, slice_of(own, own_len), batch->blocks,
                                 bytes);
    }
    at = call_send_begin(call, size);
    if (at == NULL) {
        return 0;
    }
    end = at + size;
    memcpy(at, head->bytes, head->len);
    memcpy(at + head->len, own, own_len);
    at += head->len + own_len;
    for (size_t i = 0; i < n; i++) {
        at = watch_write_event(&batch->events[first + i], at);
    }
    CHECK(at == end);
    return size;
}

/* Events from the first on that one part has room for, at least one. */
static size_t part_of(const struct watch_event *events, size_t n, size_t room,
                      size_t *bytes)
{
    size_t k = 0;

    *bytes = 0;
    while (k < n) {
        size_t more = watch_event_size(&events[k]);

        if (k > 0 && *bytes + more >= room) {
            break;
        }
        *bytes += more;
        k++;
    }
    return k;
}

static size_t send_batch(struct watcher *watcher, const struct watch_batch *batch)
{
    struct node *node = watcher->stream->node;
    const struct watch_head *head = head_of(node, batch->revision);
    size_t part_max = node->config->max_request_bytes + LIMIT_REQUEST_OVERHEAD;
    size_t sent = 0;

    if (!watcher->fragment || head->len + OWN_MAX + batch->bytes < part_max) {
        return send_events(watcher, head, batch, 0, batch->n, batch->bytes);
    }
    for (size_t i = 0, n = 0; i < batch->n && watcher->stream->call != NULL; i += n) {
        size_t bytes = 0;

        n = part_of(batch->events + i, batch->n - i, part_max - head->len - OWN_MAX,
                    &bytes);
        sent += send_events(watcher, head, batch, i, n, bytes);
    }
    return sent;
}

size_t watch_reply_events(struct watcher *watcher, const struct watch_batch *batch)
{
    size_t sent = send_batch(watcher, batch);

    if (batch->blocks != NULL) {
        watch_blocks_close(batch->blocks); /* may hold part of the next revision */
    }
    return sent;
}
