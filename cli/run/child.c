/* Fork, wait, exec; process groups and the terminal. Happy path: the child puts itself
 * into its group, waits on one pipe for the word to go, and executes; the other pipe
 * closes by the exec, which tells us that it worked.
 *
 * Between fork and exec only calls that are safe there in a program with threads. */
#include "cli/run/child.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "cli/inherit.h"

extern char **environ;

/* ---- the terminal ---- */

/* Changing the terminal's foreground group from the background would stop us. */
static void set_foreground(int fd, pid_t group)
{
    sigset_t block, old;

    sigemptyset(&block);
    sigaddset(&block, SIGTTOU);
    pthread_sigmask(SIG_BLOCK, &block, &old);
    tcsetpgrp(fd, group);
    pthread_sigmask(SIG_SETMASK, &old, NULL);
}

static int open_terminal(void)
{
    return open("/dev/tty", O_RDWR | O_CLOEXEC | O_NOCTTY);
}

/* Moves the terminal from one group to another, unless it is a third one's. */
static bool move_terminal(pid_t from, pid_t to)
{
    int fd = open_terminal();
    bool moved = fd >= 0 && tcgetpgrp(fd) == from;

    if (moved) {
        set_foreground(fd, to);
    }
    if (fd >= 0) {
        close(fd);
    }
    return moved;
}

static void give_terminal(const struct child *child)
{
    if (child->group && child->pid > 0) {
        move_terminal(getpgrp(), child->pid);
    }
}

static void take_terminal(const struct child *child)
{
    if (child->group && child->pid > 0) {
        move_terminal(child->pid, getpgrp());
    }
}

static bool needs_terminal(const struct child *child)
{
    return child->stopped_by == SIGTTIN || child->stopped_by == SIGTTOU;
}

/* The program could not go on without the terminal: it gets it, and goes on. */
static bool wants_terminal(struct child *child)
{
    if (needs_terminal(child) && child->group && move_terminal(getpgrp(), child->pid)) {
        child_signal_group(child, SIGCONT);
        return true;
    }
    return false;
}

/* Nothing of ours is a pipe: then no neighbour in a pipeline shares our group and needs
 * the terminal, too. */
static bool terminal_is_ours_alone(void)
{
    return isatty(STDIN_FILENO) && isatty(STDOUT_FILENO) && isatty(STDERR_FILENO);
}

/* A terminal never sends SIGSTOP, but a program in its foreground may suspend itself. */
bool child_stop_is_shared(const struct child *child)
{
    int fd = open_terminal();
    bool by_terminal =
        fd >= 0 && (child->stopped_by != SIGSTOP || tcgetpgrp(fd) == child->pid);

    if (fd >= 0) {
        close(fd);
    }
    return by_terminal || child->stop_forwarded;
}

/* An enclosing kvctl must learn that the program needs the terminal. */
static int own_stop_signal(const struct child *child)
{
    return needs_terminal(child) && getenv("KVD_JOBS") != NULL ? child->stopped_by
                                                               : SIGSTOP;
}

void child_stop_with(struct child *child)
{
    if (child_stop_is_shared(child) && !wants_terminal(child)) {
        child->stop_forwarded = false;
        take_terminal(child);
        raise(own_stop_signal(child));
        give_terminal(child);
        child_signal_group(child, SIGCONT);
    }
}

/* ---- start ---- */

/* Does a variable hold the password of the cluster, or the name that goes with it? */
static bool is_login(const char *variable)
{
    static const char *const logins[] = {"KVCTL_USER=",
                                         "KVCTL_PASSWORD=",
                                         "KVCTL_PASSWORD_FILE=",
                                         "ETCDCTL_USER=",
                                         "ETCDCTL_PASSWORD=",
                                         "ETCDCTL_PASSWORD_FILE=",
                                         "KVCTL_FROM_PASSWORD=",
                                         "KVCTL_INHERITED_USER=",
                                         "KVCTL_INHERITED_PASSWORD_FILE=",
                                         "KVCTL_INHERITED_TOKEN_FILE="};

    for (size_t i = 0; i < ARRAY_LEN(logins); i++) {
        if (strncmp(variable, logins[i], strlen(logins[i])) == 0) {
            return true;
        }
    }
    return false;
}

/* Our environment with `extra` and `jobs` (may be NULL) in place of variables of the same
 * names, and with `added` (may be NULL). */
static char **merge_environment(const char *const *extra, char *jobs, char *added,
                                bool no_login)
{
    size_t n = 0, n_extra = 0, kept = 0;
    char **merged;

    while (environ[n] != NULL) {
        n++;
    }
    while (extra != NULL && extra[n_extra] != NULL) {
        n_extra++;
    }
    merged = mem_alloc((n + n_extra + 3) * sizeof(*merged));
    if (added != NULL) {
        merged[kept++] = added;
    }
    if (jobs != NULL) {
        merged[kept++] = jobs;
    }
    for (size_t i = 0; i < n; i++) {
        size_t name = strcspn(environ[i], "=") + 1;
        bool replaced = (no_login && is_login(environ[i])) ||
                        (jobs != NULL && strncmp(environ[i], jobs, name) == 0);

        for (size_t e = 0; e < n_extra && !replaced; e++) {
            replaced = strncmp(environ[i], extra[e], name) == 0;
        }
        if (!replaced) {
            merged[kept++] = environ[i];
        }
    }
    for (size_t e = 0; e < n_extra; e++) {
        merged[kept++] = (char *)extra[e];
    }
    merged[kept] = NULL;
    return merged;
}

/* Ignored signals stay ignored, except those that kvctl sends, and SIGPIPE: systemd
 * ignores it for every service, but a pipeline needs it to end. */
static void restore_signals(const struct child_spec *spec)
{
    signal(SIGTERM, SIG_DFL);
    if (spec->default_signal != 0) {
        signal(spec->default_signal, SIG_DFL);
    }
    if (!spec->keep_sigpipe) {
        signal(SIGPIPE, SIG_DFL);
    }
}

/* In the new process, which never returns from here. */
static _Noreturn void become(const struct child_spec *spec, char *const *environment,
                             pid_t parent, bool foreground, int go, int failed)
{
    char word;
    int why;

    restore_signals(spec);
    prctl(PR_SET_PDEATHSIG, SIGTERM);
    if (spec->group) {
        setpgid(0, 0);
    }
    if (getppid() != parent || read(go, &word, 1) != 1) {
        _exit(CHILD_CANNOT_RUN);
    }
    if (foreground && tcgetpgrp(STDIN_FILENO) == getpgid(parent)) {
        set_foreground(STDIN_FILENO, getpid());
    }
    if (spec->stdin_fd >= 0) {
        dup2(spec->stdin_fd, STDIN_FILENO);
    }
    if (spec->stdout_fd > 0) {
        dup2(spec->stdout_fd, STDOUT_FILENO);
    }
    if (spec->stderr_fd > 0) {
        dup2(spec->stderr_fd, STDERR_FILENO);
    }
    pthread_sigmask(SIG_SETMASK, spec->mask, NULL);
    execvpe(spec->argv[0], (char *const *)spec->argv, environment);
    why = errno;
    while (write(failed, &why, sizeof(why)) < 0 && errno == EINTR) {
    }
    _exit(CHILD_CANNOT_RUN);
}

int child_fork(struct child *child, const struct child_spec *spec, struct err *err)
{
    bool foreground = spec->group && terminal_is_ours_alone();
    pid_t parent = getpid();
    char **environment;
    char *jobs;
    char *added;
    int go[2], failed[2];

    CHECK(spec->group || !spec->job);
    *child = (struct child){.group = spec->group, .go = -1, .failed = -1};
    if (pipe2(go, O_CLOEXEC) != 0) {
        return err_set(err, ERR_IO, "pipe: %s", strerror(errno));
    }
    if (pipe2(failed, O_CLOEXEC) != 0) {
        close(go[0]);
        close(go[1]);
        return err_set(err, ERR_IO, "pipe: %s", strerror(errno));
    }
    jobs = spec->job ? job_init(&child->job) : NULL;
    added = inherit_identity_variable();
    environment = merge_environment(spec->env, jobs, added, spec->no_login);
    child->pid = fork();
    if (child->pid == 0) {
        close(go[1]); /* our death must be the end of what it reads */
        become(spec, environment, parent, foreground, go[0], failed[1]);
    }
    free(environment);
    free(jobs);
    free(added);
    close(go[0]);
    close(failed[1]);
    child->go = go[1];
    child->failed = failed[0];
    if (child->pid < 0) {
        child->pid = 0;
        close(child->go);
        close(child->failed);
        return err_set(err, ERR_IO, "fork: %s", strerror(errno));
    }
    if (spec->group) {
        setpgid(child->pid, child->pid); /* whoever of the two comes first */
        job_set_group(&child->job, child->pid);
    }
    return 0;
}

int child_go(struct child *child, struct err *err)
{
    ssize_t n;
    int why = 0;

    CHECK(child->pid > 0);
    n = write(child->go, "g", 1);
    close(child->go);
    do {
        n = read(child->failed, &why, sizeof(why));
    } while (n < 0 && errno == EINTR);
    close(child->failed);
    child->go = child->failed = -1;
    if (n != sizeof(why)) {
        return 0;
    }
    take_terminal(child);
    child_wait(child);
    child->exit_code = why == ENOENT ? CHILD_NOT_FOUND : CHILD_CANNOT_RUN;
    return why == ENOENT ? err_set(err, ERR_NOT_FOUND, "there is no such command")
                         : err_set(err, ERR_INVALID, "cannot be run: %s", strerror(why));
}

int child_start(struct child *child, const struct child_spec *spec, struct err *err)
{
    int rc = child_fork(child, spec, err);

    rc = rc == 0 ? child_go(child, err) : rc;
    return rc == 0 ? 0 : err_prefix(err, rc, "%s", spec->argv[0]);
}

/* ---- life ---- */

void child_abandon(struct child *child)
{
    child->draining = false;
    child->pid = 0;
}

static enum child_state check_job(struct child *child)
{
    child->draining = child->job.id[0] != '\0' && job_is_running(&child->job);
    if (child->draining) {
        return CHILD_DRAINING;
    }
    child->pid = 0;
    return CHILD_ENDED;
}

static enum child_state note_status(struct child *child, int status)
{
    if (WIFSTOPPED(status)) {
        child->stopped_by = WSTOPSIG(status);
        return CHILD_STOPPED;
    }
    child->exit_code = WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
    take_terminal(child);
    return check_job(child);
}

enum child_state child_check(struct child *child)
{
    int status;

    if (child->pid == 0) {
        return CHILD_ENDED;
    }
    if (child->draining) {
        return check_job(child);
    }
    if (waitpid(child->pid, &status, WNOHANG | WUNTRACED) != child->pid) {
        return CHILD_RUNS;
    }
    return note_status(child, status);
}

void child_wait(struct child *child)
{
    const struct timespec pause = {.tv_nsec = JOB_POLL_MS * 1000000L};
    int status;

    while (child->pid > 0) {
        if (child->draining) {
            nanosleep(&pause, NULL);
            check_job(child);
        } else if (waitpid(child->pid, &status, 0) == child->pid) {
            note_status(child, status);
        } else if (errno != EINTR) {
            child->pid = 0;
        }
    }
}

void child_signal(const struct child *child, int number)
{
    if (child->pid > 0 && !child->draining) {
        kill(child->pid, number);
    }
}

void child_signal_group(const struct child *child, int number)
{
    if (child->pid > 0 && child->group) {
        job_signal(&child->job, number);
    } else {
        child_signal(child, number);
    }
}

void child_pass_on(struct child *child, int number)
{
    if (number == SIGUSR1 || number == SIGUSR2) {
        child_signal(child, number);
        return;
    }
    if (child->draining && number == SIGTSTP) {
        return; /* the stop would not be reported to us, so nothing would continue it */
    }
    if (child->draining && (number == SIGINT || number == SIGQUIT)) {
        number = SIGTERM;
    }
    child_signal_group(child, number);
    child->stop_forwarded = number == SIGTSTP;
    if (number != SIGTSTP) {
        child_signal_group(child, SIGCONT);
    }
}
