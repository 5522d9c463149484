/* A restore changes the cluster ID but keeps locks and leases, so the lease counts too.
 */
#include "cli/run/fence_origin.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/run/outer_locks.h"

static bool is_inherited(const Kvd__V1__Fence *fence)
{
    const char *inherited = getenv("KVD_FENCE");
    char *text = mem_printf("%.*s:%" PRId64, (int)fence->name.len,
                            (const char *)fence->name.data, fence->token);
    bool same = inherited != NULL && strcmp(inherited, text) == 0;

    free(text);
    return same;
}

int fence_check_origin(const Kvd__V1__Fence *fence,
                       const Kvd__V1__LockInspectResponse *lock, struct err *err)
{
    struct outer_locks outer;

    outer_locks_read(&outer);
    if (outer.n == 0 || lock->header == NULL || !is_inherited(fence) ||
        lock->header->cluster_id == outer.items[0].cluster) {
        return 0;
    }
    for (size_t i = 0; i < lock->n_line; i++) {
        if (lock->line[i]->lease == outer.items[0].lease) {
            return 0;
        }
    }
    return err_set(err, ERR_STALE,
                   "--fence: KVD_FENCE belongs to a lock in cluster %016" PRIx64
                   ", but the write is for cluster %016" PRIx64 "; nothing was written",
                   outer.items[0].cluster, lock->header->cluster_id);
}
