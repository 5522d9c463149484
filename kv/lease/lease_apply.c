/* Grant, revoke, renew, expire.
 *
 * A lease that is due and not yet removed counts as gone, so that no answer depends on
 * how far the removal is: it is not renewed, no key can be put with it, and whoever asks
 * does not see it. Granting its ID again or revoking it removes it first. A closed lease
 * is not renewed either, but only its deadline or a revocation removes it. */
#include "kv/lease/lease_apply.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/failpoint.h"
#include "base/limits.h"
#include "base/mem.h"
#include "kv/auth/auth_check.h"
#include "kv/kv.h"
#include "kv/kv_private.h"
#include "kv/lock/lock.h"
#include "kv/standby.h"
#include "kv/trust/trust_apply.h"
#include "kv/write.h"

/* A lease that has more than this part of all keys finds them in the index; for fewer it
 * is quicker to sort them. */
#define MANY_KEYS 16

/* ---- the end of a lease ---- */

static int compare_keys(const void *a, const void *b, void *kv)
{
    pause_here(kv);
    return slice_cmp(key_name(*(struct key *const *)a),
                     key_name(*(struct key *const *)b));
}

static void delete_sorted(struct write *write, const struct lease *lease)
{
    struct kv *kv = write->kv;
    size_t n = lease->n_keys;
    struct key **keys = mem_dup(lease->keys, n * sizeof(keys[0]));

    if (n > 1) {
        qsort_r(keys, n, sizeof(keys[0]), compare_keys, kv);
    }
    for (size_t i = 0; i < n && !kv->dead; i++) {
        pause_here(kv);
        write_delete_key(write, keys[i]);
    }
    free(keys);
}

/* The index has them in order. */
static void delete_found(struct write *write, const struct lease *lease)
{
    struct kv *kv = write->kv;
    const struct span all = {.from = slice_str(""), .unbounded = true};
    struct index_place place;

    for (struct key *key = index_first(&kv->index, &all, all.from, &place);
         key != NULL && lease->n_keys > 0 && !kv->dead;
         key = index_next(&kv->index, &all, &place)) {
        pause_here(kv);
        if (key_is_live(key) && key->lease == lease->id) {
            write_delete_key(write, key);
        }
    }
}

/* With its keys, in byte order at one revision. */
static void end(struct kv *kv, struct lease *lease, enum kv_cause cause)
{
    struct write write = write_begin(kv);

    FAILPOINT(LEASE_END);
    fact_lease(kv, lease, cause);
    kv->ending = (struct ending){.cause = cause, .lease = lease};
    if (lease->n_keys > kv->index.n_keys / MANY_KEYS) {
        delete_found(&write, lease);
    } else {
        delete_sorted(&write, lease);
    }
    kv->ending = (struct ending){0};
    if (kv->dead) {
        return;
    }
    write_end(&write);
    lease_remove(kv, lease);
    kv->leases.n_revoked++;
}

void lease_expire(struct kv *kv)
{
    struct lease *lease;
    size_t work = 0;

    while (work < LIMIT_EXPIRE_WORK && !kv->dead &&
           kv->meta.revision < kv->revision_max && (lease = lease_first(kv)) != NULL &&
           lease_is_due(kv, lease)) {
        work += 1 + lease->n_keys;
        end(kv, lease, KV_CAUSE_EXPIRED);
    }
}

void lease_restart_all(struct kv *kv)
{
    size_t n = kv->leases.n;
    struct lease **all = mem_alloc((n + 1) * sizeof(all[0]));

    for (size_t i = 0; i < n; i++) {
        all[i] = kv->leases.heap[i].lease;
    }
    for (size_t i = 0; i < n; i++) {
        lease_set_deadline(kv, all[i], lease_deadline(kv, all[i]->ttl));
    }
    free(all);
}

bool lease_close_if_holding(struct kv *kv, struct lease *lease)
{
    bool has_hold = false;

    for (uint32_t i = 0; i < lease->n_keys; i++) {
        pause_here(kv);
        if (lock_of_key(kv, lease->keys[i]) != NULL) {
            has_hold = true;
            lock_note(kv, lease->keys[i]); /* wakes the calls that wait for the hold */
        }
    }
    if (has_hold) {
        lease_set_closed(kv, lease);
    }
    return has_hold;
}

/* ---- commands ---- */

enum api_status lease_grant(struct kv *kv, const Etcdserverpb__LeaseGrantRequest *req,
                            struct reply *reply, Etcdserverpb__LeaseGrantResponse **out)
{
    struct lease *old = lease_find(kv, req->id);
    Etcdserverpb__LeaseGrantResponse *res;

    if (req->id == 0 || req->ttl <= 0) {
        return API_INVALID_REQUEST;
    }
    if (req->ttl > KV_LEASE_TTL_MAX) {
        return API_LEASE_TTL_TOO_LARGE;
    }
    if (old != NULL && !lease_is_due(kv, old)) {
        return API_LEASE_EXIST;
    }
    if (old != NULL) {
        end(kv, old, KV_CAUSE_EXPIRED);
    }
    lease_owner_assign(kv,
                       lease_add(kv, req->id, req->ttl, lease_deadline(kv, req->ttl)));
    kv->leases.n_granted++;
    res = reply_message(reply, &etcdserverpb__lease_grant_response__descriptor);
    if (res != NULL) {
        res->header = reply_header(reply, kv->meta.revision);
        res->id = req->id;
        res->ttl = req->ttl;
    }
    *out = res;
    return API_OK;
}

enum api_status lease_revoke(struct kv *kv, const Etcdserverpb__LeaseRevokeRequest *req,
                             struct reply *reply, Etcdserverpb__LeaseRevokeResponse **out)
{
    struct lease *lease = lease_find(kv, req->id);
    Etcdserverpb__LeaseRevokeResponse *res;

    if (lease == NULL) {
        return API_LEASE_NOT_FOUND;
    }
    end(kv, lease, lease_is_due(kv, lease) ? KV_CAUSE_EXPIRED : KV_CAUSE_REVOKED);
    res = reply_message(reply, &etcdserverpb__lease_revoke_response__descriptor);
    if (res != NULL) {
        res->header = reply_header(reply, kv->meta.revision);
    }
    *out = res;
    return API_OK;
}

enum api_status lease_end_for_user(struct kv *kv, const Kvd__Command__Command *command,
                                   struct reply *reply, ProtobufCMessage **out)
{
    const Kvd__V1__EndUserLeaseRequest *req = command->end_user_lease;
    Kvd__V1__EndUserLeaseResponse result = KVD__V1__END_USER_LEASE_RESPONSE__INIT;
    struct lease *lease = lease_find(kv, req->lease);
    Kvd__V1__EndUserLeaseResponse *res;

    if (kv->meta.version < CLUSTER_VERSION_10) {
        return API_NEEDS_VERSION_10;
    }
    if (lease == NULL || lease_is_due(kv, lease)) {
        return API_LEASE_NOT_FOUND;
    }
    if (lease_granted_to_another(lease, slice_str(req->user))) {
        result.outcome = KVD__V1__END_USER_LEASE_RESPONSE__OUTCOME__KEPT;
    } else if (lease_close_if_holding(kv, lease)) {
        result.outcome = KVD__V1__END_USER_LEASE_RESPONSE__OUTCOME__CLOSED;
        result.ttl_ms = (int64_t)(lease->deadline_ms - kv->meta.cluster_ms);
    } else {
        result.outcome = KVD__V1__END_USER_LEASE_RESPONSE__OUTCOME__REVOKED;
        end(kv, lease, KV_CAUSE_REVOKED);
    }
    res = reply_message(reply, &kvd__v1__end_user_lease_response__descriptor);
    if (res != NULL) {
        *res = result;
        res->header = reply_header(reply, kv->meta.revision);
    }
    *out = (ProtobufCMessage *)res;
    return API_OK;
}

/* The TTL of the lease, renewed; 0 when it is gone. */
static int64_t renew(struct kv *kv, int64_t id)
{
    struct lease *lease = lease_find(kv, id);

    if (lease == NULL || !lease_is_usable(kv, lease)) {
        return 0;
    }
    lease_set_deadline(kv, lease, lease_deadline(kv, lease->ttl));
    kv->leases.n_renewed++;
    return lease->ttl;
}

/* Whose the ids are, while one goes through them. */
struct renewers {
    const Kvd__Command__LeaseRenew *req;
    size_t run;  /* of the ids of one user */
    uint32_t at; /* in it */
    struct auth_item *user;
};

/* Of the next id. NULL: nobody who is known. */
static struct auth_item *next_renewer(struct kv *kv, struct renewers *who)
{
    while (who->run < who->req->n_by && who->at == who->req->by[who->run]->n) {
        who->run++;
        who->at = 0;
    }
    if (who->run == who->req->n_by) {
        return NULL;
    }
    if (who->at++ == 0 &&
        auth_user_of(kv, who->req->by[who->run]->user, &who->user) != API_OK) {
        who->user = NULL;
    }
    return who->user;
}

static bool may_renew(struct kv *kv, struct renewers *who, int64_t id)
{
    struct auth_item *user = next_renewer(kv, who);

    if (who->run < who->req->n_by && !trust_admits(kv, who->req->by[who->run]->key)) {
        return false;
    }
    return !kv->meta.auth_enabled || (user != NULL && !kv_standby_excludes(kv, user) &&
                                      auth_may_lease(kv, user, KV_AUTH_WRITE, id));
}

int64_t kv_lease_try_renewal(struct kv *kv, int64_t id, Kvd__Command__Renewer *by)
{
    const Kvd__Command__LeaseRenew req = {.n_by = by != NULL, .by = &by};

    if (!may_renew(kv, &(struct renewers){.req = &req}, id)) {
        return -1;
    }
    return lease_lives(kv, id) ? lease_find(kv, id)->ttl : 0;
}

enum api_status lease_renew(struct kv *kv, const Kvd__Command__LeaseRenew *req,
                            struct reply *reply, Kvd__Command__LeaseRenewed **out)
{
    Kvd__Command__LeaseRenewed *res =
        reply_message(reply, &kvd__command__lease_renewed__descriptor);
    int64_t *ttls = reply_alloc(reply, req->n_ids * sizeof(ttls[0]));
    struct renewers who = {.req = req};

    for (size_t i = 0; i < req->n_ids; i++) {
        int64_t ttl = may_renew(kv, &who, req->ids[i]) ? renew(kv, req->ids[i]) : -1;

        if (ttls != NULL) {
            ttls[i] = ttl;
        }
    }
    if (ttls != NULL) {
        res->n_ttls = req->n_ids;
        res->ttls = ttls;
        *out = res;
    }
    return API_OK;
}
