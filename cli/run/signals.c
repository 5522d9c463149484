/* A signalfd over the signals that kvctl handles. */
#include "cli/run/signals.h"

#include <errno.h>
#include <string.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/process.h"

static const int handled[] = {SIGINT,  SIGTERM, SIGHUP,  SIGQUIT,
                              SIGUSR1, SIGUSR2, SIGTSTP, SIGCHLD};

int signals_open(struct signals *signals, struct err *err)
{
    sigset_t set, blocked;

    sigemptyset(&set);
    for (size_t i = 0; i < ARRAY_LEN(handled); i++) {
        /* Linux delivers a blocked signal even if it is ignored. */
        if (process_handles(handled[i])) {
            sigaddset(&set, handled[i]);
        }
    }
    blocked = set;
    sigaddset(&blocked, SIGPIPE);
    pthread_sigmask(SIG_BLOCK, &blocked, &signals->old);
    signals->fd = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
    if (signals->fd < 0) {
        return err_set(err, ERR_IO, "signalfd: %s", strerror(errno));
    }
    return 0;
}

void signals_ignore(struct signals *signals)
{
    sigset_t none;

    sigemptyset(&none);
    signalfd(signals->fd, &none, 0);
    signal(SIGPIPE, SIG_IGN);
    for (size_t i = 0; i < ARRAY_LEN(handled); i++) {
        if (handled[i] != SIGCHLD) {
            signal(handled[i], SIG_IGN);
        }
    }
}

void signals_close(struct signals *signals)
{
    if (signals->fd >= 0) {
        close(signals->fd);
        signals->fd = -1;
        pthread_sigmask(SIG_SETMASK, &signals->old, NULL);
    }
}

int signals_next(struct signals *signals)
{
    struct signalfd_siginfo seen;

    return read(signals->fd, &seen, sizeof(seen)) == sizeof(seen) ? (int)seen.ssi_signo
                                                                  : 0;
}

bool signals_ends(int number)
{
    return number == SIGINT || number == SIGTERM || number == SIGQUIT ||
           (number == SIGHUP && !process_ignores(SIGHUP));
}

void signals_die(struct signals *signals, int number)
{
    signal(number, SIG_DFL);
    signals_close(signals);
    raise(number);
    _exit(128 + number);
}
