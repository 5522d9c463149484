/* Finds the processes of a job by reading /proc. A process may exit at any point of a
 * scan; whatever cannot be read is treated as not part of the job, except that the kernel
 * has the last word on whether the process group is empty. */
#include "cli/run/job.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdalign.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"

#define VARIABLE           "KVD_JOBS"
#define READ_BYTES         4096
#define STAT_FIELD_STATE   3 /* as proc(5) numbers them */
#define STAT_FIELD_THREADS 20
#define STAT_FIELD_START   22

enum membership {
    MEMBERSHIP_NONE,
    MEMBERSHIP_DIRECT,
    MEMBERSHIP_NESTED, /* in a job that this job has started */
};

struct census {
    size_t running;
    size_t group_zombies;
};

/* ---- one process ---- */

static int open_process_file(pid_t pid, const char *name)
{
    char path[64];

    snprintf(path, sizeof(path), "/proc/%d/%s", (int)pid, name);
    return open(path, O_RDONLY | O_CLOEXEC);
}

/* The number-th field of a stat line, from the state on; "" when there is none. */
static const char *stat_field(const char *line, int number)
{
    const char *field = strrchr(line, ')');

    for (int i = STAT_FIELD_STATE; field != NULL && i <= number; i++) {
        field = strchr(field + 1, ' ');
    }
    return field != NULL ? field + 1 : "";
}

static bool read_stat(pid_t pid, char line[READ_BYTES])
{
    int fd = open_process_file(pid, "stat");
    ssize_t len = fd >= 0 ? read(fd, line, READ_BYTES - 1) : -1;

    if (fd >= 0) {
        close(fd);
    }
    line[len > 0 ? len : 0] = '\0';
    return len > 0;
}

/* A process whose main thread has exited shows state Z while its other threads run. */
static bool has_exited(pid_t pid)
{
    char line[READ_BYTES];

    if (!read_stat(pid, line)) {
        return getpgid(pid) < 0;
    }
    return stat_field(line, STAT_FIELD_STATE)[0] == 'Z' &&
           strtol(stat_field(line, STAT_FIELD_THREADS), NULL, 10) <= 1;
}

/* In clock ticks since boot; 0: unknown. */
static uint64_t start_time_of(pid_t pid)
{
    char line[READ_BYTES];

    return read_stat(pid, line) ? strtoull(stat_field(line, STAT_FIELD_START), NULL, 10)
                                : 0;
}

/* A job can outlast its process group, whose number the kernel may then reuse. */
static bool owns_group(const struct job *job)
{
    uint64_t started = job->started != 0 ? start_time_of(job->group) : 0;

    return started == 0 || started == job->started;
}

/* Each ID in the variable is enclosed in brackets, so none is a part of another. */
static enum membership membership_in(const char *variable, const char *id)
{
    const char *found;

    if (strncmp(variable, VARIABLE "=", sizeof(VARIABLE)) != 0) {
        return MEMBERSHIP_NONE;
    }
    found = strstr(variable, id);
    if (found == NULL) {
        return MEMBERSHIP_NONE;
    }
    return found[strlen(id)] == '\0' ? MEMBERSHIP_DIRECT : MEMBERSHIP_NESTED;
}

static enum membership read_membership(pid_t pid, const char *id)
{
    enum membership found = MEMBERSHIP_NONE;
    char bytes[READ_BYTES];
    char variable[READ_BYTES];
    size_t used = 0;
    ssize_t len;
    int fd = id[0] != '\0' ? open_process_file(pid, "environ") : -1;

    if (fd < 0) {
        return MEMBERSHIP_NONE;
    }
    while (found == MEMBERSHIP_NONE && (len = read(fd, bytes, sizeof(bytes))) > 0) {
        for (ssize_t i = 0; i < len && found == MEMBERSHIP_NONE; i++) {
            if (bytes[i] == '\0') {
                variable[used] = '\0';
                found = membership_in(variable, id);
                used = 0;
            } else if (used < sizeof(variable) - 1) {
                variable[used++] = bytes[i];
            }
        }
    }
    close(fd);
    return found;
}

/* Counts the process if it belongs to the job, and signals it unless a signal to the
 * process group reaches it. */
static void visit(const struct job *job, pid_t pid, int number, struct census *census)
{
    bool in_group = getpgid(pid) == job->group && owns_group(job);
    enum membership membership =
        in_group ? MEMBERSHIP_DIRECT : read_membership(pid, job->id);

    if (membership == MEMBERSHIP_NONE) {
        return;
    }
    if (has_exited(pid)) {
        census->group_zombies += in_group;
        return;
    }
    census->running++;
    if (number != 0 && !in_group &&
        (membership == MEMBERSHIP_DIRECT || number == SIGKILL)) {
        kill(pid, number);
    }
}

/* ---- all processes ---- */

/* -1 also when /proc belongs to another PID namespace: its numbers are not ours. */
static int open_proc(void)
{
    char self[16] = {0};

    if (readlink("/proc/self", self, sizeof(self) - 1) <= 0 ||
        strtol(self, NULL, 10) != getpid()) {
        return -1;
    }
    return open("/proc", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

/* number: the signal to send, or 0. */
static struct census scan(const struct job *job, int number)
{
    alignas(struct dirent64) char entries[READ_BYTES];
    struct census census = {0};
    pid_t session = getsid(0);
    ssize_t len;
    int fd = open_proc();

    if (fd < 0) {
        return census;
    }
    while ((len = getdents64(fd, entries, sizeof(entries))) > 0) {
        for (ssize_t at = 0; at < len;) {
            const struct dirent64 *entry = (const struct dirent64 *)(entries + at);
            pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);

            if (pid > 0 && getsid(pid) == session) {
                visit(job, pid, number, &census);
            }
            at += entry->d_reclen;
        }
    }
    close(fd);
    return census;
}

/* /proc may hide processes. A group that exists counts as running unless zombies explain
 * it: in a container there may be no init process that reaps them. */
static bool appears_running(const struct job *job)
{
    struct census census = scan(job, 0);

    return census.running > 0 || (census.group_zombies == 0 && owns_group(job) &&
                                  (kill(-job->group, 0) == 0 || errno == EPERM));
}

/* ---- public ---- */

char *job_init(struct job *job)
{
    const char *enclosing = getenv(VARIABLE);
    struct timespec now;

    clock_gettime(CLOCK_BOOTTIME, &now);
    *job = (struct job){0};
    snprintf(job->id, sizeof(job->id), "[%x.%llx.%x]", (unsigned)getpid(),
             (long long)now.tv_sec, (unsigned)now.tv_nsec);
    return mem_printf(VARIABLE "=%s%s", enclosing != NULL ? enclosing : "", job->id);
}

void job_set_group(struct job *job, pid_t group)
{
    int fd = open_proc();

    job->group = group;
    if (fd >= 0) {
        job->started = start_time_of(group);
        close(fd);
    }
}

/* A scan can miss a process that forks and exits, or whose environment is unreadable for
 * a moment during exec. "No" therefore takes two scans with a pause between them. */
bool job_is_running(const struct job *job)
{
    const struct timespec pause = {.tv_nsec = 1000000};

    if (job->group <= 0) {
        return false;
    }
    if (appears_running(job)) {
        return true;
    }
    nanosleep(&pause, NULL);
    return appears_running(job);
}

void job_signal(const struct job *job, int number)
{
    if (job->group > 0 && owns_group(job)) {
        kill(-job->group, number);
    }
    if (job->group > 0 && job->id[0] != '\0') {
        scan(job, number);
    }
}

void job_kill(const struct job *job)
{
    const struct timespec pause = {.tv_nsec = JOB_POLL_MS * 1000000L};

    job_signal(job, SIGKILL);
    while (job_is_running(job)) {
        job_signal(job, SIGKILL);
        nanosleep(&pause, NULL);
    }
}
