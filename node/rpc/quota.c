#include "node/rpc/quota.h"

#include "api/bytes.h"
#include "base/limits.h"
#include "base/minmax.h"
#include "base/prefix.h"

#define PUT_OVERHEAD   256 /* in addition to key and value, as in etcd */
#define LEASE_OVERHEAD 64

/* The alarm clears when this fraction of the quota is free, plus the size of the rejected
 * request. Otherwise a nearly full store would raise it on every put. */
#define FREE_SHARE 32

/* A rejected request counts as at most this fraction of the quota, so that one that can
 * never fit does not keep the alarm raised forever. */
#define WANTED_SHARE 2

/* A prefix with a quota may keep this part of the free space as history. One prefix thus
 * stops at a third of what was free, before the compactor shortens everyone's history. */
#define HISTORY_SHARE 2

/* A throttled prefix may still write this part of the limit, or of the reserve if that is
 * less, in small puts with a lease. */
#define GRACE_SHARE 16

/* A user's leases get the same shares. Each counts as more than it takes on disk or in
 * memory. */
#define OWNED_LEASE_BYTES 256

/* The switch of a configuration release; its record lists up to 64 pointers. */
#define SWITCH_POINTER "/current"
#define SWITCH_BYTES   (64 * KIB)

/* ---- request sizes ---- */

static struct quota_need need_of(size_t bytes, bool leased)
{
    return (struct quota_need){bytes, leased && bytes <= LIMIT_QUOTA_SMALL};
}

/* With ignore_value the current value is stored again. */
static size_t cost_put(const struct kv *kv, const Etcdserverpb__PutRequest *req)
{
    return PUT_OVERHEAD + req->key.len +
           (req->ignore_value ? kv_value_len(kv, api_slice(req->key)) : req->value.len);
}

struct quota_need quota_need_put(const struct kv *kv, const Etcdserverpb__PutRequest *req)
{
    return need_of(cost_put(kv, req), req->lease != 0);
}

struct quota_need quota_need_lease(size_t bytes)
{
    return need_of(LEASE_OVERHEAD + bytes, true);
}

/* Recursion is bounded by LIMIT_MESSAGE_DEPTH. */
static size_t cost_txn(const struct kv *kv, const Etcdserverpb__TxnRequest *req,
                       bool *leased);

static size_t cost_ops(const struct kv *kv, Etcdserverpb__RequestOp *const *ops, size_t n,
                       bool *leased)
{
    size_t cost = 0;

    for (size_t i = 0; i < n; i++) {
        if (ops[i]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT) {
            cost += cost_put(kv, ops[i]->request_put);
            *leased = *leased && ops[i]->request_put->lease != 0;
        } else if (ops[i]->request_case ==
                   ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN) {
            cost += cost_txn(kv, ops[i]->request_txn, leased);
        }
    }
    return cost;
}

/* Returns the cost of the more expensive branch. */
static size_t cost_txn(const struct kv *kv, const Etcdserverpb__TxnRequest *req,
                       bool *leased)
{
    size_t success = cost_ops(kv, req->success, req->n_success, leased);
    size_t failure = cost_ops(kv, req->failure, req->n_failure, leased);

    return success > failure ? success : failure;
}

/* Is the key the pointer, a pointer for some hosts, or a record of the release log? */
static bool is_switch_key(struct slice key, struct slice pointer)
{
    struct slice rest;

    if (!slice_starts_with(key, pointer)) {
        return false;
    }
    rest = slice_of(key.ptr + pointer.len, key.len - pointer.len);
    return rest.len == 0 || rest.ptr[0] == '@' ||
           slice_starts_with(rest, slice_str(".log/"));
}

/* Recognizes the transaction of kvctl release rollback and switch: it compares the range
 * PREFIX/current* first and puts only such keys (docs/configuration.md). */
static bool is_release_switch(const Etcdserverpb__TxnRequest *req)
{
    const struct slice name = slice_str(SWITCH_POINTER);
    struct slice pointer;

    if (req->n_compare == 0 || req->compare[0]->range_end.len == 0 ||
        req->n_failure > 0) {
        return false;
    }
    pointer = api_slice(req->compare[0]->key);
    if (pointer.len < name.len ||
        !slice_eq(slice_of(pointer.ptr + pointer.len - name.len, name.len), name)) {
        return false;
    }
    for (size_t i = 0; i < req->n_success; i++) {
        const Etcdserverpb__RequestOp *op = req->success[i];

        if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN ||
            (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT &&
             !is_switch_key(api_slice(op->request_put->key), pointer))) {
            return false;
        }
    }
    return true;
}

struct quota_need quota_need_txn(const struct kv *kv, const Etcdserverpb__TxnRequest *req)
{
    bool leased = true;
    size_t cost = cost_txn(kv, req, &leased);

    if (cost <= SWITCH_BYTES && is_release_switch(req)) {
        return (struct quota_need){cost, true};
    }
    return need_of(cost, leased);
}

/* ---- the quota and its alarm ---- */

void quota_init(struct quota *quota, const struct config *config)
{
    *quota = (struct quota){.config = config};
}

enum api_status quota_ask(struct quota *quota, const struct kv_stats *stats,
                          struct quota_need need)
{
    int64_t max = quota->config->quota_bytes;
    int64_t reserve = need.passing ? (int64_t)LIMIT_QUOTA_RESERVE : 0;
    int64_t used = stats->db_bytes_in_use - reserve;
    size_t wanted_max = (size_t)(max / WANTED_SHARE);

    if (max == 0 || need.bytes == 0 || used + (int64_t)need.bytes < max) {
        return API_OK;
    }
    quota->wanted = need.bytes > quota->wanted ? need.bytes : quota->wanted;
    quota->wanted = quota->wanted < wanted_max ? quota->wanted : wanted_max;
    quota->exceeded = true;
    return API_NO_SPACE;
}

Kvd__Command__QuotaSpace *quota_space(const struct quota *quota, const struct kv *kv,
                                      const struct kv_stats *stats, struct arena *arena)
{
    const int64_t reserve = (int64_t)LIMIT_QUOTA_RESERVE;
    int64_t max = quota->config->quota_bytes;
    int64_t room = max - stats->db_bytes_in_use;
    const struct kv_quota *const *quotas;
    Kvd__Command__QuotaSpace *space;

    if (max == 0 || kv_quotas(kv, &quotas) == 0) {
        return NULL;
    }
    space = arena_alloc(arena, sizeof(*space));
    kvd__command__quota_space__init(space);
    space->history_bytes = (uint64_t)i64_max(room, 0) / HISTORY_SHARE;
    if (room > -reserve / 2) {
        space->grace_bytes = (uint64_t)i64_min(max, reserve) / GRACE_SHARE;
    }
    return space;
}

size_t quota_leases_max(const struct quota *quota, const struct kv_stats *stats)
{
    int64_t max = quota->config->quota_bytes;
    int64_t bytes = i64_max(max - stats->db_bytes_in_use, 0) / HISTORY_SHARE +
                    i64_min(max, (int64_t)LIMIT_QUOTA_RESERVE) / GRACE_SHARE;

    return max == 0 ? SIZE_MAX : (size_t)i64_max(bytes / OWNED_LEASE_BYTES, 1);
}

void quota_update(struct quota *quota, const struct kv_stats *stats)
{
    int64_t max = quota->config->quota_bytes;
    int64_t used = stats->db_bytes_in_use;

    if (max != 0 && used >= max) {
        quota->exceeded = true;
    } else if (max == 0 || used + (int64_t)quota->wanted + max / FREE_SHARE < max) {
        quota_disarm(quota);
    }
}

bool quota_is_exceeded(const struct quota *quota)
{
    return quota->exceeded;
}

void quota_disarm(struct quota *quota)
{
    quota->exceeded = false;
    quota->wanted = 0;
}
