#include "cli/run/stderr_capture.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/print/quote.h"

int stderr_capture_open(struct stderr_capture *capture, int *write_fd, struct err *err)
{
    int fds[2];

    *capture = (struct stderr_capture){.fd = -1};
    if (pipe2(fds, O_CLOEXEC) != 0) {
        return err_set(err, ERR_IO, "pipe: %s", strerror(errno));
    }
    fcntl(fds[0], F_SETFL, O_NONBLOCK);
    capture->fd = fds[0];
    *write_fd = fds[1];
    return 0;
}

static void keep_line(struct stderr_capture *capture, const char *bytes, size_t len)
{
    for (size_t i = 0; i < len && !capture->complete; i++) {
        if (bytes[i] == '\n') {
            capture->complete = capture->len > 0; /* skip empty lines */
        } else if (capture->len < sizeof(capture->line)) {
            capture->line[capture->len++] = bytes[i];
        }
    }
}

void stderr_capture_read(struct stderr_capture *capture)
{
    char bytes[4096];
    ssize_t n;

    while (capture->fd >= 0 && (n = read(capture->fd, bytes, sizeof(bytes))) != 0) {
        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n < 0) {
            return; /* the pipe is empty; poll reports more data */
        }
        if (!capture->discard) {
            keep_line(capture, bytes, (size_t)n);
            quote_write_lines(stderr, slice_of(bytes, (size_t)n));
        }
    }
    stderr_capture_close(capture);
}

void stderr_capture_close(struct stderr_capture *capture)
{
    if (capture->fd >= 0) {
        close(capture->fd);
    }
    capture->fd = -1;
}

int stderr_capture_explain(const struct stderr_capture *capture, const char *who,
                           int exit_code, struct err *err)
{
    char *line;

    if (capture->len == 0) {
        return err_set(err, ERR_REFUSED, "%s ended with %d", who, exit_code);
    }
    line = plain_text(slice_of(capture->line, capture->len), sizeof(capture->line));
    err_set(err, ERR_REFUSED, "%s", line);
    free(line);
    return ERR_REFUSED;
}
