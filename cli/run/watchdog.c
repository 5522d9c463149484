/* Happy path of the guard: read times, sleep until the first of them, read newer ones.
 * What it does is a function of the clock, the last times told and whether kvctl lives.
 */
#include "cli/run/watchdog.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/process.h"

#define GUARD_LOOK_MS 20 /* how often it looks whether the job is gone */

int64_t watchdog_now_ms(void)
{
    struct timespec now;

    clock_gettime(CLOCK_BOOTTIME, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* Of a group that is sent SIGTERM now: the pause is the one that the times have. */
static int64_t guard_kill_at(struct watchdog_times times)
{
    int64_t at_ms = watchdog_now_ms() + (times.kill_at_ms - times.term_at_ms);

    return at_ms < times.kill_at_ms ? at_ms : times.kill_at_ms;
}

/* ---- the guard's own process ---- */

/* Nobody but kvctl ends it, and nothing of ours is kept open by it. */
static void guard_settle(int *fd, int *timer)
{
    static const int ignored[] = {SIGINT,  SIGTERM, SIGHUP,  SIGQUIT,
                                  SIGUSR1, SIGUSR2, SIGPIPE, SIGTSTP};
    sigset_t none;

    setpgid(0, 0);
    prctl(PR_SET_NAME, "kvctl-guard");
    for (size_t i = 0; i < ARRAY_LEN(ignored); i++) {
        signal(ignored[i], SIG_IGN);
    }
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    *fd = dup2(*fd, STDIN_FILENO);
    process_close_from(STDIN_FILENO + 1);
    *timer = timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC);
}

/* Waits for news from kvctl until at_ms. */
static bool guard_wait(int fd, int timer, int64_t at_ms)
{
    struct itimerspec at = {
        .it_value = {.tv_sec = at_ms / 1000, .tv_nsec = at_ms % 1000 * 1000000}};
    struct pollfd wait[] = {{.fd = fd, .events = POLLIN},
                            {.fd = timer, .events = POLLIN}};

    timerfd_settime(timer, TFD_TIMER_ABSTIME, &at, NULL);
    while (poll(wait, ARRAY_LEN(wait), -1) < 0 && errno == EINTR) {
    }
    return wait[0].revents != 0;
}

/* A job that was told to end has until then. Returns when none of it is left. */
static void await_end_of_job(const struct job *job, int64_t kill_at_ms)
{
    const struct timespec look = {.tv_nsec = GUARD_LOOK_MS * 1000000};

    while (watchdog_now_ms() < kill_at_ms) {
        if (!job_is_running(job)) {
            return;
        }
        nanosleep(&look, NULL);
    }
    job_kill(job);
}

/* SIGTERM now, SIGKILL at kill_at_ms. */
static void guard_stop_job(const struct job *job, int64_t kill_at_ms)
{
    job_signal(job, SIGTERM);
    job_signal(job, SIGCONT);
    await_end_of_job(job, kill_at_ms);
}

static _Noreturn void guard_run(int fd, const struct job *job,
                                struct watchdog_times times)
{
    int timer;

    guard_settle(&fd, &timer);
    for (;;) {
        struct watchdog_times news;
        ssize_t n;

        if (!guard_wait(fd, timer, times.term_at_ms)) {
            (void)send(fd, "!", 1, MSG_DONTWAIT | MSG_NOSIGNAL); /* see has_reported */
            guard_stop_job(job, times.kill_at_ms);
            _exit(0);
        }
        n = read(fd, &news, sizeof(news));
        if (n == sizeof(news)) {
            times = news;
        } else if (n == 0) { /* kvctl is dead */
            guard_stop_job(job, times.told_to_end ? 0 : guard_kill_at(times));
            _exit(0);
        }
    }
}

/* ---- kvctl's side ---- */

int watchdog_start(struct watchdog *guard, struct job job, struct watchdog_times times,
                   struct err *err)
{
    int ends[2];

    CHECK(job.group > 1 && times.kill_at_ms > 0 && times.kill_at_ms >= times.term_at_ms);
    *guard = (struct watchdog){.fd = -1, .job = job, .times = times};
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) {
        return err_set(err, ERR_IO, "cannot create a socket: %s", strerror(errno));
    }
    guard->pid = fork();
    if (guard->pid == 0) {
        guard_run(ends[0], &job, times);
    }
    close(ends[0]);
    if (guard->pid < 0) {
        guard->pid = 0;
        close(ends[1]);
        return err_set(err, ERR_IO, "fork: %s", strerror(errno));
    }
    guard->fd = ends[1];
    return 0;
}

/* A guard that somebody stopped must not block us, nor one that just died kill us. */
static void guard_write(struct watchdog *guard, struct watchdog_times times)
{
    ssize_t n = send(guard->fd, &times, sizeof(times), MSG_DONTWAIT | MSG_NOSIGNAL);

    (void)n; /* one that is gone is noticed by waitpid, a full socket has time */
}

/* The watchdog reports before it signals the job, so an extension that came too late
 * cannot hide that. If it has exited with an extension unread, the first recv fails. */
static bool has_reported(const struct watchdog *guard)
{
    char byte;

    for (int i = 0; i < 2 && guard->pid != 0; i++) {
        if (recv(guard->fd, &byte, 1, MSG_DONTWAIT | MSG_PEEK) == 1) {
            return true;
        }
    }
    return false;
}

int watchdog_tell(struct watchdog *guard, struct watchdog_times times, struct err *err)
{
    int status;

    if (guard->pid != 0 && waitpid(guard->pid, &status, WNOHANG) == guard->pid) {
        close(guard->fd);
        if (WIFSIGNALED(status)) {
            return watchdog_start(guard, guard->job, times, err);
        }
        guard->pid = 0;
        guard->fd = -1;
        guard->fired = true;
    }
    if (guard->pid == 0) {
        return 0;
    }
    guard->times = times;
    guard_write(guard, times);
    return 0;
}

void watchdog_stop_now(struct watchdog *guard)
{
    watchdog_tell(guard,
                  (struct watchdog_times){.term_at_ms = watchdog_now_ms(),
                                          .kill_at_ms = guard_kill_at(guard->times)},
                  NULL);
}

bool watchdog_fired(const struct watchdog *guard)
{
    return guard->fired || has_reported(guard) ||
           watchdog_now_ms() >= guard->times.term_at_ms;
}

void watchdog_end(struct watchdog *guard, bool remains)
{
    if (remains) {
        await_end_of_job(&guard->job, guard->times.kill_at_ms);
    }
    if (guard->pid == 0) {
        return;
    }
    kill(guard->pid, SIGKILL);
    while (waitpid(guard->pid, NULL, 0) < 0 && errno == EINTR) {
    }
    close(guard->fd);
    guard->pid = 0;
    guard->fd = -1;
}
