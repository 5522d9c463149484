/* A call on the I/O thread, while the caller waits. Happy path: it wants a link, gets
 * one, sends its request, hears the reply and the status. After a failure a verdict
 * decides between the next endpoint and giving up; between rounds over all endpoints
 * there is a growing pause. A timer ends it when its time is over, wherever it is.
 *
 * A write first obtains a request ID on its link, if one is due. Once an attempt is in
 * doubt, the write keeps its ID and goes only to servers that honor it. From then on,
 * every failure but the write's own result is ERR_UNKNOWN. */
#include "cli/lib/call.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "api/status.h"
#include "base/limits.h"
#include "cli/lib/refusal.h"
#include "cli/lib/socket.h"

#define PAUSE_FIRST_MS 25
#define PAUSE_MAX_MS   400

static const char no_answer[] = "no answer in time";

struct call {
    struct list link_in_io;
    struct io *io;
    struct client_request *request;
    size_t n_endpoints;
    struct slice packed;
    struct buf *reply;
    int64_t deadline_ms;    /* -1: none */
    int64_t retry_until_ms; /* -1: for ever */
    int64_t pause_ms;
    struct io_task begin;
    struct io_task deadline;
    struct io_task pause;
    struct io_want want;
    struct stream stream;
    const struct link *link;       /* of the last try; may be gone, for comparing only */
    char where[ENDPOINT_TEXT_MAX]; /* it led */
    struct err err;                /* the outcome so far */
    struct err refusal;            /* what a server said last, instead of doing it */
    int refusal_code;              /* of gRPC */
    bool took;                     /* a part of a stream of replies */
    char id[LIMIT_REQUEST_ID + 1]; /* of the last try; "": none */
    struct request_ids *ids; /* of the link; valid while the stream runs and as it ends */
    bool asks;               /* the stream is a call of NewRequestID */
    bool in_doubt;           /* a try may have been applied */
    int rc;
    pthread_mutex_t lock;
    pthread_cond_t ended;
    bool has_ended; /* under the lock */
};

/* ---- verdicts ---- */

enum verdict {
    VERDICT_DONE,
    VERDICT_RETRY,   /* surely not applied, or may be repeated: the next endpoint */
    VERDICT_LATER,   /* the server has too much to do, and says when to come back */
    VERDICT_NEW_ID,  /* the request ID was not accepted, and is not needed any more */
    VERDICT_REFUSED, /* the server said no, and another would too */
    VERDICT_UNKNOWN, /* a write that may have been applied */
    VERDICT_LATE,    /* the server knew our deadline, too; nothing was changed */
};

/* Codes after which a write may have been applied: what a server says when it gave up
 * waiting, and what a reset stream is translated to. */
static bool outcome_open(int code)
{
    return code == GRPC_UNAVAILABLE || code == GRPC_DEADLINE_EXCEEDED ||
           code == GRPC_CANCELLED || code == GRPC_INTERNAL;
}

static bool not_taken(enum refusal refusal)
{
    return refusal == REFUSAL_NO_LEADER || refusal == REFUSAL_NOT_LEADER ||
           refusal == REFUSAL_NOT_FOR_LEARNER || refusal == REFUSAL_NO_STATE ||
           refusal == REFUSAL_DISK_FULL || refusal == REFUSAL_TOKEN_KEYS_UNAVAILABLE ||
           refusal == REFUSAL_UNHEALTHY || refusal == REFUSAL_STREAM_REFUSED;
}

static enum verdict judge(bool repeatable, const struct stream_end *end, bool has_login)
{
    bool may_be_applied = !repeatable && end->sent;

    if (!end->answered) {
        return may_be_applied ? VERDICT_UNKNOWN : VERDICT_RETRY;
    }
    if (end->grpc_code == GRPC_OK) {
        return VERDICT_DONE;
    }
    if (not_taken(refusal_of(end->text)) || (has_login && login_is_void(end->text))) {
        return VERDICT_RETRY;
    }
    if (end->retry_ms > 0) {
        return VERDICT_LATER;
    }
    if (may_be_applied) {
        return outcome_open(end->grpc_code) ? VERDICT_UNKNOWN : VERDICT_REFUSED;
    }
    if (end->grpc_code == GRPC_DEADLINE_EXCEEDED) {
        return VERDICT_LATE;
    }
    return end->grpc_code == GRPC_UNAVAILABLE ? VERDICT_RETRY : VERDICT_REFUSED;
}

static bool says(const struct stream_end *end, enum api_status status)
{
    return end->answered && strcmp(end->text, api_status_text(status)) == 0;
}

/* For a try with a request ID. Updates in_doubt. */
static enum verdict judge_with_id(struct call *call, const struct stream_end *end)
{
    enum verdict verdict = judge(false, end, io_has_login(call->io));
    bool needs_id = call->in_doubt && !call->request->method->repeatable;

    if (verdict == VERDICT_UNKNOWN) {
        call->in_doubt = true;
        return VERDICT_RETRY;
    }
    if (verdict != VERDICT_REFUSED) {
        return verdict;
    }
    if (says(end, API_NEEDS_VERSION_6)) {
        return needs_id ? VERDICT_RETRY : VERDICT_NEW_ID;
    }
    if (needs_id && (says(end, API_TOO_MANY_REQUESTS) || says(end, API_CORRUPT))) {
        return VERDICT_RETRY; /* another member may be able to return the result */
    }
    if (says(end, API_REQUEST_ID_EXPIRED) && !needs_id) {
        return VERDICT_NEW_ID;
    }
    call->in_doubt &= !request_ids_is_result(end->grpc_code, end->text);
    return VERDICT_REFUSED;
}

/* ---- the end ---- */

/* The call's memory may be gone when this returns. */
static void finish(struct call *call, int rc)
{
    if (rc != 0 && call->in_doubt && !call->request->method->repeatable) {
        size_t len = strlen(call->err.text);

        rc = call->err.code = ERR_UNKNOWN;
        snprintf(
            call->err.text + len, sizeof(call->err.text) - len,
            "; the write may or may not have been applied, check before you retry it");
    }
    io_want_no_more(&call->want);
    io_clear_timer(&call->deadline);
    io_clear_timer(&call->pause);
    stream_stop(&call->stream);
    list_del(&call->link_in_io);
    pthread_mutex_lock(&call->lock);
    call->rc = rc;
    call->has_ended = true;
    pthread_cond_signal(&call->ended);
    pthread_mutex_unlock(&call->lock);
}

static void finish_unknown(struct call *call)
{
    call->in_doubt = true;
    finish(call, ERR_UNKNOWN);
}

/* The caller needs the reply to go on, so it must read the state as after a lost one. */
static void finish_without_reply(struct call *call)
{
    call->in_doubt = false;
    call->err.code = ERR_UNKNOWN;
    finish(call, ERR_UNKNOWN);
}

static bool write_is_under_way(const struct call *call)
{
    return stream_running(&call->stream) && call->stream.sent && !call->asks &&
           !call->request->method->repeatable;
}

static int explain(struct call *call, int rc, const char *why)
{
    return err_set(&call->err, rc, "%s: %s: %s", call->where, call->request->method->name,
                   why);
}

/* Time is over, and nothing was changed. What a server said earlier tells more than that
 * this one was silent. */
static void finish_late(struct call *call)
{
    if (call->refusal.code == 0) {
        call->request->grpc_code = 0;
        finish(call, explain(call, ERR_TIMEOUT, no_answer));
        return;
    }
    call->err = call->refusal;
    call->request->grpc_code = call->refusal_code;
    finish(call, call->refusal.code);
}

static void finish_without_link(struct call *call)
{
    const char *failures = io_failures(call->io);

    if (failures[0] == '\0' && call->refusal.code != 0) {
        finish_late(call);
        return;
    }
    finish(call, err_set(&call->err, ERR_TIMEOUT, "no endpoint answered in time%s%s",
                         failures[0] != '\0' ? ": " : "", failures));
}

static void on_deadline(struct io_task *task)
{
    struct call *call = container_of(task, struct call, deadline);
    bool open = write_is_under_way(call);

    if (!stream_running(&call->stream)) {
        finish_without_link(call);
        return;
    }
    if (!call->request->patient) {
        io_leave(call->io, call->stream.link);
    }
    explain(call, ERR_TIMEOUT, no_answer);
    io_trace(call->io, "%s", call->err.text);
    if (open) {
        finish_unknown(call);
    } else {
        finish_late(call);
    }
}

/* ---- tries ---- */

static void try_again(struct call *call, int rc)
{
    int64_t now_ms = clock_ms();

    if (call->retry_until_ms >= 0 && now_ms + call->pause_ms >= call->retry_until_ms) {
        finish(call, rc); /* no time left for it */
    } else if (call->request->tries % (int)call->n_endpoints == 0) {
        io_set_timer(call->io, &call->pause, now_ms + call->pause_ms);
        call->pause_ms =
            call->pause_ms * 2 < PAUSE_MAX_MS ? call->pause_ms * 2 : PAUSE_MAX_MS;
    } else {
        io_want(call->io, &call->want);
    }
}

/* Elsewhere it would be one too many as well. */
static void try_later(struct call *call, int pause_ms)
{
    int64_t due_ms = clock_ms() + pause_ms;

    if (call->retry_until_ms >= 0 && due_ms >= call->retry_until_ms) {
        finish(call, call->err.code);
    } else {
        io_set_timer(call->io, &call->pause, due_ms);
    }
}

static void on_pause_over(struct io_task *task)
{
    struct call *call = container_of(task, struct call, pause);

    io_want(call->io, &call->want);
}

static void on_message(struct stream *stream, struct slice bytes)
{
    struct call *call = container_of(stream, struct call, stream);
    const struct client_request *request = call->request;

    if (request->take != NULL) {
        int rc = request->take(request->owner, bytes, &call->err);

        call->took = true;
        if (rc != 0) {
            finish(call, rc);
        }
        return;
    }
    if (buf_append(call->reply, bytes.ptr, bytes.len) != 0) {
        char why[80];

        snprintf(why, sizeof(why), "the reply is larger than %llu bytes",
                 LIMIT_RESPONSE_BYTES);
        finish(call, explain(call, ERR_TOO_BIG, why));
    }
}

/* What a person reads of a refusal. */
static void explain_refusal(struct call *call, const struct stream_end *end)
{
    const char *advice = refusal_advice(refusal_of(end->text));

    err_set(&call->err, ERR_REFUSED, "%s: %s: %s (%s)%s%s", call->where,
            call->request->method->name, end->text, grpc_code_name(end->grpc_code),
            advice != NULL ? "; " : "", advice != NULL ? advice : "");
}

static void note_end(struct call *call, const struct stream_end *end)
{
    struct client_request *request = call->request;

    request->grpc_code = end->answered ? end->grpc_code : 0;
    snprintf(request->text, sizeof(request->text), "%s", end->answered ? end->text : "");
    if (!end->answered) {
        explain(call, end->err.code, end->err.text);
    } else if (end->grpc_code != GRPC_OK) {
        explain_refusal(call, end);
    }
    io_trace(call->io, "%s: %s: %s", call->where, request->method->name,
             call->err.code != 0 ? call->err.text : "ok");
}

/* For when time is over: the last words of a server say more than silence. */
static void keep_refusal(struct call *call, const struct stream_end *end)
{
    if (end->answered) {
        call->refusal = call->err;
        call->refusal_code = end->grpc_code;
    }
}

static void on_ended(struct stream *stream, const struct stream_end *end)
{
    struct call *call = container_of(stream, struct call, stream);
    enum verdict verdict = !call->asks && call->id[0] != '\0'
                               ? judge_with_id(call, end)
                               : judge(call->asks || call->request->method->repeatable,
                                       end, io_has_login(call->io));

    if (call->asks && (verdict == VERDICT_DONE || verdict == VERDICT_REFUSED)) {
        request_ids_take(call->ids, end->grpc_code, buf_slice(call->reply), clock_ms());
        io_want(call->io, &call->want);
        return;
    }
    call->request->tries += call->asks;
    call->err = (struct err){0};
    note_end(call, end);
    if (says(end, API_REQUEST_REPLY_NOT_KEPT) || says(end, API_RESPONSE_DROPPED)) {
        finish_without_reply(call);
        return;
    }
    if (verdict == VERDICT_RETRY || verdict == VERDICT_UNKNOWN) {
        io_leave(call->io, call->link);
    }
    if (call->took && verdict != VERDICT_DONE) {
        finish(call, call->err.code);
        return;
    }
    switch (verdict) {
    case VERDICT_DONE:
        finish(call, 0);
        break;
    case VERDICT_RETRY:
        keep_refusal(call, end);
        try_again(call, call->err.code);
        break;
    case VERDICT_LATER:
        keep_refusal(call, end);
        try_later(call, end->retry_ms);
        break;
    case VERDICT_NEW_ID:
        call->in_doubt = false;
        *call->ids = (struct request_ids){0};
        try_again(call, call->err.code);
        break;
    case VERDICT_UNKNOWN:
        finish_unknown(call);
        break;
    case VERDICT_LATE:
        finish_late(call);
        break;
    case VERDICT_REFUSED:
        finish(call, call->err.code);
        break;
    }
}

/* Returns false if the write must not go to this link. */
static bool choose_id(struct call *call)
{
    if (call->in_doubt && request_ids_are_supported(call->ids)) {
        return true;
    }
    if (call->in_doubt && !call->request->method->repeatable) {
        return false;
    }
    call->in_doubt = false;
    request_ids_next(call->ids, call->id);
    return true;
}

/* A member gives up the hold of an Acquire at the call's deadline. One that was paused or
 * cut off would do so after the client has left it and received the grant elsewhere. */
static int64_t timeout_to_send(const struct client_method *method, int64_t left_ms)
{
    return method == &client_lock_acquire ? -1 : left_ms;
}

static void send_request(struct call *call, struct link *link, int64_t left_ms)
{
    const struct client_method *method = call->request->method;

    buf_clear(call->reply);
    call->stream.request_id = !call->asks && call->id[0] != '\0' ? call->id : NULL;
    if (!stream_start(&call->stream, link, call->asks ? REQUEST_IDS_PATH : method->path,
                      timeout_to_send(method, left_ms), !method->repeatable)) {
        io_leave(call->io, link);
        io_want(call->io, &call->want);
        return;
    }
    if (stream_send(&call->stream, call->asks ? slice_str("") : call->packed) != 0) {
        finish(call, explain(call, ERR_TOO_BIG, "the send buffer is full"));
        return;
    }
    stream_complete(&call->stream);
}

static void on_link(struct io_want *want, struct link *link)
{
    static const struct stream_events events = {on_message, on_ended};
    struct call *call = container_of(want, struct call, want);
    const struct client_method *method = call->request->method;
    int64_t now_ms = clock_ms();
    int64_t left_ms = call->deadline_ms < 0 ? -1 : call->deadline_ms - now_ms;

    if (left_ms == 0 || left_ms < -1) {
        return; /* the timer is due */
    }
    call->link = link;
    strcpy(call->where, link_endpoint(link)->text);
    call->stream.events = &events;
    call->stream.urgent = !call->request->patient;
    call->ids = link_request_ids(link);
    call->asks = method->takes_id && request_ids_are_due(call->ids, now_ms);
    if (call->asks) {
        send_request(call, link, left_ms);
        return;
    }
    call->request->tries++;
    if (method->takes_id && !choose_id(call)) {
        explain(call, ERR_UNSUPPORTED,
                "not retried here, because this server does not support request IDs");
        io_trace(call->io, "%s", call->err.text);
        call->refusal = call->err;
        io_leave(call->io, link);
        try_again(call, ERR_UNSUPPORTED);
        return;
    }
    call->request->sent_ms = call->in_doubt ? call->request->sent_ms : now_ms;
    io_trace(call->io, "%s: %s, %zu bytes", call->where, method->name, call->packed.len);
    send_request(call, link, left_ms);
}

/* A write that is in doubt waits for a member to return, unless its login was refused. */
static void on_no_link(struct io_want *want, const struct err *err)
{
    struct call *call = container_of(want, struct call, want);

    call->err = *err;
    if (call->in_doubt && !call->request->method->repeatable &&
        err->code != ERR_REFUSED) {
        call->refusal = *err;
        call->refusal_code = 0;
        try_later(call, PAUSE_MAX_MS / 4);
    } else {
        finish(call, err->code);
    }
}

static void cancel(struct call *call)
{
    bool open = write_is_under_way(call);

    err_set(&call->err, ERR_CANCELED, "%s: canceled", call->request->method->name);
    if (open) {
        finish_unknown(call);
    } else {
        finish(call, ERR_CANCELED);
    }
}

static bool is_canceled(const struct call *call)
{
    const atomic_bool *canceled = call->request->canceled;

    return canceled != NULL && atomic_load(canceled);
}

static void on_begin(struct io_task *task)
{
    struct call *call = container_of(task, struct call, begin);

    list_add_tail(io_calls(call->io), &call->link_in_io);
    if (is_canceled(call)) {
        cancel(call);
        return;
    }
    if (call->deadline_ms >= 0) {
        io_set_timer(call->io, &call->deadline, call->deadline_ms);
    }
    io_want(call->io, &call->want);
}

/* ---- the caller's side ---- */

int call_run(struct client *client, struct client_request *request, struct slice packed,
             struct buf *reply, struct err *err)
{
    const struct client_options *options = client_options_of(client);
    int64_t timeout_ms =
        request->timeout_ms != 0 ? request->timeout_ms : options->command_timeout_ms;
    struct call call = {
        .io = client_io(client),
        .request = request,
        .n_endpoints = options->n_endpoints,
        .packed = packed,
        .reply = reply,
        .deadline_ms = timeout_ms < 0 ? -1 : clock_after(timeout_ms),
        .pause_ms = PAUSE_FIRST_MS,
        .begin = {.run = on_begin},
        .deadline = {.run = on_deadline},
        .pause = {.run = on_pause_over},
        .want = {.ready = on_link, .failed = on_no_link},
        .lock = PTHREAD_MUTEX_INITIALIZER,
        .ended = PTHREAD_COND_INITIALIZER,
    };

    call.retry_until_ms = timeout_ms < 0 && request->retry_ms > 0
                              ? clock_after(request->retry_ms)
                              : call.deadline_ms;
    request->tries = 0;
    request->grpc_code = 0;
    io_post(call.io, &call.begin);
    pthread_mutex_lock(&call.lock);
    while (!call.has_ended) {
        pthread_cond_wait(&call.ended, &call.lock);
    }
    pthread_mutex_unlock(&call.lock);
    pthread_mutex_destroy(&call.lock);
    pthread_cond_destroy(&call.ended);
    if (call.rc != 0) {
        *err = call.err;
    }
    return call.rc;
}

static void cancel_all(void *arg)
{
    struct io *io = arg;

    LIST_FOREACH_SAFE (at, io_calls(io)) {
        struct call *call = container_of(at, struct call, link_in_io);

        if (is_canceled(call)) {
            cancel(call);
        }
    }
}

void client_cancel(struct client *client)
{
    io_run(client_io(client), cancel_all, client_io(client));
}
