#include "cli/doctor/port_probe.h"

#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "base/connector.h"
#include "cli/lib/socket.h"
#include "cli/print/print_lock.h"

#define ANSWER_MAX 2048

/* -1: nobody lets us in. */
static int dial(const struct endpoint *ep, int64_t due_ms)
{
    struct connector *connector = connector_open(ep->host, ep->port, due_ms, INT64_MAX);
    int fd = -1;

    while (connector_step(connector, clock_ms(), &fd, NULL) == CONNECTOR_AGAIN) {
        struct pollfd p = {.fd = connector_fd(connector), .events = POLLIN};
        int64_t wait_ms = connector_due_ms(connector) - clock_ms();

        poll(&p, 1, wait_ms > 0 ? (int)wait_ms : 0);
    }
    connector_close(connector);
    return fd;
}

/* Until it ends, or says nothing more in time. */
static size_t hear(int fd, int64_t due_ms, char answer[ANSWER_MAX])
{
    size_t len = 0;
    bool ended = false;

    while (!ended && len < ANSWER_MAX - 1 && clock_ms() < due_ms) {
        struct pollfd p = {.fd = fd, .events = POLLIN};
        ssize_t n;

        if (poll(&p, 1, (int)(due_ms - clock_ms())) <= 0) {
            break;
        }
        n = socket_read(fd, answer + len, ANSWER_MAX - 1 - len, &ended, NULL);
        if (n < 0) {
            break;
        }
        len += (size_t)n;
    }
    answer[len] = '\0';
    return len;
}

/* "nginx/1.22", or the first line. */
static void describe(const char *answer, char who[KNOCK_TEXT_MAX])
{
    const char *server = strcasestr(answer, "\nserver: ");
    const char *text = server != NULL ? server + strlen("\nserver: ") : answer;

    snprintf(who, KNOCK_TEXT_MAX, "%.*s", (int)strcspn(text, "\r\n"), text);
    make_printable(who);
}

static enum knock judge(const char *answer, size_t len, char who[KNOCK_TEXT_MAX])
{
    if (len >= 2 && (answer[0] == 0x15 || answer[0] == 0x16) && answer[1] == 0x03) {
        return KNOCK_TLS;
    }
    if (strstr(answer, "members of kvd talk") != NULL) {
        return KNOCK_PEER;
    }
    if (strstr(answer, "\"etcdserver\"") != NULL) {
        return KNOCK_PLAIN;
    }
    if (strstr(answer, "HTTPS") != NULL || strstr(answer, "https://") != NULL) {
        return KNOCK_TLS;
    }
    describe(answer, who);
    return len > 0 ? KNOCK_STRANGER : KNOCK_SILENCE;
}

enum knock knock(const struct endpoint *ep, char who[KNOCK_TEXT_MAX])
{
    int64_t due_ms = clock_after(KNOCK_MS);
    int fd = dial(ep, due_ms);
    char request[sizeof(ep->authority) + 64];
    char answer[ANSWER_MAX];
    size_t len = 0;

    who[0] = '\0';
    if (fd < 0) {
        return KNOCK_SILENCE;
    }
    snprintf(request, sizeof(request),
             "GET /version HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n",
             ep->authority);
    if (socket_write(fd, request, strlen(request), NULL) > 0) {
        len = hear(fd, due_ms, answer);
    }
    socket_close(&fd);
    return len > 0 ? judge(answer, len, who) : KNOCK_SILENCE;
}
