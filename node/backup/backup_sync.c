/* Runs the command whenever the directory has changed. A failed command is retried after
 * RETRY_MS and then covers all changes so far. */
#include "node/backup/backup_sync.h"

#include <stddef.h>

#define PAUSE_MS 10000 /* between two beginnings: the log is archived each second */
#define RETRY_MS 30000

static int look(struct backup_sync *sync, int64_t now_ms, struct err *err)
{
    int rc = 0;

    if (!backup_pipe_ended(&sync->run, &rc, err)) {
        return 0;
    }
    if (rc == 0) {
        sync->done = sync->running;
    } else {
        sync->next_ms = now_ms + RETRY_MS;
    }
    return rc;
}

int backup_sync_step(struct backup_sync *sync, uint64_t change, int64_t now_ms,
                     struct err *err)
{
    sigset_t none;
    int rc = look(sync, now_ms, err);

    if (sync->command == NULL || sync->run.pid != 0 || change == sync->done ||
        now_ms < sync->next_ms) {
        return rc;
    }
    sigemptyset(&none);
    sync->running = change;
    sync->next_ms = now_ms + PAUSE_MS;
    return backup_pipe_start(&sync->run, sync->command, sync->folder, &none, err);
}
