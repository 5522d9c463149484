/* In-process calls without HTTP/2, with the same events, checks and memory accounting as
 * calls on a connection.
 *
 * wire_accept starts a call with its metadata; wire_take and wire_take_end deliver
 * messages. The server's replies are queued as for HTTP/2, and stay there until
 * wire_drop. They are read in runs, so a shared piece must consist of whole protobuf
 * fields. Finally wire_outcome returns the status and wire_forget frees the call.
 * Invalid metadata and oversized messages are reported in that status. */
#include "api/status.h"
#include "base/check.h"
#include "wire/session.h"

struct wire *wire_open_in_process(const struct wire_limits *limits,
                                  const struct wire_events *events, void *owner)
{
    return wire_new(WIRE_SERVER, limits, events, owner);
}

bool wire_gather(struct wire *wire, size_t bytes)
{
    if (bytes > wire->gathered &&
        !input_allows(wire, wire->client->received.own - wire->gathered + bytes)) {
        wire->memory->refused++;
        return false;
    }
    input_count(wire, &wire->gathered, bytes);
    return true;
}

static void add(struct wire_call *call, const char *name, const char *value)
{
    request_add(&call->request, slice_str(name), slice_str(value));
}

struct wire_call *wire_accept(struct wire *wire, const char *path,
                              const char *const *metadata)
{
    struct wire_call *call = call_new(wire, 0);

    CHECK(wire->ng == NULL);
    add(call, ":method", "POST");
    add(call, ":scheme", "http");
    add(call, ":path", path);
    add(call, "content-type", "application/grpc");
    for (size_t i = 0; metadata[i] != NULL; i += 2) {
        add(call, metadata[i], metadata[i + 1]);
    }
    if (request_malformed(&call->request)) {
        output_end(call, 400, GRPC_INVALID_ARGUMENT,
                   "kvd: a header has control characters");
    } else {
        call_headers_done(call, false);
    }
    return call;
}

void wire_take(struct wire_call *call, struct slice message)
{
    if (!call->deaf) {
        input_take_whole(call, message);
    }
}

bool wire_is_local(const struct wire_call *call)
{
    return call->wire->ng == NULL && call->wire->relay == NULL;
}

void wire_take_end(struct wire_call *call)
{
    call_input_ended(call);
}

bool wire_next(struct wire_call *call, size_t *size)
{
    if (buf_len(&call->out) == 0) {
        return false;
    }
    *size = message_size(buf_slice(&call->out).ptr);
    wire_drop(call, GRPC_PREFIX);
    return true;
}

struct slice wire_unread(const struct wire_call *call)
{
    return splices_front(&call->splices, &call->out).bytes;
}

struct piece *wire_unread_runs(const struct wire_call *call, size_t *n)
{
    return splices_list(&call->splices, &call->out, n);
}

void wire_drop(struct wire_call *call, size_t len)
{
    output_taken(call, len);
    output_tell_drained(call->wire);
}

bool wire_outcome(const struct wire_call *call, int *grpc_code, const char **text)
{
    if (!call->ending) {
        return false;
    }
    *grpc_code = call->status;
    *text = call->status_text != NULL ? call->status_text : "";
    return true;
}

void wire_forget(struct wire_call *call)
{
    if (call->ending && wire_queued(call) == 0) {
        call->output = OUTPUT_ENDED;
    }
    buf_wipe(&call->request.token);
    call_gone(call, 0);
}
