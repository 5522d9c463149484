/* Each write first checks that a file's path still names the open file. Log rotation thus
 * needs no signal, and works for the backup process too. */
#include "base/log_targets.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/mem.h"

struct target {
    int fd;     /* -1: a file that is not open */
    char *path; /* NULL: a standard stream */
};

struct targets {
    struct target items[LIMIT_LOG_OUTPUTS];
    size_t n;
};

static struct targets active = {.items = {{.fd = STDERR_FILENO}}, .n = 1};

static void targets_close(struct targets *targets)
{
    for (size_t i = 0; i < targets->n; i++) {
        if (targets->items[i].path != NULL && targets->items[i].fd >= 0) {
            close(targets->items[i].fd);
        }
        free(targets->items[i].path);
    }
    targets->n = 0;
}

/* ---- the list ---- */

/* The /dev names are not opened, because that fails if the stream is a socket. */
static int stream_of(const char *word, int stdout_fd)
{
    static const char *const stderr_names[] = {"stderr", "default", "systemd/journal",
                                               "/dev/stderr"};

    for (size_t i = 0; i < ARRAY_LEN(stderr_names); i++) {
        if (strcmp(word, stderr_names[i]) == 0) {
            return STDERR_FILENO;
        }
    }
    return strcmp(word, "stdout") == 0 || strcmp(word, "/dev/stdout") == 0 ? stdout_fd
                                                                           : -1;
}

static bool is_listed(const struct targets *targets, int fd, const char *path)
{
    for (size_t i = 0; i < targets->n; i++) {
        const struct target *target = &targets->items[i];

        if (target->fd == fd && (fd >= 0 || strcmp(target->path, path) == 0)) {
            return true;
        }
    }
    return false;
}

static int add(struct targets *targets, const char *word, int stdout_fd, struct err *err)
{
    const char *path = strncmp(word, "file:///", 8) == 0 ? word + 7 : word;
    int fd = stream_of(path, stdout_fd);

    if (fd < 0 && (strpbrk(path, "/.") == NULL || strstr(path, "://") != NULL)) {
        return err_set(err, ERR_INVALID,
                       "--log-outputs: \"%s\" must be stderr, stdout or a file path; for "
                       "a file in the working directory, use ./NAME",
                       word);
    }
    if (is_listed(targets, fd, path)) {
        return 0;
    }
    if (targets->n == LIMIT_LOG_OUTPUTS) {
        return err_set(err, ERR_TOO_BIG, "--log-outputs: more than %d destinations",
                       LIMIT_LOG_OUTPUTS);
    }
    targets->items[targets->n++] =
        (struct target){.fd = fd, .path = fd < 0 ? mem_strdup(path) : NULL};
    return 0;
}

/* The caller closes out in any case. */
static int parse(struct targets *out, const char *list, int stdout_fd, struct err *err)
{
    char *copy = mem_strdup(list != NULL ? list : "");
    char *rest = copy;
    int rc = 0;

    *out = (struct targets){0};
    while (rc == 0 && rest != NULL) {
        const char *word = strsep(&rest, ",");

        word += strspn(word, " ");
        rc = word[0] != '\0' ? add(out, word, stdout_fd, err) : 0;
    }
    free(copy);
    return rc == 0 && out->n == 0 ? add(out, "stderr", stdout_fd, err) : rc;
}

int log_targets_check(const char *list, struct err *err)
{
    struct targets targets;
    int rc = parse(&targets, list, STDOUT_FILENO, err);

    targets_close(&targets);
    return rc;
}

/* ---- files ---- */

/* O_NONBLOCK: a FIFO without a reader is an error, not a hang. */
static int open_file(const char *path)
{
    return open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NONBLOCK | O_NOCTTY,
                0600);
}

static int cannot_open(const char *path, int error, struct err *err)
{
    return err_set(err, ERR_IO, "--log-outputs: cannot open %s: %s", path,
                   strerror(error));
}

int log_targets_probe(const char *path)
{
    char *copy = mem_strdup(path);
    struct stat found;
    int error;

    if (stat(path, &found) == 0) {
        error = S_ISDIR(found.st_mode) ? EISDIR : access(path, W_OK) == 0 ? 0 : errno;
    } else {
        error = errno == ENOENT && access(dirname(copy), W_OK | X_OK) == 0 ? 0 : errno;
    }
    free(copy);
    return error;
}

int log_targets_check_files(const char *list, struct err *err)
{
    struct targets targets;
    int rc = parse(&targets, list, STDOUT_FILENO, err);

    for (size_t i = 0; rc == 0 && i < targets.n; i++) {
        const char *path = targets.items[i].path;
        int error = path != NULL ? log_targets_probe(path) : 0;

        rc = error == 0 ? 0 : cannot_open(path, error, err);
    }
    targets_close(&targets);
    return rc;
}

static int activate(const char *list, int stdout_fd, struct err *err)
{
    struct targets targets;
    int rc = parse(&targets, list, stdout_fd, err);

    for (size_t i = 0; rc == 0 && i < targets.n; i++) {
        struct target *target = &targets.items[i];

        if (target->path != NULL) {
            target->fd = open_file(target->path);
            rc = target->fd < 0 ? cannot_open(target->path, errno, err) : 0;
        }
    }
    if (rc != 0) {
        targets_close(&targets);
        return rc;
    }
    targets_close(&active);
    active = targets;
    return 0;
}

int log_targets_open(const char *list, struct err *err)
{
    return activate(list, STDOUT_FILENO, err);
}

int log_targets_open_in_child(const char *list, struct err *err)
{
    return activate(list, STDERR_FILENO, err);
}

int log_targets_stream(void)
{
    for (size_t i = 0; i < active.n; i++) {
        if (active.items[i].path == NULL) {
            return active.items[i].fd;
        }
    }
    return STDERR_FILENO;
}

/* ---- writing ---- */

/* The descriptor keeps its number, so concurrent writers need no lock. If the path cannot
 * be opened, lines continue to go to the old file. */
static void follow_rotation(const struct target *target)
{
    struct stat named;
    struct stat opened;
    int fd;

    if (stat(target->path, &named) == 0 && fstat(target->fd, &opened) == 0 &&
        named.st_dev == opened.st_dev && named.st_ino == opened.st_ino) {
        return;
    }
    fd = open_file(target->path);
    if (fd >= 0) {
        dup3(fd, target->fd, O_CLOEXEC);
        close(fd);
    }
}

static bool write_all(int fd, struct slice bytes)
{
    size_t at = 0;

    while (at < bytes.len) {
        ssize_t n = write(fd, bytes.ptr + at, bytes.len - at);

        if (n < 0 && errno == EAGAIN) {
            poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, -1);
        } else if (n < 0 && errno != EINTR) {
            return false;
        }
        at += n < 0 ? 0 : (size_t)n;
    }
    return true;
}

bool log_targets_write(struct slice bytes)
{
    bool whole = true;

    for (size_t i = 0; i < active.n; i++) {
        const struct target *target = &active.items[i];

        if (target->path != NULL) {
            follow_rotation(target);
        }
        if (!write_all(target->fd, bytes) && target->path != NULL) {
            whole = false;
        }
    }
    return whole;
}
