/* Binding creates the socket file and closing removes it. A killed process leaves a stale
 * file, which the next start replaces. Binding fails if the path is any other kind of
 * file, or a socket that is in use. */
#include "node/os/unix_socket.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <poll.h>
#include <stdbool.h>
#include <string.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"

#define LOCK_TRIES    100
#define LOCK_PAUSE_MS 10

/* A datagram socket is refused only if nothing is bound to the file. A stream socket
 * would also be refused by a server that has not called listen yet. */
static bool is_stale(const struct sockaddr_un *address)
{
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    bool stale;

    if (fd < 0) {
        return false;
    }
    stale = connect(fd, (const struct sockaddr *)address, sizeof(*address)) != 0 &&
            errno == ECONNREFUSED;
    close(fd);
    return stale;
}

/* Of two processes that find the same stale file, one must not remove the other's new
 * socket. Any user can lock a directory, so the wait is bounded and the lock optional. */
static int lock_directory(struct sockaddr_un address)
{
    int fd = open(dirname(address.sun_path), O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    for (int i = 0; fd >= 0 && i < LOCK_TRIES; i++) {
        if (flock(fd, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK) {
            break;
        }
        poll(NULL, 0, LOCK_PAUSE_MS);
    }
    return fd;
}

static int remove_stale(const struct sockaddr_un *address, struct err *err)
{
    int lock = lock_directory(*address);
    struct stat file;
    bool exists = lstat(address->sun_path, &file) == 0;
    int rc = 0;

    if (exists && !S_ISSOCK(file.st_mode)) {
        rc = err_set(
            err, ERR_IO,
            "the file exists and is not a socket; move it or choose another path");
    } else if (exists && !is_stale(address)) {
        rc = err_set(err, ERR_IO,
                     "the socket is in use or belongs to another user; stop its process "
                     "or choose another path");
    } else if (exists && unlink(address->sun_path) != 0) {
        rc = err_set(err, ERR_IO, "remove the stale socket: %s", strerror(errno));
    }
    if (lock >= 0) {
        close(lock);
    }
    return rc;
}

int unix_socket_open(struct unix_socket *out, const char *path, int backlog,
                     struct err *err)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    struct stat file;
    int fd;
    int rc;

    CHECK(strlen(path) < sizeof(address.sun_path));
    memcpy(address.sun_path, path, strlen(path) + 1);
    rc = remove_stale(&address, err);
    if (rc != 0) {
        return rc;
    }
    fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return err_set(err, ERR_IO, "%s", strerror(errno));
    }
    if (bind(fd, (struct sockaddr *)&address, sizeof(address)) != 0 ||
        listen(fd, backlog) != 0 || lstat(path, &file) != 0) {
        int error = errno;

        close(fd);
        return err_set(err, ERR_IO, "%s%s", strerror(error),
                       error == ENOENT ? "; create the socket's directory" : "");
    }
    *out = (struct unix_socket){address, file.st_dev, file.st_ino};
    return fd;
}

void unix_socket_close(struct unix_socket *file)
{
    struct stat now;

    if (file->address.sun_family == AF_UNIX && lstat(file->address.sun_path, &now) == 0 &&
        now.st_dev == file->device && now.st_ino == file->inode) {
        unlink(file->address.sun_path);
    }
    *file = (struct unix_socket){0};
}
