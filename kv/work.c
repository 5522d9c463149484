/* Each compare and operation of a request is described as a visit to a span of keys. A
 * first pass bounds the work from the counts in the index, which decides almost every
 * request. Only a request near the limit gets a second pass, which walks the keys and
 * looks up the sizes of their values.
 *
 * Tombstones are not counted unless they are newer than the revision that is read:
 * members remove compacted ones at different times. Walks skip them (index_next_at).
 * Deleting is free, because a key can be deleted only once. */
#include "kv/work.h"

#include <stdlib.h>

#include "api/cluster_version.h"
#include "base/array.h"
#include "base/limits.h"
#include "base/minmax.h"
#include "kv/compare.h"
#include "kv/kv_private.h"
#include "kv/range.h"

#define ALL UINT64_MAX
/* An estimate above ROUGH_BYTES is worth looking up the sizes of FEW_KEYS values. */
#define ROUGH_BYTES (64 * KIB)
#define FEW_KEYS    256

struct visit {
    struct span span;
    int64_t revision;    /* 0: the current one */
    uint64_t keys_max;   /* the walk stops after so many */
    uint64_t values_max; /* of those keys, so many have their value read */
    bool only_index;     /* a compare of numbers */
    bool rewrites;       /* the value is stored again */
    bool sees_puts;      /* of its own transaction */
};

struct put {
    struct slice name;
    size_t value_len;
};

struct work {
    struct kv *kv;
    bool is_exact;
    uint64_t bytes;
    uint64_t least;   /* first pass: a lower bound */
    uint64_t n_keys;  /* first pass: an upper bound */
    size_t name_max;  /* in the store and in the request */
    size_t value_max; /* likewise */
    struct put *puts; /* second pass: of the request, by name */
    size_t n_puts;
};

/* The values that a visit has found. */
struct values {
    uint64_t sum;
    uint64_t largest;
};

static bool is_over(const struct work *work)
{
    return (work->is_exact ? work->bytes : work->least) > LIMIT_WORK_BYTES;
}

static uint64_t key_work(const struct visit *visit, size_t name_len)
{
    return visit->only_index ? WORK_COMPARE_BYTES : WORK_READ_BYTES + name_len;
}

static uint64_t value_work(const struct visit *visit, uint64_t bytes)
{
    return visit->rewrites ? WORK_REWRITE_FACTOR * bytes : bytes;
}

/* ---- one visit ---- */

static void bound_visit(struct work *work, const struct visit *visit)
{
    const struct index *index = &work->kv->index;
    uint64_t n = 1;

    if (!visit->span.single) {
        n = 0;
        index_count(index, &visit->span, visit->span.from, INT64_MAX, SIZE_MAX, &n);
        n = u64_min(n, visit->keys_max);
        work->least += n * key_work(visit, 0);
        n += visit->revision != 0 ? index->n_keys - index->n_live : 0;
    }
    n += visit->sees_puts ? u64_min(work->n_puts, visit->keys_max) : 0;
    work->n_keys += n;
    work->bytes += n * key_work(visit, work->name_max) +
                   value_work(visit, u64_min(n, visit->values_max) * work->value_max);
    work->bytes = u64_min(work->bytes, 2 * LIMIT_WORK_BYTES);
}

static void add_value(struct values *values, uint64_t len)
{
    values->sum += len;
    values->largest = u64_max(values->largest, len);
}

static void count_stored(struct work *work, const struct visit *visit,
                         struct values *values)
{
    struct kv *kv = work->kv;
    const struct span *span = &visit->span;
    int64_t rev = visit->revision != 0 ? visit->revision : INT64_MAX;
    struct index_place place;
    uint64_t n = 0;

    for (const struct key *key = index_first(&kv->index, span, span->from, &place);
         key != NULL && n < visit->keys_max && !is_over(work) && !kv->dead;
         key = index_next_at(&kv->index, span, rev, &place)) {
        struct version version;

        pause_here(kv);
        if (!key_is_live(key) && key->rev <= rev) {
            continue;
        }
        n++;
        work->bytes += key_work(visit, key->len);
        if (visit->values_max > 0 && key_at(key, rev, &version) && version.number != 0) {
            add_value(values, (uint64_t)history_value_bytes(kv, version.seq));
        }
    }
}

static size_t first_put(const struct work *work, struct slice from)
{
    size_t low = 0;
    size_t high = work->n_puts;

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (slice_cmp(work->puts[middle].name, from) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static void count_puts(struct work *work, const struct visit *visit,
                       struct values *values)
{
    size_t first = first_put(work, visit->span.from);

    for (size_t i = first; i < work->n_puts && i - first < visit->keys_max &&
                           !span_ends_before(&visit->span, work->puts[i].name);
         i++) {
        work->bytes += key_work(visit, work->puts[i].name.len);
        add_value(values, work->puts[i].value_len);
    }
}

/* Which values a sort or filter selects is not known here, so the largest are assumed. */
static void count_visit(struct work *work, const struct visit *visit)
{
    uint64_t n_values = u64_min(visit->values_max, LIMIT_WORK_BYTES);
    struct values values = {0};

    count_stored(work, visit, &values);
    if (visit->sees_puts) {
        count_puts(work, visit, &values);
    }
    work->bytes += value_work(visit, u64_min(values.sum, n_values * values.largest));
}

static void add_visit(struct work *work, struct visit visit)
{
    if (!is_over(work)) {
        (work->is_exact ? count_visit : bound_visit)(work, &visit);
    }
}

/* ---- requests ---- */

static struct visit visit_of(ProtobufCBinaryData key, ProtobufCBinaryData range_end)
{
    return (struct visit){.span = span_of(key, range_end),
                          .keys_max = range_end.len == 0 ? 1 : ALL,
                          .values_max = ALL};
}

static void add_compare(struct work *work, const Etcdserverpb__TxnRequest *req, size_t i)
{
    const Etcdserverpb__Compare *compare = req->compare[i];
    struct visit visit = visit_of(compare->key, compare->range_end);

    visit.only_index = compare->target != ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE;
    visit.values_max = visit.only_index ? 0 : ALL;
    if (visit.only_index ? !visit.span.single : !compare_repeats_reads(req, i)) {
        add_visit(work, visit);
    }
}

static void add_range(struct work *work, const Etcdserverpb__RangeRequest *req)
{
    struct visit visit = visit_of(req->key, req->range_end);
    uint64_t limit = req->limit > 0 ? (uint64_t)req->limit : ALL;

    if (range_check_revision(work->kv, req->revision) != API_OK) {
        return; /* it fails if it is reached */
    }
    visit.revision = i64_max(req->revision, 0);
    visit.sees_puts = visit.revision == 0;
    /* At the current revision, the index counts keys without visiting them. */
    if (visit.revision == 0 && (req->count_only || range_is_in_key_order(req))) {
        visit.keys_max = req->count_only ? 1 : u64_min(visit.keys_max, limit);
    }
    if (req->count_only) {
        visit.values_max = 0;
    } else if (req->sort_target != ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE) {
        /* The lease of an older version is only in its row. */
        visit.values_max = req->keys_only && visit.revision == 0 ? 0 : limit;
    }
    add_visit(work, visit);
}

static void add_put(struct work *work, const Etcdserverpb__PutRequest *req)
{
    struct visit visit = visit_of(req->key, (ProtobufCBinaryData){0});

    visit.rewrites = req->ignore_value;
    if (req->ignore_value || req->prev_kv) {
        add_visit(work, visit);
    }
}

static void add_delete(struct work *work, const Etcdserverpb__DeleteRangeRequest *req)
{
    if (req->prev_kv) {
        add_visit(work, visit_of(req->key, req->range_end));
    }
}

static const Etcdserverpb__RequestOp *op_at(const Etcdserverpb__TxnRequest *req, size_t i)
{
    return i < req->n_success ? req->success[i] : req->failure[i - req->n_success];
}

static void add_txn(struct work *work, const Etcdserverpb__TxnRequest *req)
{
    for (size_t i = 0; i < req->n_compare; i++) {
        add_compare(work, req, i);
    }
    for (size_t i = 0; i < req->n_success + req->n_failure; i++) {
        const Etcdserverpb__RequestOp *op = op_at(req, i);

        pause_here(work->kv);
        switch (op->request_case) {
        case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE:
            add_range(work, op->request_range);
            break;
        case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT:
            add_put(work, op->request_put);
            break;
        case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE:
            add_delete(work, op->request_delete_range);
            break;
        case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN:
            add_txn(work, op->request_txn);
            break;
        default:
            break;
        }
    }
}

/* ---- the puts of a transaction, which its ranges may read ---- */

static void note_put(struct work *work, const Etcdserverpb__PutRequest *req)
{
    size_t n = work->n_puts++;

    work->name_max = u64_max(work->name_max, req->key.len);
    work->value_max = u64_max(work->value_max, req->value.len);
    if (work->is_exact) {
        work->puts = array_grow_pow2(work->puts, n, sizeof(*work->puts));
        work->puts[n] = (struct put){api_slice(req->key), req->value.len};
    }
}

static void note_puts(struct work *work, const Etcdserverpb__TxnRequest *req)
{
    for (size_t i = 0; i < req->n_success + req->n_failure; i++) {
        const Etcdserverpb__RequestOp *op = op_at(req, i);

        if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT) {
            note_put(work, op->request_put);
        } else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN) {
            note_puts(work, op->request_txn);
        }
    }
}

/* A total order, the longest value first, so that every qsort gives the same result. */
static int order_puts(const void *a, const void *b)
{
    const struct put *x = a;
    const struct put *y = b;
    int rc = slice_cmp(x->name, y->name);

    return rc != 0 ? rc : (x->value_len < y->value_len) - (x->value_len > y->value_len);
}

static struct work run_pass(struct kv *kv, const ProtobufCMessage *request, bool is_exact)
{
    struct work work = {.kv = kv,
                        .is_exact = is_exact,
                        .name_max = kv->index.name_max,
                        .value_max = kv->value_max};

    if (request->descriptor == &etcdserverpb__put_request__descriptor) {
        add_put(&work, (const Etcdserverpb__PutRequest *)request);
    } else if (request->descriptor == &etcdserverpb__delete_range_request__descriptor) {
        add_delete(&work, (const Etcdserverpb__DeleteRangeRequest *)request);
    } else {
        note_puts(&work, (const Etcdserverpb__TxnRequest *)request);
        if (work.puts != NULL) {
            qsort(work.puts, work.n_puts, sizeof(work.puts[0]), order_puts);
        }
        add_txn(&work, (const Etcdserverpb__TxnRequest *)request);
        free(work.puts);
        work.puts = NULL;
    }
    return work;
}

/* ---- public ---- */

uint64_t work_count(struct kv *kv, const ProtobufCMessage *request)
{
    return run_pass(kv, request, true).bytes;
}

uint64_t work_bound(struct kv *kv, const ProtobufCMessage *request)
{
    return run_pass(kv, request, false).bytes;
}

enum api_status work_check(struct kv *kv, const ProtobufCMessage *request)
{
    struct work rough;

    if (kv->meta.version < CLUSTER_VERSION_6) {
        return API_OK;
    }
    rough = run_pass(kv, request, false);
    if (rough.bytes <= LIMIT_WORK_BYTES) {
        return API_OK;
    }
    return is_over(&rough) || work_count(kv, request) > LIMIT_WORK_BYTES
               ? API_TOO_MUCH_WORK
               : API_OK;
}

uint64_t kv_estimate_work(struct kv *kv, const ProtobufCMessage *request)
{
    struct work rough = run_pass(kv, request, false);
    uint64_t exact;

    if (rough.bytes <= ROUGH_BYTES || rough.n_keys > FEW_KEYS || kv->dead) {
        return rough.bytes;
    }
    cold_begin(kv);
    exact = work_count(kv, request);
    return cold_end(kv) == 0 ? exact : rough.bytes;
}
