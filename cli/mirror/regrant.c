/* Switches the target's leases between two TTLs: an extended one while mirroring, so that
 * they survive an outage of the mirror, and the original one at a cutover.
 *
 * A lease's TTL cannot change, so the lease is granted again under the same ID while its
 * keys are detached. The keys are not deleted, which preserves their create revisions and
 * thus their positions in wait queues. An interruption leaves MARK_COPYING, and the next
 * start repairs the target.
 *
 * This must end before the target opens to clients: a detached key holds no lock, and
 * attaching a key would replace the lease that a client has given it. */
#include <stdlib.h>

#include "base/array.h"
#include "cli/mirror/state.h"

struct attached_key {
    struct mirror_lease *lease;
    struct slice key;
};

struct regrant {
    struct mirror *m;
    struct arena arena;
    struct attached_key *keys;
    size_t n;
    size_t capacity;
};

int64_t lease_target_ttl(const struct mirror *m, const struct mirror_lease *lease)
{
    return m->cutover.stage == CUTOVER_NONE && lease->ttl_s < LEASE_EXTENDED_S
               ? LEASE_EXTENDED_S
               : lease->ttl_s;
}

bool lease_has_wrong_ttl(const struct mirror *m, const struct mirror_lease *lease)
{
    bool extended = lease->target_ttl_s >= LEASE_EXTENDED_S;

    return lease->state == LEASE_ACTIVE && lease->ttl_s < LEASE_EXTENDED_S &&
           extended != (m->cutover.stage == CUTOVER_NONE);
}

static int collect_keys(struct regrant *re, struct mirror_lease *lease, struct err *err)
{
    struct kvd_lease_state *state;
    struct kvd_error why;
    int rc = kvd_lease_get(re->m->to.kvd, lease->id, true, &state, &why);

    if (rc != 0) {
        return side_fail(&re->m->to, rc, &why, err);
    }
    for (size_t i = 0; i < state->n_keys; i++) {
        re->keys = array_grow(re->keys, re->n, &re->capacity, sizeof(*re->keys));
        re->keys[re->n++] = (struct attached_key){
            lease,
            arena_dup(&re->arena, slice_of(state->keys[i].ptr, state->keys[i].len))};
    }
    kvd_lease_state_free(state);
    return 0;
}

/* Attaches all keys to their leases, or detaches them. Large values need smaller
 * transactions. */
static int attach_keys(struct regrant *re, bool on, struct err *err)
{
    size_t ops = re->m->limits.ops;
    size_t at = 0;
    int rc = 0;

    while (rc == 0 && at < re->n) {
        struct kvd_txn *txn = kvd_txn_new();
        size_t end = at + ops < re->n ? at + ops : re->n;

        for (size_t i = at; i < end; i++) {
            struct kvd_put_options options = {.lease = on ? re->keys[i].lease->id : 0,
                                              .ignore_value = true};

            kvd_txn_put(txn, KVD_THEN, bytes_of_slice(re->keys[i].key), kvd_str(""),
                        &options);
        }
        rc = state_commit(re->m, txn, NULL, err);
        kvd_txn_free(txn);
        if (rc == SIDE_TOO_BIG && end - at > 1) {
            ops = (end - at) / 2;
            rc = 0;
        } else {
            at = end;
        }
    }
    return rc;
}

static int regrant(struct regrant *re, struct mirror_lease *const *leases, size_t n,
                   struct err *err)
{
    struct mark mark = re->m->mark;
    enum mark_state before = mark.state;
    int rc;

    mark.state = MARK_COPYING;
    rc = state_save(re->m, &mark, err);
    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = collect_keys(re, leases[i], err);
    }
    rc = rc == 0 ? attach_keys(re, false, err) : rc;
    rc = rc == 0 ? mirror_leases_recreate(re->m, leases, n, err) : rc;
    rc = rc == 0 ? attach_keys(re, true, err) : rc;
    if (rc == 0) {
        mark.state = before;
        rc = state_save(re->m, &mark, err);
    }
    return rc;
}

int mirror_leases_regrant(struct mirror *m, struct err *err)
{
    struct regrant re = {.m = m};
    struct mirror_lease **leases = mem_alloc((m->leases.by_id.n + 1) * sizeof(*leases));
    struct map_link *link = NULL;
    size_t n = 0;
    int rc;

    arena_init(&re.arena, LIMIT_CLIENT_ARENA);
    while ((link = map_walk(&m->leases.by_id, link)) != NULL) {
        struct mirror_lease *lease = container_of(link, struct mirror_lease, link);

        if (lease_has_wrong_ttl(m, lease)) {
            leases[n++] = lease;
        }
    }
    rc = n > 0 ? regrant(&re, leases, n, err) : 0;
    arena_close(&re.arena);
    free(re.keys);
    free(leases);
    return rc;
}
