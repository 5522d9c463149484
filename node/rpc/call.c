#include "node/rpc/call.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/injected.h"
#include "base/limits.h"
#include "base/log.h"
#include "base/mem.h"
#include "node/node_parts.h"
#include "node/propose/own_command.h"
#include "node/propose/pacing.h"
#include "node/rpc/audit_call.h"
#include "node/rpc/authz.h"
#include "node/rpc/calls.h"
#include "node/rpc/dispatch.h"
#include "node/rpc/request_id.h"
#include "node/rpc/top_sample.h"
#include "wire/user_agent.h"

#define IDLE_ARENA_MAX (16 * KIB) /* memory that an ended call keeps for the next one */

/* A message of a bidirectional call that waits to be heard. */
struct inbox_item {
    struct list link;
    ProtobufCMessage *message;
};

static const unsigned call_next[CALL_NSTATES] = {
    [CALL_READING] = 1u << CALL_READY | 1u << CALL_ENDED,
    [CALL_READY] = 1u << CALL_WORKING | 1u << CALL_ENDED,
    [CALL_WORKING] = 1u << CALL_ENDED,
    [CALL_ENDED] = 0,
};

static void call_move(struct call *call, enum call_state to)
{
    CHECK(call_next[call->state] & 1u << to);
    call->state = to;
}

void call_place(struct call *call, struct list *where)
{
    list_del(&call->place);
    list_add_tail(where, &call->place);
}

/* ---- birth and death ---- */

static struct call *call_new(struct calls *calls)
{
    struct call *call = calls_take_idle(calls);
    struct arena arena = {0};

    if (call != NULL) {
        arena = call->arena;
    } else {
        call = mem_alloc(sizeof(*call));
    }
    memset(call, 0, sizeof(*call));
    call->arena = arena;
    call->arena.max = LIMIT_CALL_ARENA;
    call->arena.reply_max = calls->response_max;
    list_init(&call->place);
    list_init(&call->inbox);
    list_init(&call->talking);
    list_init(&call->in_line);
    kvd__command__command__init(&call->command);
    calls->n++;
    return call;
}

static void call_drop(struct call *call)
{
    struct calls *calls = &call->node->calls;

    CHECK(call->holds > 0);
    if (--call->holds > 0) {
        return;
    }
    CHECK(call->state == CALL_ENDED);
    list_del(&call->place);
    calls->n--;
    if (call->account != NULL) {
        call->account->n_calls--;
        account_drop(call->account);
    }
    if (call->secret) {
        arena_wipe(&call->arena);
    }
    if (call->arena.used > IDLE_ARENA_MAX) {
        arena_close(&call->arena);
    }
    arena_reset(&call->arena);
    calls_give_idle(calls, call);
}

/* Ends whatever the call waits for, but for a command that was submitted: it holds the
 * call. */
static void call_stop(struct call *call)
{
    struct calls *calls = &call->node->calls;

    wheel_remove(&calls->deadlines, &call->timer);
    if (call->proposing) {
        proposals_withdraw(call->node->proposals, &call->op);
    }
    call_stop_reading(call);
    call_drop_large(call);
    call_end_scan(call);
    reply_memory_release(call);
    list_del(&call->talking);
    user_streams_unregister(&call->node->authn.user_streams, &call->user_stream);
    call_place(call, &calls->all);
    call_move(call, CALL_ENDED);
    if (call->events != NULL && call->events->on_close != NULL) {
        call->events->on_close(call);
    }
}

/* refused: for who made the call. */
static void note(struct call *call, int code, const char *text, bool refused)
{
    if (refused) {
        metrics_add(&call->node->metrics, METRIC_AUTH_REFUSED, 1);
    }
    if (refused || call->audited || rpc_is_audited(call->method)) {
        audit_call(call, code, text, refused);
    }
}

/* Every end of a call passes here, whoever ends it. */
static void note_end(struct call *call, uint64_t now_ns, int code, const char *text,
                     bool refused)
{
    call_stages_end(call, code, now_ns);
    if (call->method < RPC_NMETHODS) {
        metrics_handled(&call->node->metrics, call->method, code);
        if (call->times.came_ms != 0) {
            uint64_t ms = slow_call_latency_ms(&call->times, now_ns / 1000000);

            metrics_handling(&call->node->metrics, call->method, ms * 1000000);
        }
        note(call, code, text, refused);
        top_count_end(call);
    }
}

/* A reply that has begun to go out is finished if it is in memory. */
static void call_end(struct call *call, int code, const char *text, bool refused)
{
    uint64_t now_ns;

    if (call->large != NULL && call_send_rest(call)) {
        code = GRPC_OK;
        text = NULL;
        refused = false;
    }
    now_ns = env_mono_ns(call->node->env);
    call->times.ended_ms = now_ns / 1000000;
    note_end(call, now_ns, code, text, refused);
    call_stop(call);
    reply_memory_ended(call);
    wire_finish(call->stream, code, text);
    if (call->owns_reply && !call->secret) { /* the request stays, for slow_call.h */
        arena_rewind(&call->arena, call->unbuilt);
    }
    conn_mark(call->conn);
}

/* ---- what the connection tells ---- */

static bool is_bidi(const struct call *call)
{
    return call->method < RPC_NMETHODS && rpc_get(call->method)->kind == RPC_BIDI;
}

void call_arm(struct call *call)
{
    uint64_t due_ms =
        call->deadline_ms < call->limit_ms ? call->deadline_ms : call->limit_ms;

    wheel_remove(&call->node->calls.deadlines, &call->timer);
    if (due_ms != UINT64_MAX) {
        wheel_add(&call->node->calls.deadlines, &call->timer, due_ms);
    }
}

static void log_rejection(struct call *call, enum limit_kind kind, const char *text)
{
    struct node *node = call->node;

    if (call->method < RPC_NMETHODS &&
        log_limit_allows(&node->calls.rejections, "rejections", env_mono_ms(node->env))) {
        log_warn("request-rejected", "a request exceeded a limit",
                 LOG_TEXT("method", rpc_get(call->method)->name),
                 LOG_TEXT("client", conn_address(call->conn)),
                 LOG_TEXT("user", call->user != NULL ? call->user : ""),
                 LOG_TEXT("limit", limit_name(kind)), LOG_TEXT("error", text));
    }
}

/* Limits the calls that can stay open indefinitely. Others end by themselves, so a client
 * can queue them; many clients open a stream for each single renewal. libkvd must reach
 * the limit that HTTP/2 announces, because it then opens another connection. */
static bool count_stream(struct call *call)
{
    static const char text[] =
        "kvd: this connection has too many open streams; put several watches on one "
        "stream, use more connections, or raise --max-concurrent-streams";

    if (rpc_get(call->method)->kind == RPC_UNARY || call->method == RPC_KV_RangeStream ||
        call->method == RPC_Lease_LeaseKeepAlive || wire_is_from_libkvd(call->stream)) {
        return true;
    }
    if (call->flow->n_streams >= call->node->config->max_streams) {
        limits_refuse(&call->node->metrics.limits, LIMIT_KIND_STREAMS);
        log_rejection(call, LIMIT_KIND_STREAMS, text);
        call_fail_text(call, GRPC_RESOURCE_EXHAUSTED, text);
        return false;
    }
    call->flow->n_streams++;
    call->is_counted = true;
    return true;
}

static void call_begin(struct node *node, struct conn *conn, struct wire_call *stream,
                       const struct wire_metadata *metadata)
{
    struct call *call = call_new(&node->calls);

    call->node = node;
    call->conn = conn;
    call->flow = conn_flow(conn);
    call->stream = stream;
    call->holds = 1;
    call->has_leader = metadata->has_leader;
    call->background = metadata->background;
    call->token = metadata->token;
    call->traceparent = metadata->traceparent;
    call->from_gateway = metadata->from_gateway;
    call->deadline_ms = UINT64_MAX;
    call->limit_ms = UINT64_MAX;
    list_add_tail(&node->calls.all, &call->place);
    list_add_tail(&conn_gate(conn)->calls, &call->of_conn);
    wire_set_owner(stream, call);
    if (!dispatch_headers(call, metadata) || !count_stream(call)) {
        return;
    }
    if (metadata->timeout_ns >= 0) {
        call->deadline_ms = env_due_ms(node->env, (uint64_t)metadata->timeout_ns);
        call_arm(call);
    }
    if (is_bidi(call)) {
        call_move(call, CALL_READY);
        call_place(call, &node->calls.ready);
    }
}

/* Recorded here, heard in the turn. */
static void inbox_add(struct call *call, struct slice bytes)
{
    ProtobufCMessage *message =
        dispatch_limit_address(call) ? dispatch_decode(call, bytes) : NULL;
    struct inbox_item *item;

    if (message == NULL) {
        return;
    }
    item = arena_try(&call->arena, sizeof(*item));
    if (item == NULL) {
        call->node->calls.memory.refused++;
        call_fail(call, API_TOO_MANY_REQUESTS);
        return;
    }
    item->message = message;
    list_add_tail(&call->inbox, &item->link);
    list_del(&call->talking);
    list_add_tail(&call->node->calls.talking, &call->talking);
}

static void call_message(struct call *call, struct slice message)
{
    if (call->state == CALL_ENDED) {
        return; /* already failed */
    }
    if (is_bidi(call)) {
        inbox_add(call, message);
        return;
    }
    if (call->state != CALL_READING) {
        return;
    }
    if (call->request != NULL) {
        call_fail_text(call, GRPC_INTERNAL,
                       "cardinality violation: received multiple request messages for "
                       "non-client-streaming RPC");
        return;
    }
    call->request = dispatch_decode(call, message);
    if (call->command.request_id.len > 0 && call->request != NULL) {
        request_id_cover(call, message);
    }
}

static void call_half_closed(struct call *call)
{
    uint64_t now_ns;

    if (is_bidi(call) && call->state != CALL_ENDED) {
        call->half_closed = true;
        list_del(&call->talking);
        list_add_tail(&call->node->calls.talking, &call->talking);
        return;
    }
    if (call->state != CALL_READING) {
        return;
    }
    if (call->request == NULL) {
        call_fail_text(call, GRPC_INTERNAL,
                       "cardinality violation: received no request message from "
                       "non-client-streaming RPC");
        return;
    }
    now_ns = env_mono_ns(call->node->env);
    call->times.came_ms = now_ns / 1000000;
    call_stages_begin(call, now_ns);
    call->arena.max = LIMIT_CALL_ARENA + LIMIT_RESPONSE_BYTES;
    call_move(call, CALL_READY);
    call_place(call, &call->node->calls.ready);
}

static void call_closed(struct call *call, bool reset)
{
    uint64_t now_ns = env_mono_ns(call->node->env);

    if (call->state != CALL_ENDED) {
        note_end(call, now_ns, GRPC_CANCELLED,
                 "the client disconnected before the response", false);
    }
    call_stages_close(call, now_ns);
    if (call->state != CALL_ENDED) {
        call->canceled = conn_is_up(call->conn);
        call->disconnected = !call->canceled;
        call_stop(call);
    }
    reply_memory_closed(call);
    call->flow->n_streams -= call->is_counted;
    list_del(&call->of_conn);
    call->stream = NULL;
    call->token = NULL;
    call->traceparent = NULL;
    call->conn = NULL;
    call->flow = NULL;
    call_drop(call);
}

/* Told at the end of a turn, as output is written: what waited for it needs another one.
 */
static void call_drained(struct call *call)
{
    call->node->env->ops->wake(call->node->env);
    if (call->state == CALL_WORKING && call->events != NULL &&
        call->events->on_writable != NULL) {
        call->events->on_writable(call);
    }
}

const struct conn_calls call_handlers = {
    .begin = call_begin,
    .message = call_message,
    .half_closed = call_half_closed,
    .closed = call_closed,
    .drained = call_drained,
};

/* ---- what handlers do ---- */

void call_charge(struct call *call, const char *user)
{
    struct account *latest;

    if (call->account != NULL) {
        return;
    }
    latest = call->flow->account;
    call->account = latest != NULL && account_is_of(latest, user)
                        ? account_hold(latest)
                        : accounts_hold(&call->node->calls.accounts, user);
    call->account->n_calls++;
    if (user != NULL) {
        flow_charge(call->flow, call->account);
    }
}

struct account *call_account(struct call *call)
{
    call_charge(call, NULL);
    return call->account;
}

void call_finish(struct call *call)
{
    call_end(call, GRPC_OK, NULL, false);
}

static bool is_about_users(enum api_status status)
{
    return api_status_code(status) == GRPC_UNAUTHENTICATED || status == API_USER_EMPTY ||
           status == API_PERMISSION_DENIED || status == API_TOKEN_NO_USER ||
           status == API_AUTH_FAILED || status == API_NO_PASSWORD_USER ||
           status == API_TOKEN_KEYS_UNAVAILABLE || status == API_KEY_UNLISTED ||
           status == API_ENROLL_CONNECTION;
}

/* Limits that are no matter of one file alone. */
static void note_limit(struct call *call, enum api_status status)
{
    static const struct {
        enum api_status status;
        enum limit_kind kind;
        bool is_logged; /* false: an alarm or the audit log reports it */
    } met[] = {
        {API_REQUEST_TOO_LARGE, LIMIT_KIND_REQUEST_BYTES, true},
        {API_RESPONSE_TOO_LARGE, LIMIT_KIND_REPLY_BYTES, true},
        {API_RESPONSE_OVER_LIMIT, LIMIT_KIND_REPLY_BYTES, true},
        {API_RESPONSE_DROPPED, LIMIT_KIND_REPLY_BYTES, true},
        {API_TOO_MANY_OPS, LIMIT_KIND_OPERATIONS, true},
        {API_TOO_MUCH_WORK, LIMIT_KIND_WORK, true},
        {API_NO_SPACE, LIMIT_KIND_SPACE, false},
        {API_AUTH_FAILED, LIMIT_KIND_WRONG_PASSWORD, false},
    };

    for (size_t i = 0; i < ARRAY_LEN(met); i++) {
        if (met[i].status == status) {
            limits_refuse(&call->node->metrics.limits, met[i].kind);
        }
        if (met[i].status == status && met[i].is_logged) {
            log_rejection(call, met[i].kind, api_status_text(status));
        }
    }
}

void call_fail_as(struct call *call, enum grpc_code code, enum api_status status)
{
    bool explained = call->refusal != NULL && status == call->op.status;

    note_limit(call, status);
    call_end(call, code, explained ? call->refusal : api_status_text(status),
             is_about_users(status));
}

void call_fail(struct call *call, enum api_status status)
{
    if (status == API_RESPONSE_TOO_LARGE && call->is_applied) {
        status = call_why_unanswered(call); /* the others mean that nothing was changed */
    } else if (status == API_RESPONSE_TOO_LARGE &&
               call->node->calls.response_max < LIMIT_RESPONSE_BYTES) {
        status = API_RESPONSE_OVER_LIMIT;
    }
    call_fail_as(call, api_status_code(status), status);
}

void call_fail_for(struct call *call, ProtobufCMessage *message, enum api_status status)
{
    call->request = message;
    call_fail(call, status);
    call->request = NULL;
}

/* The handler's on_close runs before the text is sent, and may free it. */
void call_fail_text(struct call *call, enum grpc_code code, const char *text)
{
    char *copy = mem_strdup(text);

    call_end(call, code, copy, false);
    free(copy);
}

void call_deny(struct call *call, const char *text)
{
    call_end(call, GRPC_PERMISSION_DENIED, text, true);
}

void call_refuse_message(struct call *call, enum api_status status)
{
    note(call, api_status_code(status), api_status_text(status), is_about_users(status));
}

/* Clients in Go repeat a call, on the next endpoint, whose server says DEADLINE_EXCEEDED
 * while their own clock still runs: what may yet be applied must not end so. */
void call_end_late(struct call *call)
{
    enum api_status status = call->has_effect ? API_TIMEOUT : API_DEADLINE_EXCEEDED;

    if (call->proposing) {
        status = proposals_why_late(call->node->proposals, &call->op);
    }
    call->canceled = true;
    call_fail(call, status);
}

/* The recorded response of a request ID tells what the first attempt wrote. */
static bool txn_wrote(const Etcdserverpb__TxnResponse *txn)
{
    for (size_t i = 0; i < txn->n_responses; i++) {
        const Etcdserverpb__ResponseOp *op = txn->responses[i];

        switch (op->response_case) {
        case ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_RANGE:
            break;
        case ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_DELETE_RANGE:
            if (op->response_delete_range->deleted > 0) {
                return true;
            }
            break;
        case ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_TXN:
            if (txn_wrote(op->response_txn)) {
                return true;
            }
            break;
        default:
            return true;
        }
    }
    return false;
}

enum api_status call_why_unanswered(const struct call *call)
{
    return call->is_applied && !call->wrote_nothing ? API_RESPONSE_DROPPED
                                                    : API_TOO_MANY_REQUESTS;
}

/* The reply is about to be built. */
static void on_applying(struct proposal *op)
{
    struct call *call = container_of(op, struct call, op);

    call->unbuilt = arena_mark(&call->arena);
    call->arena.reply_max =
        call->state != CALL_ENDED ? reply_memory_for_write(call) : LIMIT_CLIENT_SMALL;
}

static void on_applied(struct proposal *op, enum api_status status,
                       ProtobufCMessage *response)
{
    struct call *call = container_of(op, struct call, op);

    call->proposing = false;
    call->account->n_commands--;
    call->account->command_bytes -= op->size;
    call->is_applied = status == API_OK || status == API_RESPONSE_TOO_LARGE;
    call->wrote_nothing = status == API_OK && call->method == RPC_KV_Txn &&
                          response != NULL &&
                          !txn_wrote((Etcdserverpb__TxnResponse *)response);
    if (status == API_RESPONSE_OVER_LIMIT &&
        call->arena.reply_max < call->node->calls.response_max) {
        status = API_TOO_MANY_REQUESTS; /* unread responses have lowered the limit */
        call->node->calls.memory.refused++;
    }
    call->arena.reply_max = call->node->calls.response_max;
    call->times.ready_ms = op->applying_ms;
    call->refusal = NULL;
    if (response != NULL && response->descriptor == &kvd__command__refusal__descriptor) {
        call->refusal = ((Kvd__Command__Refusal *)response)->text;
    }
    top_count_busy(call, op->apply_ns);
    if (call->state != CALL_ENDED) {
        call_stages_end_command(call);
        call->permitted |= status == API_OK;
        call->applied(call, status, response);
    } else if (call->events != NULL && call->events->on_late_result != NULL) {
        call->events->on_late_result(call, status, response);
    }
    if (call->state != CALL_ENDED) {
        wire_hold_long(call->stream); /* it may now wait for a lock */
    }
    call_drop(call);
}

static bool has_share(const struct account *account, const struct proposals *proposals)
{
    return account_may_grow(account, account->n_commands, proposals_pending(proposals),
                            LIMIT_PENDING_CALLS) &&
           account_may_grow(account, account->command_bytes,
                            proposals_pending_bytes(proposals),
                            proposals_bytes_max(proposals));
}

/* A release must not wait behind its own user's burst. */
static bool is_small_and_urgent(const struct call *call)
{
    return (rpc_get(call->method)->flags & RPC_URGENT) != 0 &&
           call->arena.used <= 2 * LIMIT_LOCK_NAME;
}

void call_make_command(struct call *call, ProtobufCMessage *request)
{
    command_set_request(&call->command, request);
    authz_fill(call, &call->arena, &call->client);
    call->command.client = &call->client;
    call->command.quota_space = quota_space(&call->node->quota, call->node->kv,
                                            &call->node->upkeep.stats, &call->arena);
}

void call_propose(struct call *call, ProtobufCMessage *request,
                  void (*applied)(struct call *call, enum api_status status,
                                  ProtobufCMessage *response))
{
    call_propose_delayed(call, request, 0, applied);
}

void call_propose_delayed(struct call *call, ProtobufCMessage *request,
                          uint64_t max_delay_ms,
                          void (*applied)(struct call *call, enum api_status status,
                                          ProtobufCMessage *response))
{
    struct account *account = call_account(call);

    call->op.over_share = !has_share(account, call->node->proposals);
    call->op.in_backlog = !is_small_and_urgent(call) &&
                          pacing_is_backlog(account->user == NULL, account->command_bytes,
                                            call->arena.used);
    call_make_command(call, request);
    if (INJECTED(call->node->authn.plants, KV_PLANT_EARLY_RIGHTS) &&
        kv_auth_may_command(call->node->kv, &call->command) == API_OK) {
        call->command.internal = true;
    }
    call->op.command = &call->command;
    call->op.arena = &call->arena;
    call->op.applying = on_applying;
    call->op.done = on_applied;
    call->op.max_delay_ms = max_delay_ms;
    call->applied = applied;
    call->holds++;
    call->proposing = true;
    proposals_submit(call->node->proposals, &call->op);
    account->n_commands++;
    account->command_bytes += call->op.size;
    if (call->deadline_ms <= env_mono_ms(call->node->env)) {
        call_end_late(call);
    }
}

void call_hold(struct call *call)
{
    call->holds++;
}

void call_resume(struct call *call, void (*go_on)(struct call *call))
{
    if (call->state != CALL_ENDED) {
        call->opened = go_on;
        call->read_rc = 0;
        call_place(call, &call->node->calls.opened);
        call->node->env->ops->wake(call->node->env);
    }
    call_drop(call);
}

void call_wait(struct call *call, void (*poll)(struct call *call))
{
    call->poll = poll;
    call_place(call, &call->node->calls.waiting);
}

/* ---- what the turn does with one ---- */

void call_start(struct call *call)
{
    call_place(call, &call->node->calls.all);
    call_move(call, CALL_WORKING);
    call->times.started_ms = call->node->turn_ms;
    call->is_stream = rpc_get(call->method)->kind != RPC_UNARY;
    dispatch_start(call);
}

/* Not now, and the client is to say no more meanwhile. */
static void hear_later(struct call *call)
{
    wire_pause(call->stream);
    wire_hold_long(call->stream);
    list_add_tail(&call->node->calls.talking, &call->talking);
}

static void heard_so_far(struct call *call)
{
    arena_close(&call->arena); /* many streams are quiet for long */
    wire_hold(call->stream, 0);
    wire_resume(call->stream);
    conn_mark(call->conn);
}

/* A client may create or cancel a watch before it reads on in another stream. The answers
 * are tiny, and bounded as those of an urgent stream are. Events still wait. */
static bool takes_answer(const struct call *call)
{
    return call_takes_more(call) ||
           (call->method == RPC_Watch_Watch && flow_takes_small(call->flow) &&
            wire_queued(call->stream) < LIMIT_URGENT_UNSENT);
}

/* What is heard may be answered: a client that does not take answers is not heard. */
void call_deliver(struct call *call)
{
    list_del(&call->talking);
    if (call->state == CALL_WORKING && call->events == NULL) { /* not admitted yet */
        hear_later(call);
        return;
    }
    for (int n = 0; call->state == CALL_WORKING && !list_empty(&call->inbox); n++) {
        struct inbox_item *item = container_of(call->inbox.next, struct inbox_item, link);

        if (n == LIMIT_HEARD) {
            call->node->env->ops->wake(call->node->env);
        }
        if (n == LIMIT_HEARD || !takes_answer(call)) {
            hear_later(call);
            return;
        }
        list_del(&item->link);
        call->request = item->message;
        call->events->on_message(call, item->message);
        top_count_message(call, item->message);
        call->request = NULL;
    }
    if (call->state != CALL_WORKING) {
        return;
    }
    heard_so_far(call);
    if (call->half_closed) {
        call->half_closed = false;
        if (call->events->on_half_close != NULL) {
            call->events->on_half_close(call);
        } else {
            call_finish(call);
        }
    }
}
