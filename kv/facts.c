/* Reports lock, lease and membership events. They are not stored, hashed or returned to
 * clients: the listener may miss some and must not change the state. None are reported
 * while the database is loading. */
#include "kv/facts.h"

#include <string.h>
#include <sys/sdt.h>

#include "base/limits.h"
#include "kv/kv_private.h"
#include "kv/lock/lock_record.h"
#include "kv/sqlite/cold.h"
#include "kv/sqlite/history.h"

#define RECORD_ARENA (1 * MIB)

static bool has_listener(const struct kv *kv)
{
    return kv->fact != NULL && kv->in_batch;
}

/* Derives the time of the last grant or renewal from the deadline; see lease_deadline. */
static uint64_t idle_ms(const struct kv *kv, const struct lease *lease)
{
    uint64_t given_ms = (uint64_t)lease->ttl * 1000 + 1;
    uint64_t renewed_ms =
        lease->deadline_ms > given_ms ? lease->deadline_ms - given_ms : 0;

    return kv->meta.cluster_ms > renewed_ms ? kv->meta.cluster_ms - renewed_ms : 0;
}

static void report(struct kv *kv, struct kv_fact *fact, const struct lease *lease)
{
    fact->index = kv->meta.applied_index;
    fact->term = kv->meta.applied_term;
    fact->cluster_ms = kv->meta.cluster_ms;
    fact->wall_ms = kv->wall_ms;
    fact->client = kv->client;
    if (lease != NULL) {
        fact->lease = lease->id;
        fact->ttl_s = lease->ttl;
        fact->idle_ms = idle_ms(kv, lease);
    }
    kv->fact(kv->fact_owner, fact);
}

void fact_lock(struct kv *kv, enum kv_fact_kind kind, const struct lock_hold *hold)
{
    const struct key *key = hold->key;
    struct kv_fact fact = {
        .kind = kind,
        .name = lock_line_name(hold->line),
        .key = key_name(key),
        .token = hold->token,
        .row = key->seq,
    };

    if (!has_listener(kv)) {
        return;
    }
    if (kind == KV_FACT_LOCK_LOST) {
        fact.row = key_row_before(key, key->seq, 0);
        fact.cause = kv->ending.cause;
        fact.reason = kv->ending.reason;
        report(kv, &fact, kv->ending.lease);
    } else {
        bool immediate = kv->client != NULL && key->rev > kv->meta.revision;

        fact.row = immediate ? 0 : key->seq;
        report(kv, &fact, lease_find(kv, key->lease));
    }
}

/* The first key's row represents the lease. Lock keys are skipped, because locks have
 * their own events. */
void fact_lease(struct kv *kv, const struct lease *lease, enum kv_cause cause)
{
    struct kv_fact fact = {.kind = KV_FACT_LEASE_ENDED, .cause = cause};

    if (!has_listener(kv)) {
        return;
    }
    if (cause == KV_CAUSE_EXPIRED) {
        STAP_PROBE2(kvd, lease_expire, lease->id, lease->n_keys);
    }
    for (uint32_t i = 0; i < lease->n_keys; i++) {
        const struct key *key = lease->keys[i];

        pause_here(kv);
        if (lock_of_key(kv, key) == NULL) {
            fact.keys[fact.n_keys] = key_name(key);
            fact.row = fact.n_keys++ == 0 ? key->seq : fact.row;
        }
        if (fact.n_keys == KV_FACT_KEYS) {
            break;
        }
    }
    if (fact.n_keys > 0 || lease->n_keys == 0) {
        fact.n_keys_all = lease->n_keys;
        report(kv, &fact, lease);
    }
}

void fact_member(struct kv *kv, enum kv_fact_kind kind, uint64_t id)
{
    const struct kv_member *member = kv_member(kv, id);
    struct kv_fact fact = {.kind = kind, .member = id};

    if (has_listener(kv) && member != NULL) {
        fact.member_name = member->name[0] == '\0' && member->n_peer_urls > 0
                               ? member->peer_urls[0]
                               : member->name;
        report(kv, &fact, NULL);
    }
}

/* ---- the holder ---- */

static char *truncate_text(struct arena *arena, const char *text)
{
    size_t len = strnlen(text, LIMIT_LOCK_TEXT);
    char *out = arena_alloc(arena, len + 1);

    memcpy(out, text, len);
    out[len] = '\0';
    return out;
}

/* A manually written value can be arbitrary, so it is decoded in a separate arena and
 * only bounded parts are copied. */
static void copy_value(struct slice value, struct arena *arena, struct kv_holder *out)
{
    struct arena own = {.max = RECORD_ARENA};
    const Kvd__V1__LockRecord *record = lock_record_decode(value, &own);
    size_t len = value.len < KV_FACT_VALUE ? value.len : KV_FACT_VALUE;

    if (record == NULL) {
        out->value = arena_dup(arena, slice_of(value.ptr, len));
    } else if (record->owner != NULL) {
        out->owner = arena_alloc(arena, sizeof(*out->owner));
        *out->owner = *record->owner;
        out->owner->owner = truncate_text(arena, record->owner->owner);
        out->owner->host = truncate_text(arena, record->owner->host);
    }
    arena_close(&own);
}

bool kv_fact_holder(struct kv *kv, int64_t row, bool is_lock, struct arena *arena,
                    struct kv_holder *out)
{
    struct row found;
    bool known;

    *out = (struct kv_holder){0};
    if (row == 0) {
        return false;
    }
    cold_begin(kv);
    known = history_find(kv, row, &found) && !cold_has_deferred(kv);
    if (known) {
        out->user = arena_dup(arena, found.author.user);
        out->address = arena_dup(arena, found.author.address);
    }
    if (known && is_lock) {
        copy_value(found.value, arena, out);
    }
    history_release(kv);
    out->awaits = cold_end(kv);
    return known;
}

bool kv_fact_arrived(const struct kv *kv, uint64_t awaits)
{
    return cold_is_finished(kv, awaits);
}
