/* After a cutover, clients move to the target one by one. The leases of clients that
 * still use the source are kept alive at the target until the source has none left, and
 * their deletes are applied to the target.
 *
 * This stops early if the source becomes a mirror of the target, for a reverse migration.
 * Both sides then have the same leases, and two mirrors that renew each other's leases
 * would keep the locks of dead clients forever. */
#include "api/cluster_version.h"
#include "cli/lib/socket.h"
#include "cli/mirror/late_deletes.h"
#include "cli/mirror/state.h"

#define POLL_MS        250
#define SOURCE_GONE_MS 60000

/* A source that does not respond is not a mirror. */
static bool is_reversed(struct mirror *m)
{
    struct err err;
    bool is;

    return source_mirrors_target(m, m->cutover.source_revision, &is, &err) == 0 && is;
}

/* deletes is NULL if the source rejects them, or was declared lost. */
static int hand_over(struct mirror *m, struct kvd_watch *deletes, struct err *err)
{
    int64_t scanned_ms = 0;
    int rc = 0;

    do {
        if (m->leases.scanned_ms != scanned_ms && is_reversed(m)) {
            report_print(
                &m->report,
                "The source is now a mirror of the target; this mirror is exiting.");
            return 0;
        }
        scanned_ms = m->leases.scanned_ms;
        rc = mirror_tick(m, err);
        if (clock_ms() - m->leases.scanned_ms > SOURCE_GONE_MS) {
            report_print(&m->report,
                         "The source has been unreachable for a minute, so the mirror "
                         "stops renewing its leases. If clients still use the source, "
                         "start the mirror again.");
            return 0;
        }
        if (rc == 0) {
            rc = deletes != NULL ? late_deletes_apply(m, deletes, POLL_MS, err)
                                 : mirror_wait(m, POLL_MS);
        }
    } while (rc == 0 && mirror_leases_count(&m->leases) > 0);
    if (rc == 0) {
        report_print(
            &m->report, "No lease is left at the source: the migration is complete.%s",
            deletes != NULL ? " Stop the source: it still accepts deletes, which no "
                              "longer reach the target."
                            : "");
    }
    return rc;
}

int lease_handover_run(struct mirror *m, struct err *err)
{
    struct kvd_watch *deletes = NULL;
    int rc;

    m->report.phase = PHASE_HANDING_OVER;
    report_print(&m->report,
                 "The target is independent since the cutover. The mirror keeps "
                 "leases alive for clients that still use the source.");
    m->leases.next_scan_ms = 0;
    rc = mirror_leases_scan(m, err);
    if (rc == 0 && m->cutover.compared != 0 &&
        m->cutover.alarm != ALARM_MEMBER_READ_ONLY) {
        rc = late_deletes_open(m, &deletes, err);
    }
    rc = rc == 0 ? hand_over(m, deletes, err) : rc;
    if (deletes != NULL) {
        kvd_watch_close(deletes);
    }
    return rc;
}
