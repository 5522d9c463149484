/* A server's wire whose HTTP/2 session is on another thread, in a framer (framer.h).
 *
 * The framer's records replace the callbacks of nghttp2, and records to the framer
 * replace the calls into it. Messages, grants and memory are handled by the same code as
 * on any other wire. Output stays charged to its call until the framer reports it as
 * taken. A call lives until the framer reports it closed; commands that arrive later are
 * ignored there. The only failure is one that the framer reports. */
#include <malloc.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/minmax.h"
#include "wire/records.h"
#include "wire/session.h"

#define COMMANDS_KEEP 1024 /* bytes of memory kept for the next commands */
#define HELD_SHARE    8    /* a smaller part of a shared block is copied */

/* The most output of one call that the framer has at a time, because it may be a copy.
 * It suffices for the last responses to a client that has ended its side. */
#define RELAYED_MAX LIMIT_LAST_BYTES

struct relay {
    struct wire_call **calls; /* by slot; NULL: free, or ignored */
    size_t n_slots;
    struct list pending; /* calls with output, an end, or window to give back */
    struct buf commands; /* all other records; they go first */
    int32_t last_id;     /* of the calls that were announced */
    bool refusing;       /* the client was told that later calls are not served */
    bool done;
};

struct wire *wire_open_relayed(const struct wire_limits *limits,
                               const struct wire_events *events, void *owner)
{
    struct wire *wire = wire_new(WIRE_SERVER, limits, events, owner);

    wire->relay = mem_zero(sizeof(*wire->relay));
    list_init(&wire->relay->pending);
    buf_init(&wire->relay->commands, SIZE_MAX / 2); /* a few records per open call */
    return wire;
}

void relay_free(struct relay *relay)
{
    if (relay != NULL) {
        free(relay->calls);
        buf_close(&relay->commands);
        free(relay);
    }
}

/* ---- events ---- */

static void put_in_slot(struct relay *relay, struct wire_call *call, int32_t slot)
{
    if ((size_t)slot >= relay->n_slots) {
        size_t n = 2 * (size_t)slot + 1;

        relay->calls = mem_grow(relay->calls, n * sizeof(struct wire_call *));
        while (relay->n_slots < n) {
            relay->calls[relay->n_slots++] = NULL;
        }
    }
    CHECK(relay->calls[slot] == NULL);
    relay->calls[slot] = call;
    call->slot = slot;
}

static void begin_web(struct wire_call *call, struct slice payload)
{
    struct wire *wire = call->wire;
    int64_t body_len;

    memcpy(&body_len, record_cut(&payload, sizeof(body_len)).ptr, sizeof(body_len));
    call->web = true;
    call->body_left = -1; /* the framer checks the length */
    call->announced = wire->events.web->asked(wire->owner, call, payload, body_len);
    if (!call->announced) {
        call_reset(call, NGHTTP2_REFUSED_STREAM);
    }
}

static void begin_call(struct wire *wire, struct record record, struct slice payload)
{
    struct relay *relay = wire->relay;
    struct wire_call *call;

    if (relay->refusing) {
        return;
    }
    call = call_new(wire, (int32_t)record.value);
    put_in_slot(relay, call, record.id);
    relay->last_id = call->id;
    if (record.kind == RECORD_ASKED) {
        begin_web(call, payload);
        return;
    }
    request_unpack(&call->request, payload);
    call->announced = true;
    wire->events.called(wire->owner, call, &call->request.md);
}

static bool has_unrelayed(const struct wire_call *call)
{
    return wire_queued(call) > call->relayed;
}

static void take_for_call(struct wire_call *call, struct record record,
                          struct slice payload)
{
    if (record.kind == RECORD_INPUT) {
        call->in_last = record.value;
        input_take(call, payload);
    } else if (record.kind == RECORD_INPUT_ENDED) {
        call_input_ended(call);
    } else if (record.kind == RECORD_TAKEN) {
        CHECK(record.value <= call->relayed);
        call->relayed -= record.value;
        output_released(call, record.value);
        if (has_unrelayed(call) && call->relayed <= RELAYED_MAX / 2) {
            relay_mark(call);
        }
    } else {
        CHECK(record.kind == RECORD_CLOSED);
        call->output = record.value ? OUTPUT_NONE : OUTPUT_ENDED;
        call_gone(call, NGHTTP2_NO_ERROR);
    }
}

static void count_refusals(struct wire_memory *memory, struct slice payload)
{
    struct record_refusals refusals;

    memcpy(&refusals, payload.ptr, sizeof(refusals));
    memory->large_headers += refusals.large_headers;
    memory->many_streams += refusals.many_streams;
}

int relay_feed(struct wire *wire, struct slice records, struct err *err)
{
    struct relay *relay = wire->relay;
    int rc = 0;

    wire->inside = true;
    while (records.len > 0) {
        struct record record = record_next(&records);
        struct slice payload = record_cut(&records, record.len);

        if (record.kind == RECORD_CALLED || record.kind == RECORD_ASKED) {
            begin_call(wire, record, payload);
        } else if (record.kind == RECORD_REFUSED) {
            count_refusals(wire->memory, payload);
        } else if (record.kind == RECORD_FAILED) {
            rc = err_set(err, ERR_NETWORK, "%.*s", (int)payload.len,
                         (const char *)payload.ptr);
        } else if (record.kind == RECORD_DONE) {
            relay->done = true;
        } else if ((size_t)record.id < relay->n_slots &&
                   relay->calls[record.id] != NULL) {
            take_for_call(relay->calls[record.id], record, payload);
        }
    }
    output_tell_drained(wire);
    wire->inside = false;
    return rc;
}

void relay_forget(struct wire_call *call)
{
    call->wire->relay->calls[call->slot] = NULL;
    list_del(&call->relay_link);
}

bool relay_done(const struct relay *relay)
{
    return relay->done;
}

/* ---- commands ---- */

static uint8_t *add_command(struct wire_call *call, enum record_command kind,
                            size_t value, size_t len)
{
    return record_add(&call->wire->relay->commands,
                      (struct record){kind, call->id, (uint32_t)value, (uint32_t)len});
}

void relay_mark(struct wire_call *call)
{
    if (list_empty(&call->relay_link)) {
        list_add_tail(&call->wire->relay->pending, &call->relay_link);
    }
}

void relay_consume(struct wire_call *call, size_t len)
{
    if (len > 0 && !call->in_last) {
        call->consumed += len;
        relay_mark(call);
    }
}

void relay_set_window(struct wire_call *call, size_t size)
{
    add_command(call, RECORD_CONSUME, call->consumed, 0);
    call->consumed = 0;
    add_command(call, RECORD_WINDOW, size, 0);
}

void relay_reset(struct wire_call *call, uint32_t http2_error)
{
    add_command(call, RECORD_RESET, http2_error, 0);
}

void relay_answer(struct wire_call *call, struct slice head)
{
    output_move(call, OUTPUT_FLOWING);
    memcpy(add_command(call, RECORD_ANSWER, 0, head.len), head.ptr, head.len);
}

void relay_go_away(struct relay *relay, bool now)
{
    relay->refusing |= now;
    record_add(&relay->commands,
               (struct record){.kind = now ? RECORD_GO_AWAY_NOW : RECORD_GO_AWAY,
                               .id = relay->last_id});
}

/* ---- collecting ---- */

static bool has_room(const struct collection *to, size_t len)
{
    return collection_len(to) < to->end &&
           buf_reserve(to->out, sizeof(struct record) + len) != NULL;
}

static bool collect_commands(struct buf *commands, struct collection *to)
{
    while (buf_len(commands) > 0) {
        struct slice rest = buf_slice(commands);
        struct record record = record_next(&rest);

        if (!has_room(to, record.len)) {
            return false;
        }
        memcpy(record_add(to->out, record), rest.ptr, record.len);
        buf_consume(commands, sizeof(record) + record.len);
    }
    buf_trim(commands, COMMANDS_KEEP);
    return true;
}

/* One record per run of the queue. A shared run follows its record by reference. */
static bool collect_run(struct wire_call *call, struct collection *to)
{
    struct piece run = splices_front(&call->splices, &call->out);
    struct record record = {RECORD_OUTPUT, call->id, call->secret, 0};

    if (!has_room(to, 0)) {
        return false;
    }
    to->out->secret |= call->secret;
    run.bytes.len = u64_min(run.bytes.len, to->end - collection_len(to));
    run.bytes.len = u64_min(run.bytes.len, LIMIT_FLUSH_BYTES / 2);
    record.len = (uint32_t)run.bytes.len;
    /* Only the run is charged, but a hold keeps its whole block. */
    if (run.shared != NULL && to->splices != NULL &&
        run.bytes.len >= malloc_usable_size(run.shared) / HELD_SHARE) {
        CHECK(buf_append(to->out, &record, sizeof(record)) == 0);
        splices_add(to->splices, to->out, run);
    } else if (has_room(to, record.len)) {
        memcpy(record_add(to->out, record), run.bytes.ptr, record.len);
    } else {
        return false;
    }
    output_remove(call, record.len);
    call->relayed += record.len;
    return true;
}

static bool collect_end(struct wire_call *call, struct collection *to)
{
    const char *text = call->status_text != NULL ? call->status_text : "";
    size_t size = strlen(text) + 1;
    struct record record = {RECORD_FINISH, call->id, (uint32_t)call->status,
                            (uint32_t)(sizeof(call->retry_ms) + size)};
    uint8_t *room;

    if (!has_room(to, record.len)) {
        return false;
    }
    room = mempcpy(record_add(to->out, record), &call->retry_ms, sizeof(call->retry_ms));
    memcpy(room, text, size);
    return true;
}

/* False: there is no room for all of it. */
static bool collect_call(struct wire_call *call, struct collection *to)
{
    if (call->consumed > 0) {
        if (!has_room(to, 0)) {
            return false;
        }
        record_add(to->out, (struct record){RECORD_CONSUME, call->id,
                                            (uint32_t)call->consumed, 0});
        call->consumed = 0;
    }
    while (has_unrelayed(call)) {
        if (call->relayed >= RELAYED_MAX) {
            return true; /* RECORD_TAKEN marks the call again */
        }
        if (!collect_run(call, to)) {
            return false;
        }
    }
    return !call->ending || collect_end(call, to); /* the framer ignores a repeated end */
}

bool relay_collect(struct wire *wire, struct collection *to)
{
    struct relay *relay = wire->relay;
    bool fits = collect_commands(&relay->commands, to);

    while (fits && !list_empty(&relay->pending)) {
        struct wire_call *call =
            container_of(relay->pending.next, struct wire_call, relay_link);

        list_del(&call->relay_link);
        fits = collect_call(call, to);
        if (!fits) {
            relay_mark(call); /* the others go first next time */
        }
    }
    return !fits;
}

bool wire_has_records(const struct wire *wire)
{
    return !list_empty(&wire->relay->pending) || buf_len(&wire->relay->commands) > 0;
}
