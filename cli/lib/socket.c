/* Moving bytes and telling the time. */
#include "cli/lib/socket.h"

#include <errno.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

int64_t clock_ms(void)
{
    struct timespec now;

    clock_gettime(CLOCK_BOOTTIME, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

int64_t clock_after(int64_t wait_ms)
{
    return clock_ms() + (wait_ms < CLOCK_WAIT_MAX_MS ? wait_ms : CLOCK_WAIT_MAX_MS);
}

static ssize_t moved(ssize_t got, struct err *err)
{
    if (got >= 0) {
        return got;
    }
    if (errno == EAGAIN || errno == EINTR) {
        return 0;
    }
    return err_set(err, ERR_NETWORK, "connection lost: %s", strerror(errno));
}

ssize_t socket_read(int fd, void *bytes, size_t len, bool *ended, struct err *err)
{
    ssize_t got = read(fd, bytes, len);

    *ended = got == 0;
    return moved(got, err);
}

ssize_t socket_write(int fd, const void *bytes, size_t len, struct err *err)
{
    return moved(send(fd, bytes, len, MSG_NOSIGNAL), err);
}

void socket_hang_up(int *fd)
{
    if (*fd >= 0) {
        shutdown(*fd, SHUT_RDWR);
    }
    socket_close(fd);
}

uint64_t socket_acknowledged(int fd, bool *has_backlog)
{
    struct tcp_info tcp = {0};
    socklen_t len = sizeof(tcp);

    (void)getsockopt(fd, IPPROTO_TCP, TCP_INFO, &tcp, &len);
    *has_backlog = tcp.tcpi_unacked > 1 || tcp.tcpi_notsent_bytes > 0;
    return tcp.tcpi_bytes_acked;
}

void socket_close(int *fd)
{
    if (*fd >= 0) {
        close(*fd);
    }
    *fd = -1;
}
