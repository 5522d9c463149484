/* Reads the keys of a lease at the source. A waiter counts like a holder, because it
 * becomes one without a write. */
#include "cli/mirror/lost_locks.h"

#include "api/status.h"
#include "base/prefix.h"
#include "cli/print/quote.h"

/* Sets *found if the key is in a lock's queue, and was mirrored before the cutover. */
static int check_key(struct mirror *m, struct mirror_lease *lease, struct slice key,
                     bool *found, struct err *err)
{
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    struct side source = m->from; /* side_get modifies it */
    const Mvccpb__KeyValue *kv;
    struct slice name;
    int rc;

    if (!slice_starts_with(key, m->scope.from) ||
        !lock_queue_of_key(key, lease->id, &name)) {
        return 0;
    }
    rc = side_get(&source, key, &arena, &kv, err);
    *found = rc == 0 && kv != NULL && kv->create_revision <= m->cutover.source_revision;
    if (*found && lease->lost_lock == NULL) {
        lease->lost_lock = quote_text(name, 200);
    }
    arena_close(&arena);
    return rc;
}

int lost_locks_find(struct mirror *m, struct mirror_lease *lease, struct err *err)
{
    struct kvd_lease_state *state;
    struct kvd_error why;
    bool found = false;
    int rc = kvd_lease_get(m->from.kvd, lease->id, true, &state, &why);

    if (rc != 0) { /* etcd can list leases whose keys the user may not read */
        lease->ignored = why.status == GRPC_PERMISSION_DENIED;
        return lease->ignored ? 0 : side_fail(&m->from, rc, &why, err);
    }
    for (size_t i = 0; rc == 0 && !found && i < state->n_keys; i++) {
        rc = check_key(m, lease, slice_of(state->keys[i].ptr, state->keys[i].len), &found,
                       err);
    }
    lease->ignored = rc == 0 && !found;
    kvd_lease_state_free(state);
    return rc;
}

void lost_locks_report(struct mirror *m, struct mirror_lease *lease)
{
    if (lease->lost_lock == NULL || lease->reported) {
        return;
    }
    lease->reported = true;
    report_print(&m->report,
                 "Warning: the lock %s can have two holders: its lease %016llx has ended "
                 "at the target, but not at the source. If its client still uses the "
                 "source, stop that client. The mirror waits until the source has "
                 "released the lock.",
                 lease->lost_lock, (unsigned long long)lease->id);
}
