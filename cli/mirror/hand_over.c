/* After a cutover, clients move to the target one by one. The leases of clients that
 * still use the source are kept alive at the target until the source has none left.
 *
 * This stops early if the source becomes a mirror of the target, for a reverse migration.
 * Both sides then have the same leases, and two mirrors that renew each other's leases
 * would keep the locks of dead clients forever. */
#include "cli/lib/socket.h"
#include "cli/mirror/state.h"

#define LOOK_MS        250
#define SOURCE_GONE_MS 60000

/* A mirror writes its position before anything else. A source that does not answer is
 * none of that. */
static bool has_way_back(struct mirror *m)
{
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    struct slice state = scope_own(OWN_STATE, m->scope.from, &arena);
    const Mvccpb__KeyValue *kv;
    struct err err;
    bool found = side_look(&m->from, state, &arena, &kv, &err) == 0 && kv != NULL &&
                 kv->mod_revision > m->cutover.source_revision;

    arena_close(&arena);
    return found;
}

int hand_over_run(struct mirror *m, struct err *err)
{
    int64_t looked_ms = 0;
    int rc;

    m->report.phase = PHASE_HANDING_OVER;
    report_say(&m->report,
               "The target is independent since the cutover. The mirror keeps "
               "leases alive for clients that still use the source.");
    m->leases.next_look_ms = 0;
    rc = mirror_leases_look(m, err);
    while (rc == 0 && m->leases.by_id.n > 0) {
        if (m->leases.looked_ms != looked_ms && has_way_back(m)) {
            report_say(
                &m->report,
                "The source is now a mirror of the target; this mirror is exiting.");
            return 0;
        }
        looked_ms = m->leases.looked_ms;
        rc = mirror_tick(m, err);
        if (clock_ms() - m->leases.looked_ms > SOURCE_GONE_MS) {
            report_say(&m->report,
                       "The source is no longer reachable: the migration is complete.");
            return 0;
        }
        rc = rc == 0 ? mirror_wait(m, LOOK_MS) : rc;
    }
    if (rc == 0) {
        report_say(&m->report,
                   "No lease is left at the source: the migration is complete.");
    }
    return rc;
}
