/* Linked into the static programs instead of libsystemd, which Debian 12 has only as a
 * shared library. Implements as much of sd_notify(3) as node/os/notify.c uses. */
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

int sd_notify(int unset_environment, const char *state)
{
    const char *path = getenv("NOTIFY_SOCKET");
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    size_t len = path != NULL ? strlen(path) : 0;
    ssize_t sent;
    int fd;

    if (len == 0 || len >= sizeof(to.sun_path)) {
        return 0;
    }
    fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return 0;
    }
    memcpy(to.sun_path, path, len + 1);
    if (path[0] == '@') { /* an abstract socket */
        to.sun_path[0] = '\0';
    }
    sent = sendto(fd, state, strlen(state), MSG_NOSIGNAL, (struct sockaddr *)&to,
                  offsetof(struct sockaddr_un, sun_path) + len);
    close(fd);
    return sent > 0;
}

int sd_notifyf(int unset_environment, const char *format, ...)
{
    char state[1024];
    va_list values;

    va_start(values, format);
    vsnprintf(state, sizeof(state), format, values);
    va_end(values);
    return sd_notify(unset_environment, state);
}

int sd_watchdog_enabled(int unset_environment, uint64_t *usec)
{
    const char *limit = getenv("WATCHDOG_USEC");
    const char *pid = getenv("WATCHDOG_PID");

    if (limit == NULL || (pid != NULL && strtol(pid, NULL, 10) != getpid())) {
        return 0;
    }
    *usec = strtoull(limit, NULL, 10);
    return *usec > 0;
}
