#include "base/process.h"

#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#define CLOSE_MAX 65536 /* the descriptor limit can be a billion */

void process_prepare(void)
{
    /* Child processes find stdin and stdout closed, as they would without us. */
    static const int modes[] = {O_WRONLY | O_CLOEXEC, O_RDONLY | O_CLOEXEC, O_WRONLY};
    sigset_t none;

    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
        if (fcntl(fd, F_GETFD) < 0 && open("/dev/null", modes[fd]) < 0 &&
            open("/", O_PATH | O_CLOEXEC) < 0) {
            _exit(EXIT_FAILURE);
        }
    }
    (void)signal(SIGCHLD, SIG_DFL);
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
}

bool process_ignores(int number)
{
    struct sigaction action;

    return sigaction(number, NULL, &action) == 0 && action.sa_handler == SIG_IGN;
}

bool process_handles(int number)
{
    return number == SIGHUP || number == SIGINT || number == SIGQUIT ||
           !process_ignores(number);
}

static bool close_listed(int first)
{
    _Alignas(struct dirent64) char entries[4096];
    int list = open("/proc/self/fd", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    ssize_t len;

    if (list < 0) {
        return false;
    }
    while ((len = getdents64(list, entries, sizeof(entries))) > 0) {
        for (ssize_t at = 0; at < len;) {
            const struct dirent64 *entry = (const struct dirent64 *)(entries + at);
            int fd = (int)strtol(entry->d_name, NULL, 10);

            if (entry->d_name[0] != '.' && fd >= first && fd != list) {
                close(fd);
            }
            at += entry->d_reclen;
        }
    }
    close(list);
    return len == 0;
}

/* Linux before 5.9 and older seccomp profiles have no close_range. */
void process_close_from(int first)
{
    if (close_range((unsigned)first, ~0U, 0) == 0 || close_listed(first)) {
        return;
    }
    for (int fd = first; fd < CLOSE_MAX; fd++) {
        close(fd);
    }
}
