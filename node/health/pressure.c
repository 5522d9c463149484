/* Writers are held back and released with every batch, so short gaps do not count. */
#include "node/health/pressure.h"

#include "base/log.h"

#define GAP_MS    1000   /* without throttling, after which the disk has caught up */
#define SLOW_MS   10000  /* of throttling before a warning */
#define REPEAT_MS 600000 /* between two warnings */

void pressure_observe(struct pressure *pressure, bool throttled,
                      int64_t wal_pending_bytes, uint64_t now_ms)
{
    if (throttled) {
        pressure->since_ms = pressure->since_ms != 0 ? pressure->since_ms : now_ms;
        pressure->last_ms = now_ms;
    }
    if (throttled && now_ms >= pressure->since_ms + SLOW_MS &&
        now_ms >= pressure->next_warning_ms) {
        pressure->warned = true;
        pressure->next_warning_ms = now_ms + REPEAT_MS;
        log_warn("writers-slowed",
                 "the disk cannot keep up with the write rate; throttling writes",
                 LOG_INT("wal_pending_bytes", wal_pending_bytes));
    }
    if (now_ms >= pressure->last_ms + GAP_MS) {
        if (pressure->warned) {
            log_info("writers-slowed-ended",
                     "the disk has caught up; writes are no longer throttled");
        }
        pressure->since_ms = 0;
        pressure->warned = false;
    }
}
