/* Snapshots that lead to the same last entry form one period, which begins at the oldest
 * of them. */
#include "node/backup/backup_coverage.h"

#include <string.h>
#include <time.h>

#include "base/minmax.h"
#include "node/backup/backup_branch.h"
#include "node/backup/backup_clock.h"
#include "node/backup/backup_status.h"

#define PAUSE_MS     1000 /* at least, between two listings */
#define PAUSE_SHARE  50   /* and this multiple of the time that the last one took */
#define PAUSE_MAX_MS 30000

static bool any_piped(const struct backup_file *files, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (files[i].name.piped) {
            return true;
        }
    }
    return false;
}

static void add_period(struct backup_coverage *coverage, struct backup_period period)
{
    if (coverage->n == BACKUP_PERIODS_MAX) {
        coverage->n--;
        memmove(coverage->periods, coverage->periods + 1, coverage->n * sizeof(period));
    }
    coverage->periods[coverage->n++] = period;
}

static void add_periods(struct backup_coverage *out, const struct backup_folder *folder)
{
    uint64_t reached = 0;

    for (size_t i = 0; i < folder->n_states; i++) {
        const struct backup_file *state = &folder->states[i];
        struct backup_reach reach;

        if (i > 0 && state->name.index <= reached) {
            continue;
        }
        reach = backup_folder_reach(folder, state);
        reached = reach.index;
        add_period(out, (struct backup_period){.from_ms = state->name.at_ms,
                                               .to_ms = reach.at_ms,
                                               .from_revision = state->name.revision,
                                               .to_revision = reach.revision});
    }
}

void backup_coverage_read(struct backup_coverage *out, const char *path, bool has_key)
{
    struct backup_folder folder;
    struct err ignored; /* the archiver reports it */

    *out = (struct backup_coverage){0};
    if (backup_folder_read(&folder, path, &ignored) == 0) {
        backup_branch_drop_abandoned(&folder);
        add_periods(out, &folder);
        out->known = true;
        out->needs_key = !has_key && (any_piped(folder.states, folder.n_states) ||
                                      any_piped(folder.archives, folder.n_archives));
    }
    backup_folder_close(&folder);
}

void backup_coverage_refresh(struct backup_summary *news, const char *path,
                             const char *pipe_back)
{
    struct backup_coverage *coverage = &news->coverage;
    int64_t began_ms = clock_ms(CLOCK_MONOTONIC);
    int64_t took_ms;

    if (began_ms < coverage->next_ms && news->made == coverage->made) {
        return;
    }
    backup_coverage_read(coverage, path, pipe_back[0] != '\0');
    took_ms = clock_ms(CLOCK_MONOTONIC) - began_ms;
    coverage->made = news->made;
    coverage->next_ms =
        began_ms + i64_min(i64_max(PAUSE_MS, PAUSE_SHARE * took_ms), PAUSE_MAX_MS);
}
