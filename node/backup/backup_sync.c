/* Runs the command whenever the directory has changed. A failed command is retried after
 * RETRY_MS and then covers all changes so far. A command that is overdue is reported but
 * not stopped, because a slow upload would then never complete.
 *
 * A command can upload its files in any order, but a restore takes files that are ahead
 * of their history for those of another cluster. So a new timeline is copied first, by a
 * run that lists nothing else. */
#include "node/backup/backup_sync.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/minmax.h"
#include "node/backup/backup_history.h"

#define INTERVAL_MIN_MS 10000   /* between two runs; the log is archived every second */
#define RENEWALS_MS     1200000 /* likewise if leases were only renewed */
#define RETRY_MS        30000
#define OVERDUE_MAX_MS  3600000
#define REMIND_MAX_MS   300000 /* so that alerts on failures keep firing */

static int64_t clamp_interval(const struct backup_sync *sync, int64_t max_ms)
{
    return sync->interval_ms < INTERVAL_MIN_MS ? INTERVAL_MIN_MS
           : sync->interval_ms > max_ms        ? max_ms
                                               : sync->interval_ms;
}

static int check_overdue(struct backup_sync *sync, int64_t now_ms, struct err *err)
{
    if (sync->run.pid == 0 || now_ms < sync->overdue_ms) {
        return 0;
    }
    sync->overdue_ms = now_ms + clamp_interval(sync, REMIND_MAX_MS);
    return err_set(err, ERR_TIMEOUT,
                   "the --backup-sync command (pid %d) has been running for %" PRId64
                   " s and newer files are not being copied; if it hangs, kill it",
                   (int)sync->run.pid, (now_ms - sync->started_ms) / 1000);
}

static void retry_later(struct backup_sync *sync, int64_t now_ms)
{
    sync->timeline = sync->is_history ? 0 : sync->timeline;
    sync->is_history = false;
    sync->change = 0;
    sync->next_ms = now_ms + RETRY_MS;
}

static int poll_command(struct backup_sync *sync, int64_t now_ms, struct err *err)
{
    int rc = 0;

    if (!backup_pipe_ended(&sync->run, &rc, err)) {
        return check_overdue(sync, now_ms, err);
    }
    archiver_release(sync->archiver);
    if (rc != 0) {
        retry_later(sync, now_ms);
    } else if (!sync->is_history) {
        sync->trouble = (struct err){0};
        sync->synced_ms = sync->syncing_ms != 0 ? sync->syncing_ms : sync->synced_ms;
    }
    return rc;
}

/* Never 0. A restore restarts all leases, so renewals are no change. */
static uint64_t count_changes(const struct backup_sync *sync,
                              const struct backup_sync_state *state)
{
    return u64_min(sync->archiver->changed, sync->archiver->archived) + state->made + 1;
}

static bool is_due(const struct backup_sync *sync, const struct backup_sync_state *state,
                   int64_t now_ms)
{
    if (sync->command == NULL || sync->run.pid != 0) {
        return false;
    }
    return sync->is_history ||
           (count_changes(sync, state) != sync->change && now_ms >= sync->next_ms) ||
           (sync->archiver->archived != sync->archived &&
            now_ms >= i64_max(sync->next_ms, sync->started_ms + RENEWALS_MS));
}

static uint64_t read_timeline(const char *folder)
{
    struct backup_history *history = mem_alloc(sizeof(*history));
    uint64_t id;

    backup_history_read(history, folder);
    id = history->timelines.n > 0 ? timelines_last(&history->timelines)->id : 0;
    free(history);
    return id;
}

static int start_command(struct backup_sync *sync, const struct backup_sync_state *state,
                         int64_t now_ms, struct err *err)
{
    uint64_t timeline = read_timeline(sync->folder);
    enum backup_list_scope scope;
    int list = -1;
    int rc;

    /* Never twice in a row, so that frequent elections cannot hold back the data. */
    sync->is_history = !sync->is_history && timeline != sync->timeline;
    if (sync->is_history) {
        sync->timeline = timeline;
    } else {
        archiver_offer(sync->archiver);
    }
    sync->change = count_changes(sync, state);
    sync->archived = sync->archiver->archived;
    sync->next_ms = now_ms + INTERVAL_MIN_MS;
    sync->started_ms = now_ms;
    sync->overdue_ms = now_ms + clamp_interval(sync, OVERDUE_MAX_MS);
    scope = sync->is_history ? BACKUP_LIST_HISTORY : state->scope;
    sync->syncing_ms = scope != BACKUP_LIST_HISTORY ? state->wall_ms : 0;
    rc = backup_list_open(&list, sync->folder, scope, err);
    /* A command that does not name the list may not need it. */
    if (rc == 0 || strstr(sync->command, BACKUP_LIST_VARIABLE) == NULL) {
        rc = backup_pipe_start(&sync->run, sync->command, sync->folder, list, err);
    }
    if (list >= 0) {
        close(list);
    }
    if (rc != 0) {
        archiver_release(sync->archiver);
        retry_later(sync, now_ms);
    }
    return rc;
}

int backup_sync_step(struct backup_sync *sync, const struct backup_sync_state *state,
                     int64_t now_ms, struct err *err)
{
    int rc = poll_command(sync, now_ms, err);

    if (is_due(sync, state, now_ms)) {
        rc = start_command(sync, state, now_ms, err);
    }
    if (rc != 0) {
        sync->trouble = *err;
    }
    return rc;
}
