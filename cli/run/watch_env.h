/* An event as the environment of a command, as etcdctl has it, and under names of ours:
 *
 *   ETCD_WATCH_REVISION, _EVENT_TYPE, _KEY, _VALUE   quoted: "PUT", "a\x00b"
 *   KVD_WATCH_REVISION, _EVENT_TYPE, _KEY, _VALUE,   as they are
 *   _PREV_VALUE
 *
 * A variable that cannot be in an environment (too long, a zero byte) is omitted with a
 * warning. For those of kvctl, NAME_FILE then names an in-memory file with the bytes. */
#ifndef KVD_CLI_RUN_WATCH_ENV_H
#define KVD_CLI_RUN_WATCH_ENV_H

#include "base/arena.h"
#include "base/err.h"
#include "rpc.pb-c.h"

#define WATCH_ENV_MAX   9
#define WATCH_ENV_FILES 3

struct watch_environment {
    const char *all[WATCH_ENV_MAX + 1]; /* NAME=VALUE, NULL-terminated */
    size_t n;                           /* private, like the following fields */
    int files[WATCH_ENV_FILES];
    size_t n_files;
    struct arena arena;
};

/* Removes the optional variables of an enclosing watch from kvctl's environment, so that
 * a command never receives those of another event. Call before any thread starts. */
void watch_environment_clear(void);

/* revision is that of the response. Returns ERR_IO. Close it after a failure too. */
int watch_environment_open(struct watch_environment *env, const Mvccpb__Event *event,
                           int64_t revision, struct err *err);
void watch_environment_close(struct watch_environment *env);

#endif
