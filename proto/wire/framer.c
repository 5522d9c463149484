/* A framer owns an ordinary server wire and turns its events into records. Only DATA
 * bypasses that wire's input, because the relayed wire assembles the messages and decides
 * about the streams' windows. */
#include "wire/framer.h"

#include <stdlib.h>

#include "base/mem.h"
#include "wire/records.h"
#include "wire/session.h"

#define SINK_BYTES   (64 * KIB) /* then the owner must empty it */
#define URGENT_TAKEN (16 * KIB) /* a call may be waiting to send more */

struct framer {
    struct wire *wire;
    struct framer_sink *sink;
    void *owner;
    struct list taking;   /* calls whose taken output is not reported yet */
    size_t n_taken;       /* bytes, during this collection */
    struct record output; /* len > 0: its payload is the next run */
    int32_t *free_slots;  /* has room for all n_slots */
    size_t n_free;
    size_t n_slots;
    bool failed;
    bool done; /* the wire needs no more records */
};

void framer_sink_init(struct framer_sink *sink, void (*full)(void *owner))
{
    *sink = (struct framer_sink){.records = BUF_SECRET(SIZE_MAX / 2), .full = full};
}

/* ---- events ---- */

static uint8_t *add_event(struct framer *framer, enum record_event kind, int32_t id,
                          size_t value, size_t len)
{
    struct framer_sink *sink = framer->sink;

    if (buf_len(&sink->records) >= SINK_BYTES) {
        sink->full(framer->owner);
    }
    sink->urgent |= kind != RECORD_TAKEN && (kind != RECORD_CLOSED || value != 0);
    return record_add(&sink->records,
                      (struct record){kind, id, (uint32_t)value, (uint32_t)len});
}

static uint8_t *add_beginning(struct wire_call *call, enum record_event kind, size_t len)
{
    struct framer *framer = call->wire->framer;

    if (framer->n_free == 0) {
        size_t n = 2 * framer->n_slots + 1;

        framer->free_slots = mem_grow(framer->free_slots, n * sizeof(int32_t));
        while (framer->n_slots < n) {
            framer->free_slots[framer->n_free++] = (int32_t)framer->n_slots++;
        }
    }
    call->slot = framer->free_slots[--framer->n_free];
    return add_event(framer, kind, call->slot, (size_t)call->id, len);
}

static void on_called(void *owner, struct wire_call *call, const struct wire_metadata *md)
{
    size_t len = request_packed_size(&call->request);

    request_pack(&call->request, add_beginning(call, RECORD_CALLED, len));
}

static bool on_asked(void *owner, struct wire_call *call, struct slice head,
                     int64_t body_len)
{
    uint8_t *room = add_beginning(call, RECORD_ASKED, sizeof(body_len) + head.len);

    memcpy(mempcpy(room, &body_len, sizeof(body_len)), head.ptr, head.len);
    return true;
}

static void add_input(struct wire_call *call, struct slice bytes, bool last)
{
    memcpy(add_event(call->wire->framer, RECORD_INPUT, call->slot, last, bytes.len),
           bytes.ptr, bytes.len);
}

void framer_pass_input(struct wire_call *call, struct slice bytes, bool last)
{
    nghttp2_session_consume_connection(call->wire->ng, bytes.len);
    add_input(call, bytes, last);
}

/* The window of a web request has been given back already. */
static void on_body(void *owner, struct wire_call *call, struct slice bytes)
{
    add_input(call, bytes, true);
}

static void on_input_ended(void *owner, struct wire_call *call)
{
    add_event(owner, RECORD_INPUT_ENDED, call->slot, 0, 0);
}

static void on_closed(void *owner, struct wire_call *call, bool reset)
{
    struct framer *framer = owner;

    list_del(&call->relay_link);
    framer->free_slots[framer->n_free++] = call->slot;
    if (!framer->done) {
        add_event(framer, RECORD_CLOSED, call->slot, reset, 0);
    }
}

static void on_web_closed(void *owner, struct wire_call *call)
{
    on_closed(owner, call, call->output != OUTPUT_ENDED);
}

static const struct wire_web framer_web = {
    .asked = on_asked,
    .body = on_body,
    .whole = on_input_ended,
    .closed = on_web_closed,
};

static const struct wire_events framer_events = {
    .called = on_called,
    .half_closed = on_input_ended,
    .closed = on_closed,
    .web = &framer_web,
};

void framer_note_taken(struct wire_call *call, size_t len)
{
    struct framer *framer = call->wire->framer;

    CHECK(call->announced);
    if (list_empty(&call->relay_link)) {
        list_add_tail(&framer->taking, &call->relay_link);
    }
    call->taken += len;
    framer->n_taken += len;
}

static void report_taken(struct framer *framer)
{
    while (!list_empty(&framer->taking)) {
        struct wire_call *call =
            container_of(framer->taking.next, struct wire_call, relay_link);

        list_del(&call->relay_link);
        add_event(framer, RECORD_TAKEN, call->slot, call->taken, 0);
        call->taken = 0;
    }
    framer->sink->urgent |= framer->n_taken >= URGENT_TAKEN;
    framer->n_taken = 0;
}

static void report_refusals(struct framer *framer)
{
    struct wire_memory *memory = framer->wire->memory;
    struct record_refusals refusals = {memory->large_headers, memory->many_streams};

    if (refusals.large_headers > 0 || refusals.many_streams > 0) {
        memcpy(add_event(framer, RECORD_REFUSED, 0, 0, sizeof(refusals)), &refusals,
               sizeof(refusals));
        memory->large_headers = 0;
        memory->many_streams = 0;
    }
}

/* ---- commands ---- */

/* NULL: the call has closed or ended meanwhile. */
static struct wire_call *find_open(struct framer *framer, int32_t id)
{
    struct wire_call *call = session_find_call(framer->wire, id);

    return call != NULL && !call->ending ? call : NULL;
}

static void add_output(struct framer *framer, struct record record, struct piece run)
{
    struct wire_call *call = find_open(framer, record.id);

    CHECK(run.bytes.len == record.len);
    if (call == NULL) {
        return;
    }
    call->secret = record.value;
    if (run.shared != NULL) {
        CHECK(wire_message_piece(call, run));
    } else {
        CHECK(output_add(call, run.bytes) == 0);
    }
}

static void finish(struct wire_call *call, int grpc_code, struct slice payload)
{
    memcpy(&call->retry_ms, record_cut(&payload, sizeof(call->retry_ms)).ptr,
           sizeof(call->retry_ms));
    if (call->web) {
        wire_web_end(call);
    } else {
        wire_finish(call, grpc_code, (const char *)payload.ptr);
    }
}

/* The wire ignores calls that were still on their way to it, so clients may retry them.
 */
static void go_away_now(struct framer *framer, int32_t last_id)
{
    LIST_FOREACH (at, &framer->wire->calls) {
        struct wire_call *call = container_of(at, struct wire_call, link);

        if (call->id > last_id && !call->deaf) {
            call_reset(call, NGHTTP2_REFUSED_STREAM);
        }
    }
    wire_go_away_now(framer->wire);
}

static void obey_for_call(struct wire_call *call, struct record record,
                          struct slice payload)
{
    nghttp2_session *ng = call->wire->ng;

    if (record.kind == RECORD_FINISH) {
        finish(call, (int)record.value, payload);
    } else if (record.kind == RECORD_CONSUME) {
        nghttp2_session_consume_stream(ng, call->id, record.value);
    } else if (record.kind == RECORD_WINDOW) {
        nghttp2_session_set_local_window_size(ng, NGHTTP2_FLAG_NONE, call->id,
                                              (int32_t)record.value);
    } else if (record.kind == RECORD_ANSWER) {
        wire_web_answer(call, payload);
    } else {
        CHECK(record.kind == RECORD_RESET);
        call->ending = true;
        call_reset(call, record.value);
    }
}

static void obey(struct framer *framer, struct record record, struct slice payload)
{
    struct wire_call *call;

    if (record.kind == RECORD_OUTPUT) {
        add_output(framer, record, (struct piece){.bytes = payload});
    } else if (record.kind == RECORD_GO_AWAY) {
        wire_go_away(framer->wire);
    } else if (record.kind == RECORD_GO_AWAY_NOW) {
        go_away_now(framer, record.id);
    } else if ((call = session_find_call(framer->wire, record.id)) != NULL &&
               (!call->ending || record.kind == RECORD_CONSUME)) {
        obey_for_call(call, record, payload);
    }
}

/* ---- public ---- */

struct framer *framer_open(const struct wire_limits *limits, struct framer_sink *sink,
                           void *owner)
{
    struct framer *framer = mem_zero(sizeof(*framer));
    const struct wire_limits own = {
        .message_bytes = limits->message_bytes,
        .header_bytes = limits->header_bytes,
        .streams = limits->streams,
        .queued_bytes = SIZE_MAX / 2, /* the relayed wire enforces the limit */
    };

    framer->sink = sink;
    framer->owner = owner;
    list_init(&framer->taking);
    framer->wire = wire_open(WIRE_SERVER, &own, &framer_events, framer);
    framer->wire->framer = framer;
    return framer;
}

void framer_feed(struct framer *framer, struct slice bytes, uint64_t now_ms)
{
    struct err err;

    if (!framer->failed && wire_feed(framer->wire, bytes, now_ms, &err) != 0) {
        size_t len = strlen(err.text);

        framer->failed = true;
        memcpy(add_event(framer, RECORD_FAILED, 0, 0, len), err.text, len);
    }
    report_refusals(framer);
}

void framer_obey(struct framer *framer, struct piece run)
{
    if (framer->output.len > 0) {
        add_output(framer, framer->output, run);
        framer->output.len = 0;
        return;
    }
    while (run.bytes.len > 0) {
        struct record record = record_next(&run.bytes);

        if (record.kind == RECORD_OUTPUT && run.bytes.len == 0) {
            framer->output = record;
        } else {
            obey(framer, record, record_cut(&run.bytes, record.len));
        }
    }
}

bool framer_collect(struct framer *framer, struct buf *out, struct splices *splices,
                    size_t max)
{
    bool more = wire_collect_spliced(framer->wire, out, splices, max);

    report_taken(framer);
    report_refusals(framer);
    if (!more && !framer->done && wire_done(framer->wire)) {
        add_event(framer, RECORD_DONE, 0, 0, 0);
        framer->done = true;
    }
    return more;
}

void framer_trim(struct framer *framer)
{
    wire_trim(framer->wire);
}

void framer_close(struct framer *framer)
{
    if (framer != NULL) {
        framer->done = true;
        wire_close(framer->wire);
        free(framer->free_slots);
        free(framer);
    }
}
