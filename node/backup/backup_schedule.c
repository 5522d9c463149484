#include "node/backup/backup_schedule.h"

void backup_keep(const struct backup_folder *folder, size_t keep, int64_t interval_ms,
                 bool *stays)
{
    int64_t last_ms = INT64_MAX;
    size_t regular = 0;
    size_t more = 0;

    for (size_t i = folder->n_states; i-- > 0;) {
        int64_t at_ms = folder->states[i].name.at_ms;

        stays[i] = false;
        if (regular < keep && (regular == 0 || at_ms <= last_ms - interval_ms / 2)) {
            stays[i] = true;
            regular++;
            last_ms = at_ms;
        } else if (regular < keep && more < keep) {
            stays[i] = true;
            more++;
        }
    }
}

static int64_t slot(int64_t at_ms, uint64_t id, int64_t interval_ms)
{
    return (at_ms + (int64_t)(id % (uint64_t)interval_ms)) / interval_ms;
}

bool backup_is_due(const struct backup_folder *folder, uint64_t id, int64_t interval_ms,
                   int64_t now_ms)
{
    for (size_t i = 0; i < folder->n_states; i++) {
        if (slot(folder->states[i].name.at_ms, id, interval_ms) ==
            slot(now_ms, id, interval_ms)) {
            return false;
        }
    }
    return true;
}
