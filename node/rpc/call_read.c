/* Read calls: each waits for its ReadIndex, builds its reply when the client can receive
 * it, and continues page by page if the reply is long. */
#include "base/check.h"
#include "base/limits.h"
#include "base/minmax.h"
#include "node/node_parts.h"
#include "node/rpc/authz.h"
#include "node/rpc/calls.h"
#include "node/rpc/large_reply.h"

#define FIRST_PAGES 16 /* of long reads per loop iteration, over all connections */

/* ---- the read index ---- */

/* Only records the result; the loop iteration acts on it. */
static void on_read(struct raftlog_read *read, int rc)
{
    struct call *call = container_of(read, struct call, read);

    call->reading = false;
    call->read_rc = rc;
    call_place(call, &call->node->calls.opened);
}

static void start_read(struct call *call)
{
    call->reading = true;
    call->read = (struct raftlog_read){.done = on_read};
    raftlog_read(call->node->log, &call->read);
}

void call_read_index(struct call *call, void (*opened)(struct call *call))
{
    struct node *node = call->node;

    call_stages_enter(call, STAGE_READ_INDEX);
    call->opened = opened;
    call->limit_ms = node->turn_ms + proposals_timeout_ms(node->proposals);
    call_arm(call);
    start_read(call);
}

void call_pause(struct call *call, uint64_t ms, void (*go_on)(struct call *call))
{
    call->opened = go_on;
    call->read_rc = 0;
    call->limit_ms = env_mono_ms(call->node->env) + ms;
    call_arm(call);
}

/* ---- the reply ---- */

static bool user_is_reading_much(const struct call *call)
{
    return flow_user_unsent(call->flow) > call->node->calls.memory.unsent.max / 2 ||
           (call->account != NULL && !list_empty(&call->account->long_reads));
}

/* A unary read that turns out not to be small must still find memory (reply_memory.h).
 * A bidirectional call comes here only to be admitted. */
static bool is_writable(const struct call *call)
{
    return flow_takes_more(call->flow) ||
           (rpc_get(call->method)->kind != RPC_SERVER_STREAM &&
            flow_takes_small(call->flow));
}

/* A read that turns out to be long costs a page before it is queued. After a few such
 * reads in one loop iteration, new reads wait if their connection already has a long
 * read, and after more also if their user has one. */
static bool can_build(const struct call *call)
{
    int n_long = call->node->calls.n_long;

    if (call->whole && !kv_is_whole(call->node->kv)) {
        return false;
    }
    return is_writable(call) &&
           (n_long < LIMIT_SCAN_STEPS || call->flow->n_long_reads == 0) &&
           (n_long < FIRST_PAGES || !user_is_reading_much(call));
}

void call_when_whole(struct call *call, void (*build)(struct call *call))
{
    call->whole = true;
    call_when_writable(call, build);
}

void call_read_whole(struct call *call, void (*opened)(struct call *call))
{
    call->whole = true;
    call_read_index(call, opened);
}

static void build_if_writable(struct call *call)
{
    if (can_build(call)) {
        call_place(call, &call->node->calls.all);
        call_stages_enter(call, STAGE_STORAGE_READ);
        call->build(call);
    }
}

void call_when_writable(struct call *call, void (*build)(struct call *call))
{
    wire_hold_long(call->stream); /* the client reads at its own pace */
    call->build = build;
    call->unbuilt = arena_mark(&call->arena);
    if (can_build(call)) {
        call_stages_enter(call, STAGE_STORAGE_READ);
        build(call);
    } else {
        call_stages_enter(call, is_writable(call) ? STAGE_STORAGE_READ : STAGE_SEND);
        call_wait(call, build_if_writable);
    }
}

static void resume_if_writable(struct call *call)
{
    if (call_takes_more(call)) {
        call_place(call, &call->node->calls.all);
        call_stages_enter(call, STAGE_STORAGE_READ);
        call->build(call);
    }
}

void call_resume_when_writable(struct call *call, void (*go_on)(struct call *call))
{
    call_stages_enter(call, STAGE_SEND);
    call->build = go_on;
    call_wait(call, resume_if_writable);
}

/* ---- the queue of long reads ---- */

void call_drop_scan(struct call *call)
{
    if (call->scan != NULL) {
        kv_scan_close(call->scan);
        call->scan = NULL;
    }
}

static void become_long(struct call *call)
{
    call->flow->n_long_reads += !call->is_long;
    call->is_long = true;
}

static bool is_first_in_line(struct call *call)
{
    return call_account(call)->long_reads.next == &call->in_line;
}

/* Each user has its own queue, and the first reads of all queues take turns. */
static void join_line(struct call *call)
{
    struct calls *calls = &call->node->calls;

    call_stages_enter(call, STAGE_STORAGE_READ);
    become_long(call);
    list_add_tail(&call_account(call)->long_reads, &call->in_line);
    call_place(call, is_first_in_line(call) ? &calls->scans : &calls->all);
}

static void leave_line(struct call *call)
{
    struct list *line = &call_account(call)->long_reads;
    bool was_first = is_first_in_line(call);

    list_del(&call->in_line);
    if (was_first && !list_empty(line)) {
        call_place(container_of(line->next, struct call, in_line),
                   &call->node->calls.scans);
    }
}

void call_end_scan(struct call *call)
{
    call_drop_scan(call);
    if (call->is_long) {
        call->is_long = false;
        call->flow->n_long_reads--;
        leave_line(call);
    }
}

static void join_if_taken(struct call *call)
{
    if (call_takes_more(call)) {
        join_line(call);
    }
}

void call_read_more(struct call *call)
{
    call_stages_enter(call, STAGE_SEND);
    call_wait(call, join_if_taken);
}

/* The read is built again from the start when its turn comes. */
void call_discard_built(struct call *call)
{
    call_drop_scan(call);
    arena_rewind(&call->arena, call->unbuilt);
    reply_memory_release(call);
}

static void join_if_reserved(struct call *call)
{
    if (reply_memory_reserve(call)) {
        join_line(call);
    }
}

/* Returns false if there is no memory for the built reply; the read then waits outside
 * the queue. */
static bool keep_built(struct call *call)
{
    if (reply_memory_grow(call)) {
        return true;
    }
    call_discard_built(call);
    become_long(call);
    leave_line(call);
    call->node->calls.n_long++;
    call_wait(call, join_if_reserved);
    return false;
}

static void deliver(struct call *call, enum api_status status, ProtobufCMessage *reply)
{
    call_drop_scan(call);
    call->charge.window =
        status == API_OK && reply != NULL ? large_reply_memory(call->node->kv, reply) : 0;
    if (status == API_OK && !keep_built(call)) {
        return;
    }
    if (call->events == NULL || call->events->on_read == NULL) {
        call_answer(call, status, reply);
        return;
    }
    call_end_scan(call);
    call_place(call, &call->node->calls.all);
    call->events->on_read(call, status, reply);
    if (call->large == NULL) {
        call_discard_built(call);
    }
}

void call_finish_read(struct call *call, enum api_status status, ProtobufCMessage *reply)
{
    call->owns_reply = true;
    if (call->scan == NULL) {
        deliver(call, status, reply);
        return;
    }
    if (list_empty(&call->in_line)) {
        call->node->calls.n_long++;
        join_line(call);
    }
    if (is_first_in_line(call)) {
        keep_built(call);
    } else {
        call_discard_built(call);
    }
}

/* ---- event loop ---- */

void call_stop_reading(struct call *call)
{
    if (call->reading) {
        raftlog_read_cancel(call->node->log, &call->read);
        call->reading = false;
    }
}

static void fail_read_index(struct call *call, enum api_status status)
{
    call->limit_ms = UINT64_MAX;
    call_arm(call);
    if (call->events != NULL && call->events->on_read_failed != NULL) {
        call->events->on_read_failed(call);
    } else {
        call_fail(call, status);
    }
}

void call_abort_read(struct call *call, enum api_status status)
{
    if (!authz_allows_unconfirmed(call)) {
        call_stop_reading(call);
        fail_read_index(call, status);
    }
}

/* The key may have been revoked by an entry that this member has only just applied. */
static void continue_if_listed(struct call *call)
{
    enum api_status status = key_gate_admit(call->node, call->conn);

    if (status != API_OK && key_gate_may_reject(call)) {
        key_gate_reject(call, status);
    } else {
        call_when_writable(call, call->opened);
    }
}

/* After a leader change, asks the new leader within the same time limit. */
void call_resume_read(struct call *call)
{
    call_place(call, &call->node->calls.all);
    if (call->read_rc == ERR_CANCELED) {
        start_read(call);
        return;
    }
    call->limit_ms = UINT64_MAX;
    if (call->read_rc == 0) {
        call->times.ready_ms = call->node->turn_ms;
        continue_if_listed(call);
    } else if (authz_allows_unconfirmed(call)) {
        call->unconfirmed = true;
        continue_if_listed(call);
    } else {
        fail_read_index(call, API_NO_LEADER);
    }
}

void call_read_page(struct call *call)
{
    enum api_status status = API_OK;
    ProtobufCMessage *reply = NULL;

    if (call->large != NULL) {
        call_send_more(call);
        return;
    }
    if (call->whole && !kv_is_whole(call->node->kv)) {
        return;
    }
    if (call->scan == NULL) {
        call->build(call);
    } else if (kv_scan_step(call->scan, &status, &reply) != 0) {
        deliver(call, status, reply);
    } else {
        keep_built(call);
    }
}

void call_timeout(struct call *call, uint64_t now_ms)
{
    const struct node *node = call->node;
    /* Time does not count while the member was paused or applying a long command. */
    uint64_t woke_limit_ms = u64_max(node->woke_ms, proposals_busy_ms(node->proposals)) +
                             proposals_timeout_ms(node->proposals);

    if (call->deadline_ms <= now_ms) {
        call_end_late(call);
    } else if (call->limit_ms <= now_ms && !call->reading) {
        call_resume_read(call); /* the pause is over */
    } else if (call->limit_ms <= now_ms && call->limit_ms < woke_limit_ms) {
        call->limit_ms = woke_limit_ms;
        call_arm(call);
    } else if (call->limit_ms <= now_ms) {
        call_stop_reading(call);
        fail_read_index(call, API_TIMEOUT);
    } else {
        call_arm(call);
    }
}
