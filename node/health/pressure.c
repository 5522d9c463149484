/* Writers are held back and released with every batch, so short gaps do not count. */
#include "node/health/pressure.h"

#include "base/log.h"

#define GAP_MS   1000   /* without being held back, after which the disk has caught up */
#define SLOW_MS  10000  /* until a disk that lags behind is worth a warning */
#define AGAIN_MS 600000 /* until a warning is repeated */

void pressure_observe(struct pressure *pressure, bool held_back,
                      int64_t wal_pending_bytes, uint64_t now_ms)
{
    if (held_back) {
        pressure->since_ms = pressure->since_ms != 0 ? pressure->since_ms : now_ms;
        pressure->last_ms = now_ms;
    }
    if (held_back && now_ms >= pressure->since_ms + SLOW_MS &&
        now_ms >= pressure->again_ms) {
        pressure->told = true;
        pressure->again_ms = now_ms + AGAIN_MS;
        log_warn("writers-slowed",
                 "the disk cannot keep up with the write rate; throttling writes",
                 LOG_INT("wal_pending_bytes", wal_pending_bytes));
    }
    if (now_ms >= pressure->last_ms + GAP_MS) {
        if (pressure->told) {
            log_info("writers-slowed-ended",
                     "the disk has caught up; writes are no longer throttled");
        }
        pressure->since_ms = 0;
        pressure->told = false;
    }
}
