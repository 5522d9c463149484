/* Going on with a state that came from another member.
 *
 * All that was read from the old database is exchanged for what was read from the new
 * one; what belongs to this process stays: the owner's callbacks, the watches, the
 * cursors of reads, which hold names and revisions but nothing of the index. Revisions
 * and rows mean the same in both states, for they come of one log. Nothing here can fail.
 */
#include "base/check.h"
#include "base/injected.h"
#include "kv/auth/auth_apply.h"
#include "kv/kv_private.h"
#include "kv/sqlite/fetcher.h"
#include "kv/sqlite/history.h"

static void take_state(struct kv *to, const struct kv *from)
{
    to->path = from->path;
    to->db = from->db;
    to->file = from->file;
    to->cold = from->cold;
    to->meta = from->meta;
    to->storage = from->storage;
    to->value_max = from->value_max;
    to->index = from->index;
    to->leases = from->leases;
    to->ownership = from->ownership;
    to->quotas = from->quotas;
    to->locks = from->locks;
    to->members = from->members;
    to->ages = from->ages;
    to->setback = from->setback;
    to->alarms = from->alarms;
    to->lineage = from->lineage;
    to->requests = from->requests;
    to->auth = from->auth;
    to->trust = from->trust;
    to->compact = from->compact;
    to->rescan = from->rescan;
}

/* Counted since the process began, whatever the state. */
static void keep_counts(struct kv *kv, const struct kv *old)
{
    kv->leases.n_granted += old->leases.n_granted;
    kv->leases.n_renewed += old->leases.n_renewed;
    kv->leases.n_revoked += old->leases.n_revoked;
    kv->checkpoints_before += old->storage->state.n_checkpoints;
    kv->members.changes += old->members.changes + 1;
    kv->trust.revocations += old->trust.revocations + 1;
}

bool kv_can_replace(const struct kv *kv, const struct kv *fresh)
{
    return fresh->meta.cluster_ms >= kv->meta.cluster_ms &&
           fresh->meta.revision >= kv->meta.revision &&
           fresh->meta.compact_revision >= kv->meta.compact_revision;
}

static void check_exchange(const struct kv *kv, const struct kv *fresh)
{
    CHECK(!kv->in_batch && !fresh->in_batch);
    CHECK(kv_idle(kv) && kv_idle(fresh));
    CHECK(!kv->storage->is_copied && !fresh->storage->is_copied);
    CHECK(kv->storage->rewriter == NULL);
    CHECK(!fresh->dead && fresh->watches.n == 0);
    CHECK(fresh->meta.applied_index >= kv->meta.applied_index);
    CHECK(fresh->meta.applied_term >= kv->meta.applied_term);
    CHECK(kv_can_replace(kv, fresh));
}

void kv_replace(struct kv *kv, struct kv *fresh)
{
    struct kv old;

    if (kv->dead) {
        return;
    }
    check_exchange(kv, fresh);
    history_unpin(kv);
    history_unpin(fresh);
    old = *kv;
    take_state(kv, fresh);
    take_state(fresh, &old);
    keep_counts(kv, fresh);
    cold_replaced(kv, fresh);
    fetcher_switch(kv);
    fetcher_switch(fresh);
    record_cache_clear(&kv->cache); /* the old state may have been a damaged one */
    kv->n_replaced++;
    if (!(INJECTED(kv->plants, KV_PLANT_WATCH_STAYS))) {
        watches_replaced(kv, fresh->meta.revision);
    }
    auth_tell(kv, KV_AUTH_ALL_OUT, NULL, NULL);
    kv->loses_next = INJECTED(kv->plants, KV_PLANT_COPY_BEHIND);
    /* The old database is about to be removed: close it without writing to it. */
    fresh->storage->is_discarded = true;
    fresh->dead = true;
}
