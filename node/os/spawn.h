/* Starts a child process with posix_spawn. */
#ifndef KVD_NODE_OS_SPAWN_H
#define KVD_NODE_OS_SPAWN_H

#include <signal.h>
#include <stdbool.h>
#include <sys/types.h>

#define SPAWN_DEV_NULL (-2) /* not -1, which a failed open returns */

struct spawn_redirect {
    int child; /* descriptor number in the child */
    int from;  /* an open descriptor, or SPAWN_DEV_NULL */
};

struct spawn_options {
    const struct spawn_redirect *redirects; /* applied in order, as in a shell */
    size_t n_redirects;
    const char *directory;    /* NULL: the current one */
    const sigset_t *blocked;  /* NULL: none */
    const sigset_t *defaults; /* signals that get their default action back; or NULL */
    bool own_group;           /* the child leads a new process group */
};

/* Returns 0 or an errno. The child inherits the environment; the caller reaps it. */
int spawn_process(pid_t *pid, const char *path, const char *const *argv,
                  const struct spawn_options *options);

#endif
