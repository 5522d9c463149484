/* Runs the command whenever the directory has changed. A failed command is retried after
 * RETRY_MS and then covers all changes so far. A command that is overdue is reported but
 * not stopped, because a slow upload would then never complete. */
#include "node/backup/backup_sync.h"

#include <inttypes.h>
#include <stddef.h>

#define INTERVAL_MIN_MS 10000 /* between two runs; the log is archived every second */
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

static int poll_command(struct backup_sync *sync, int64_t now_ms, struct err *err)
{
    int rc = 0;

    if (!backup_pipe_ended(&sync->run, &rc, err)) {
        return check_overdue(sync, now_ms, err);
    }
    if (rc == 0) {
        sync->done = sync->running;
        sync->trouble = (struct err){0};
    } else {
        sync->next_ms = now_ms + RETRY_MS;
    }
    return rc;
}

int backup_sync_step(struct backup_sync *sync, uint64_t change, int64_t now_ms,
                     struct err *err)
{
    sigset_t none;
    int rc = poll_command(sync, now_ms, err);

    if (sync->command != NULL && sync->run.pid == 0 && change != sync->done &&
        now_ms >= sync->next_ms) {
        sigemptyset(&none);
        sync->running = change;
        sync->next_ms = now_ms + INTERVAL_MIN_MS;
        sync->started_ms = now_ms;
        sync->overdue_ms = now_ms + clamp_interval(sync, OVERDUE_MAX_MS);
        rc = backup_pipe_start(&sync->run, sync->command, sync->folder, &none, err);
    }
    if (rc != 0) {
        sync->trouble = *err;
    }
    return rc;
}
