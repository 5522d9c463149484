/* Transactions.
 *
 * Happy path, in etcd's order: the txn's fence and the work limit, which are ours; the
 * compares of the txn and of all nested txns on the path taken are judged on the state
 * before; then every op on the path is checked, and one that cannot be done fails the
 * whole; then the ops run in order, all writes at one new revision, reads seeing the
 * writes before them. Nesting is as deep as a decoded message can be. */
#include "kv/txn.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/check.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "kv/check.h"
#include "kv/compare.h"
#include "kv/kv_private.h"
#include "kv/lock/fence.h"
#include "kv/pin.h"
#include "kv/quota/quota_check.h"
#include "kv/range.h"
#include "kv/scan.h"
#include "kv/work.h"
#include "kv/write.h"

#define READ_TRIES 3 /* of a read-only txn that compactions overtake */

struct txn {
    struct kv *kv;
    struct write *write;        /* NULL for a txn that only reads */
    struct scan_reader *reader; /* NULL for one that is applied */
    int64_t revision;           /* of the state before it */
    int64_t oldest;             /* revision that it reads */
    struct reply *reply;
    bool *path; /* which branch each txn takes, outer before inner, in order */
    size_t n;
    size_t room;
    size_t at;                           /* next one to be used */
    uint64_t n_ranges;                   /* done */
    const Etcdserverpb__RequestOp **ops; /* on the path, for check_quotas */
    size_t n_ops;
};

struct branch {
    Etcdserverpb__RequestOp *const *ops;
    size_t n;
};

static struct branch branch_of(const Etcdserverpb__TxnRequest *req, bool succeeded)
{
    return succeeded ? (struct branch){req->success, req->n_success}
                     : (struct branch){req->failure, req->n_failure};
}

static bool is_abandoned(const struct txn *txn)
{
    return txn->reader != NULL && txn->reader->abandoned;
}

/* ---- which path ---- */

static void path_add(struct txn *txn, bool succeeded)
{
    txn->path = array_grow(txn->path, txn->n, &txn->room, sizeof(*txn->path));
    txn->path[txn->n++] = succeeded;
}

static void decide(struct txn *txn, const Etcdserverpb__TxnRequest *req)
{
    bool succeeded = compares_hold(txn->kv, req, txn->revision, txn->reader);
    struct branch branch = branch_of(req, succeeded);

    path_add(txn, succeeded);
    for (size_t i = 0; i < branch.n; i++) {
        if (branch.ops[i]->request_case ==
            ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN) {
            decide(txn, branch.ops[i]->request_txn);
        }
    }
}

/* ---- may it be done ---- */

static enum api_status check_put(struct txn *txn, const Etcdserverpb__RequestOp *op)
{
    enum api_status status;

    if (op->request_case != ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT) {
        return API_OK;
    }
    status = write_check_key(txn->kv, op->request_put);
    return status == API_OK ? write_check_lease(txn->kv, op->request_put) : status;
}

static enum api_status check_range(struct txn *txn, const Etcdserverpb__RequestOp *op)
{
    int64_t revision;

    if (op->request_case != ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE) {
        return API_OK;
    }
    revision = op->request_range->revision;
    txn->oldest = revision > 0 ? i64_min(txn->oldest, revision) : txn->oldest;
    return revision > txn->revision ? API_FUTURE_REV
                                    : range_check_revision(txn->kv, revision);
}

/* Of an op; that of a txn is checked where its path is walked. */
static enum api_status check_fence(struct txn *txn, const Etcdserverpb__RequestOp *op)
{
    switch (op->request_case) {
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT:
        return fence_check(txn->kv, op->request_put->fence);
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE:
        return fence_check(txn->kv, op->request_delete_range->fence);
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN:
        return fence_check(txn->kv, op->request_txn->fence);
    default:
        return API_OK;
    }
}

typedef enum api_status (*check_cb)(struct txn *txn, const Etcdserverpb__RequestOp *op);

/* One check of every op on the path, which begins at txn->at. */
static enum api_status check_path(struct txn *txn, const Etcdserverpb__TxnRequest *req,
                                  check_cb check)
{
    struct branch branch = branch_of(req, txn->path[txn->at++]);
    enum api_status status = API_OK;

    for (size_t i = 0; i < branch.n && status == API_OK; i++) {
        const Etcdserverpb__RequestOp *op = branch.ops[i];

        status = check(txn, op);
        if (status == API_OK &&
            op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN) {
            status = check_path(txn, op->request_txn, check);
        }
    }
    return status;
}

/* Fences first, then all puts before all ranges: where both are wrong, etcd names the
 * put.
 */
static enum api_status check_all(struct txn *txn, const Etcdserverpb__TxnRequest *req)
{
    static const check_cb checks[] = {check_fence, check_put, check_range};
    enum api_status status = API_OK;

    for (size_t i = 0; i < ARRAY_LEN(checks) && status == API_OK; i++) {
        status = check_path(txn, req, checks[i]);
        txn->at = 0;
    }
    return status;
}

static enum api_status list_op(struct txn *txn, const Etcdserverpb__RequestOp *op)
{
    if (txn->ops != NULL) {
        txn->ops[txn->n_ops] = op;
    }
    txn->n_ops++;
    return API_OK;
}

/* The caller frees txn->ops. */
static void list_ops(struct txn *txn, const Etcdserverpb__TxnRequest *req)
{
    check_path(txn, req, list_op);
    txn->ops = mem_alloc((txn->n_ops + 1) * sizeof(txn->ops[0]));
    txn->at = txn->n_ops = 0;
    check_path(txn, req, list_op);
    txn->at = 0;
}

/* Must be the last check, because the writes that it admits have to be made. */
static enum api_status check_quotas(struct txn *txn, const Etcdserverpb__TxnRequest *req)
{
    enum api_status status;

    list_ops(txn, req);
    status = quota_check_ops(txn->kv, txn->ops, txn->n_ops);
    free(txn->ops);
    return status;
}

/* Its path follows from the index, with one lookup for each compare. */
static bool is_cheap_to_decide(const Etcdserverpb__TxnRequest *req)
{
    for (size_t i = 0; i < req->n_compare; i++) {
        if (req->compare[i]->range_end.len > 0 ||
            req->compare[i]->target == ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE) {
            return false;
        }
    }
    for (size_t i = 0; i < req->n_success + req->n_failure; i++) {
        const Etcdserverpb__RequestOp *op =
            i < req->n_success ? req->success[i] : req->failure[i - req->n_success];

        if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN &&
            !is_cheap_to_decide(op->request_txn)) {
            return false;
        }
    }
    return true;
}

enum api_status txn_predict_quota(struct kv *kv, const Etcdserverpb__TxnRequest *req,
                                  char *text)
{
    struct txn txn = {.kv = kv, .revision = kv->meta.revision};
    enum api_status status = API_OK;

    if (!is_cheap_to_decide(req) || fence_check(kv, req->fence) != API_OK) {
        return API_OK;
    }
    decide(&txn, req);
    if (check_all(&txn, req) == API_OK) {
        list_ops(&txn, req);
        status = quota_check_predict(kv, txn.ops, txn.n_ops, text);
    }
    free(txn.ops);
    free(txn.path);
    return status;
}

/* ---- do it ---- */

static int64_t view_of(const struct txn *txn)
{
    return txn->write != NULL ? write_view(txn->write) : txn->revision;
}

static Etcdserverpb__TxnResponse *run(struct txn *txn,
                                      const Etcdserverpb__TxnRequest *req);

/* Runs an op and fills in its part of the response, if there is one. */
static void run_op(struct txn *txn, const Etcdserverpb__RequestOp *op,
                   Etcdserverpb__ResponseOp *res)
{
    Etcdserverpb__ResponseOp unused = ETCDSERVERPB__RESPONSE_OP__INIT;

    res = res != NULL ? res : &unused;
    switch (op->request_case) {
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE:
        res->response_case = ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_RANGE;
        res->response_range =
            range_run(txn->kv, op->request_range, view_of(txn), txn->reply, txn->reader);
        txn->n_ranges++;
        break;
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT:
        res->response_case = ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_PUT;
        res->response_put = write_put(txn->write, op->request_put, txn->reply);
        break;
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE:
        res->response_case = ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_DELETE_RANGE;
        res->response_delete_range =
            write_delete(txn->write, op->request_delete_range, txn->reply);
        break;
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN:
        res->response_case = ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_TXN;
        res->response_txn = run(txn, op->request_txn);
        break;
    default:
        break;
    }
}

/* The header is there but empty, as a nested txn's stays. */
static Etcdserverpb__TxnResponse *run(struct txn *txn,
                                      const Etcdserverpb__TxnRequest *req)
{
    struct reply *reply = txn->reply;
    bool succeeded = txn->path[txn->at++];
    struct branch branch = branch_of(req, succeeded);
    Etcdserverpb__TxnResponse *res =
        reply_message(reply, &etcdserverpb__txn_response__descriptor);

    if (res != NULL) {
        res->header = reply_header(reply, 0);
        res->succeeded = succeeded;
        res->responses = reply_alloc(reply, branch.n * sizeof(res->responses[0]));
    }
    for (size_t i = 0; i < branch.n && !is_abandoned(txn); i++) {
        Etcdserverpb__ResponseOp *op =
            reply_message(reply, &etcdserverpb__response_op__descriptor);

        pause_here(txn->kv);
        run_op(txn, branch.ops[i], op);
        if (op != NULL) {
            res->responses[res->n_responses++] = op;
        }
    }
    return res;
}

static enum api_status run_all(struct txn *txn, const Etcdserverpb__TxnRequest *req,
                               Etcdserverpb__TxnResponse **out)
{
    enum api_status status;
    Etcdserverpb__TxnResponse *res = NULL;

    decide(txn, req);
    status = check_all(txn, req);
    if (status == API_OK && txn->write != NULL && txn->kv->quotas.n > 0) {
        status = check_quotas(txn, req);
    }
    if (status == API_OK) {
        res = run(txn, req);
    }
    free(txn->path);
    if (res != NULL && !txn->reply->too_large) {
        res->header->revision = view_of(txn);
        *out = res;
    }
    return status;
}

enum api_status txn_apply(struct kv *kv, const Etcdserverpb__TxnRequest *req,
                          struct reply *reply, Etcdserverpb__TxnResponse **out)
{
    struct write write = write_begin(kv);
    struct txn txn = {
        .kv = kv, .write = &write, .revision = kv->meta.revision, .reply = reply};
    enum api_status status = check_txn_fields(req, SIZE_MAX);

    if (status == API_OK) {
        status = fence_check(kv, req->fence);
    }
    if (status == API_OK) {
        status = work_check(kv, &req->base);
    }
    if (status == API_OK) {
        status = run_all(&txn, req, out);
        write.ops.ranges = txn.n_ranges;
        write_end(&write);
    }
    return status;
}

/* ---- one that only reads ---- */

#define STACK_BYTES (512 * KIB)

/* Most fit into one page and need no stack of their own. Others begin again in a
 * coroutine, at a pinned revision, and once more if that is no longer retained. */
struct txn_scan {
    struct kv_scan base;
    const Etcdserverpb__TxnRequest *req;
    struct arena *arena;
    struct arena_mark before;
    struct kv_pin pin;
    struct scan_reader reader;
    struct txn txn;
    struct reply reply;
    bool is_paused;
    int n_tries;
    enum api_status status;
    Etcdserverpb__TxnResponse *res;
};

static void read_all(void *owner)
{
    struct txn_scan *scan = owner;
    struct kv *kv = scan->base.kv;

    arena_rewind(scan->arena, scan->before);
    scan->reader = (struct scan_reader){.page = SCAN_PAGE, .stack = scan->reader.stack};
    scan->reply = reply_for(scan->arena);
    scan->res = NULL;
    scan->txn = (struct txn){.kv = kv,
                             .reader = &scan->reader,
                             .revision = kv->meta.revision,
                             .oldest = kv->meta.revision,
                             .reply = &scan->reply};
    scan->status = run_all(&scan->txn, scan->req, &scan->res);
}

static enum api_status outcome(struct txn_scan *scan, Etcdserverpb__TxnResponse **out)
{
    if (scan->base.kv->dead) {
        return API_CORRUPT;
    }
    ops_count(scan->base.kv, &(struct kv_ops){.ranges = scan->txn.n_ranges});
    *out = scan->res;
    return scan->status == API_OK && scan->reply.too_large ? reply_error(&scan->reply)
                                                           : scan->status;
}

static void abandon(struct txn_scan *scan)
{
    if (scan->is_paused) {
        scan->reader.abandoned = true;
        scan->is_paused = !coroutine_resume(scan->reader.stack);
        CHECK(!scan->is_paused);
    }
}

static int txn_step(struct kv_scan *base, enum api_status *status, ProtobufCMessage **out)
{
    struct txn_scan *scan = container_of(base, struct txn_scan, base);
    struct kv *kv = base->kv;

    if (scan->is_paused && !compact_retains(kv, scan->txn.oldest)) {
        abandon(scan);
    }
    if (!scan->is_paused && scan->n_tries++ == READ_TRIES) {
        *status = API_TIMEOUT;
        return 1;
    }
    if (!scan->is_paused) {
        kv_pin(kv, &scan->pin);
    }
    if (scan->reader.stack == NULL) {
        scan->reader.stack = coroutine_open(STACK_BYTES);
    }
    if (scan->reader.stack == NULL) {
        *status = API_TOO_MANY_REQUESTS;
        return 1;
    }
    cold_begin(kv);
    scan->is_paused = scan->is_paused
                          ? !coroutine_resume(scan->reader.stack)
                          : !coroutine_run(scan->reader.stack, read_all, scan);
    base->awaits = cold_end(kv);
    base->outside_bytes = STACK_BYTES + scan->reader.range_bytes;
    if (scan->is_paused) {
        return 0;
    }
    *status = outcome(scan, (Etcdserverpb__TxnResponse **)out);
    return 1;
}

static void txn_close(struct kv_scan *base)
{
    struct txn_scan *scan = container_of(base, struct txn_scan, base);

    abandon(scan);
    kv_unpin(&scan->pin);
    coroutine_close(scan->reader.stack);
    scan->reader.stack = NULL;
}

enum api_status kv_txn_read(struct kv *kv, const Etcdserverpb__TxnRequest *req,
                            struct arena *arena, Etcdserverpb__TxnResponse **out,
                            struct kv_scan **cursor)
{
    enum api_status status = check_txn_fields(req, SIZE_MAX);
    struct txn_scan *scan;

    CHECK(kv_txn_is_read_only(req));
    if (status != API_OK) {
        return status;
    }
    scan = arena_try(arena, sizeof(*scan));
    if (scan == NULL) {
        return API_RESPONSE_TOO_LARGE;
    }
    *scan = (struct txn_scan){
        .base = {.kv = kv,
                 .outside_bytes = STACK_BYTES,
                 .step = txn_step,
                 .close = txn_close},
        .req = req,
        .arena = arena,
        .before = arena_mark(arena),
    };
    cold_begin(kv);
    read_all(scan);
    scan->base.awaits = cold_end(kv);
    if (!scan->reader.abandoned) {
        return outcome(scan, out);
    }
    *cursor = &scan->base;
    return API_OK;
}
