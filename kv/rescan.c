/* Rereads all rows of history in slices, checks each against its checksum, and their sum
 * and the members' against what the meta row says; then the rows of the leases and those
 * of users and roles, which are checked by themselves. Writes go on in between: what is
 * appended is met later, what compaction removes behind the scan is taken off its sum. */
#include "kv/rescan.h"

#include <inttypes.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/log.h"
#include "kv/kv_private.h"
#include "kv/lease/lease_store.h"
#include "kv/sqlite/history.h"

void rescan_removed(struct kv *kv, int64_t seq, uint64_t hash)
{
    if (kv->rescan.part == RESCAN_HISTORY && seq <= kv->rescan.row) {
        kv->rescan.sum -= hash;
    }
}

/* The next slice of history; false: it is damaged. */
static bool reread_history(struct kv *kv)
{
    struct rescan *r = &kv->rescan;
    struct history_cursor cursor = history_follow(kv, r->row, true);
    size_t bytes = 0;
    bool good = true;
    struct row row;

    cold_begin(kv);
    for (int n = 0; good && n < LIMIT_RESCAN_SLICE && bytes < LIMIT_RESCAN_BYTES &&
                    history_next(&cursor, &row);
         n++) {
        good = history_is_intact(&row);
        r->row = row.seq;
        r->sum += row.hash;
        bytes += row.value.len;
    }
    history_end(&cursor);
    r->awaits = cold_end(kv);
    if (!good) {
        log_error("row-damaged", "a row of the history is damaged",
                  LOG_INT("row", r->row));
    } else if (cursor.at_end) {
        r->row = 0;
        good = r->sum + members_sum(kv) + requests_sum(kv) + kv->trust.sum ==
               kv->meta.state_sum - kv->meta.removed_sum;
        if (!good) {
            log_error("state-hash-wrong",
                      "the rows in the database do not match its state hash");
        }
    }
    return good;
}

bool kv_rescan_step(struct kv *kv)
{
    struct rescan *r = &kv->rescan;
    bool good = true;

    CHECK(!kv->in_batch);
    /* Rows that are being removed may be gone before the meta row here says so. */
    if (kv->dead || kv->compact.n_removing > 0 || !cold_is_finished(kv, r->awaits)) {
        return true;
    }
    switch (r->part) {
    case RESCAN_HISTORY:
        good = reread_history(kv);
        break;
    case RESCAN_LEASES:
        good = lease_rescan(kv, &r->row);
        break;
    case RESCAN_AUTH:
        good = auth_rescan(kv, &r->row);
        break;
    case RESCAN_NPARTS:
        UNREACHABLE();
    }
    if (!good) {
        *r = (struct rescan){0};
    } else if (r->row == 0 && cold_is_finished(kv, r->awaits)) {
        r->part = (enum rescan_part)((r->part + 1) % RESCAN_NPARTS);
        r->sum = 0;
    }
    return good;
}
