#include "node/os/spawn.h"

#include <fcntl.h>
#include <spawn.h>
#include <unistd.h>

static int add_actions(posix_spawn_file_actions_t *actions,
                       const struct spawn_options *options)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < options->n_redirects; i++) {
        struct spawn_redirect fd = options->redirects[i];
        int flags = fd.child == STDIN_FILENO ? O_RDONLY : O_WRONLY;

        if (fd.from == SPAWN_DEV_NULL) {
            rc = posix_spawn_file_actions_addopen(actions, fd.child, "/dev/null", flags,
                                                  0);
        } else {
            rc = posix_spawn_file_actions_adddup2(actions, fd.from, fd.child);
        }
    }
    if (rc == 0 && options->directory != NULL) {
        rc = posix_spawn_file_actions_addchdir_np(actions, options->directory);
    }
    return rc;
}

int spawn_process(pid_t *pid, const char *path, const char *const *argv,
                  const struct spawn_options *options)
{
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attr;
    sigset_t none;
    int rc;

    sigemptyset(&none);
    posix_spawnattr_init(&attr);
    posix_spawnattr_setsigmask(&attr,
                               options->blocked != NULL ? options->blocked : &none);
    posix_spawnattr_setsigdefault(&attr,
                                  options->defaults != NULL ? options->defaults : &none);
    posix_spawnattr_setflags(&attr, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF |
                                        (options->own_group ? POSIX_SPAWN_SETPGROUP : 0));
    posix_spawn_file_actions_init(&actions);
    rc = add_actions(&actions, options);
    if (rc == 0) {
        rc = posix_spawn(pid, path, &actions, &attr, (char *const *)argv, environ);
    }
    posix_spawn_file_actions_destroy(&actions);
    posix_spawnattr_destroy(&attr);
    return rc;
}
