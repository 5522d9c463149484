#include "cli/run/stderr_capture.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/print/quote.h"

int complaint_open(struct complaint *complaint, int *theirs, struct err *err)
{
    int fds[2];

    *complaint = (struct complaint){.fd = -1};
    if (pipe2(fds, O_CLOEXEC) != 0) {
        return err_set(err, ERR_IO, "pipe: %s", strerror(errno));
    }
    fcntl(fds[0], F_SETFL, O_NONBLOCK);
    complaint->fd = fds[0];
    *theirs = fds[1];
    return 0;
}

static void keep_line(struct complaint *complaint, const char *bytes, size_t len)
{
    for (size_t i = 0; i < len && !complaint->whole; i++) {
        if (bytes[i] == '\n') {
            complaint->whole = complaint->len > 0; /* an empty one says nothing */
        } else if (complaint->len < sizeof(complaint->line)) {
            complaint->line[complaint->len++] = bytes[i];
        }
    }
}

void complaint_read(struct complaint *complaint)
{
    char bytes[4096];
    ssize_t n;

    while (complaint->fd >= 0 && (n = read(complaint->fd, bytes, sizeof(bytes))) != 0) {
        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n < 0) {
            return; /* the pipe is empty, and poll tells when it is not */
        }
        if (!complaint->discard) {
            keep_line(complaint, bytes, (size_t)n);
            quote_write_lines(stderr, slice_of(bytes, (size_t)n));
        }
    }
    complaint_close(complaint);
}

void complaint_close(struct complaint *complaint)
{
    if (complaint->fd >= 0) {
        close(complaint->fd);
    }
    complaint->fd = -1;
}

int complaint_explain(const struct complaint *complaint, const char *who, int exit_code,
                      struct err *err)
{
    char *line;

    if (complaint->len == 0) {
        return err_set(err, ERR_REFUSED, "%s ended with %d", who, exit_code);
    }
    line = plain_text(slice_of(complaint->line, complaint->len), sizeof(complaint->line));
    err_set(err, ERR_REFUSED, "%s", line);
    free(line);
    return ERR_REFUSED;
}
