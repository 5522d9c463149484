#include "node/pressure.h"

#include "base/limits.h"
#include "base/log.h"

#define REST_MS     6400   /* after as much as the limit, when twice that is behind */
#define REST_MAX_MS 250    /* after a transaction, however large */
#define MOVED_SHARE 2      /* of what was moved counts too: the log has to begin anew */
#define SLOW_MS     10000  /* until a disk that lags behind is worth a word */
#define AGAIN_MS    600000 /* until a warning is repeated */

void pressure_init(struct pressure *pressure)
{
    *pressure = (struct pressure){.limit = (int64_t)LIMIT_WAL_BYTES};
}

void pressure_set_limit(struct pressure *pressure, int64_t bytes)
{
    pressure->limit = bytes;
}

enum news { NEWS_NONE, NEWS_BEGIN, NEWS_END };

static enum news look_at(struct pressure_news *news, bool is, uint64_t patience_ms,
                         uint64_t now_ms)
{
    bool told = news->told;

    if (!is) {
        news->since_ms = 0;
        news->told = false;
        return told ? NEWS_END : NEWS_NONE;
    }
    if (news->since_ms == 0) {
        news->since_ms = now_ms;
    }
    if (now_ms < news->since_ms + patience_ms || now_ms < news->again_ms) {
        return NEWS_NONE;
    }
    news->told = true;
    news->again_ms = now_ms + AGAIN_MS;
    return NEWS_BEGIN;
}

static void tell_of_disk(struct pressure *pressure, bool slow, const struct kv_wal *wal,
                         uint64_t now_ms)
{
    enum news news = look_at(&pressure->slow, slow, SLOW_MS, now_ms);

    if (news == NEWS_BEGIN) {
        log_warn("writers-slowed",
                 "the disk cannot keep up with the write rate; throttling writes",
                 LOG_INT("wal_pending_bytes", wal->pending_bytes));
    } else if (news == NEWS_END) {
        log_info("writers-slowed-ended",
                 "the disk has caught up; writes are no longer throttled");
    }
}

void pressure_observe(struct pressure *pressure, const struct kv_wal *wal,
                      uint64_t now_ms)
{
    int64_t written = wal->bytes - pressure->wal_bytes;
    int64_t moved = wal->bytes - wal->pending_bytes;
    int64_t behind = wal->pending_bytes + moved / MOVED_SHARE - pressure->limit;

    tell_of_disk(pressure, behind > 0 && !wal->pinned, wal, now_ms);
    pressure->wal_bytes = wal->bytes;
    if (written > 0 && behind > 0 && !wal->pinned) {
        double limit = (double)pressure->limit;
        double ms = REST_MS * ((double)written / limit) * ((double)behind / limit);

        pressure->until_ms = now_ms + (ms < REST_MAX_MS ? (uint64_t)ms : REST_MAX_MS);
    }
}

bool pressure_turn(struct pressure *pressure, uint64_t now_ms)
{
    if (now_ms >= pressure->until_ms) {
        pressure->until_ms = 0;
    }
    return pressure->until_ms != 0;
}

uint64_t pressure_deadline_ms(const struct pressure *pressure)
{
    return pressure->until_ms != 0 ? pressure->until_ms : UINT64_MAX;
}
