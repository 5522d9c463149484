/* Removal uses system calls only, because it also runs in a signal handler. */
#include "cli/history/scratch_dir.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"

static char directory[PATH_MAX]; /* "": not open */

void scratch_dir_close(void)
{
    _Alignas(struct dirent64) char entries[4096];
    int fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    ssize_t len;

    if (fd < 0) {
        return;
    }
    while ((len = getdents64(fd, entries, sizeof(entries))) > 0) {
        for (ssize_t at = 0; at < len;) {
            const struct dirent64 *entry = (const struct dirent64 *)(entries + at);

            (void)unlinkat(fd, entry->d_name, 0); /* fails for . and .. */
            at += entry->d_reclen;
        }
    }
    close(fd);
    (void)rmdir(directory);
    directory[0] = '\0';
}

static void on_signal(int number)
{
    scratch_dir_close();
    (void)raise(number);
}

int scratch_dir_open(const char **path, struct err *err)
{
    static const int signals[] = {SIGHUP, SIGINT, SIGPIPE, SIGQUIT, SIGTERM};
    const struct sigaction action = {.sa_handler = on_signal, .sa_flags = SA_RESETHAND};
    const char *parent = getenv("TMPDIR");

    parent = parent != NULL && parent[0] != '\0' ? parent : "/var/tmp";
    (void)snprintf(directory, sizeof(directory), "%s/kvctl-XXXXXX", parent);
    if (mkdtemp(directory) == NULL) {
        directory[0] = '\0';
        return err_set(err, ERR_IO, "create a directory in %s: %s; set TMPDIR", parent,
                       strerror(errno));
    }
    for (size_t i = 0; i < ARRAY_LEN(signals); i++) {
        struct sigaction old;

        if (sigaction(signals[i], NULL, &old) == 0 && old.sa_handler == SIG_DFL) {
            (void)sigaction(signals[i], &action, NULL);
        }
    }
    *path = directory;
    return 0;
}
