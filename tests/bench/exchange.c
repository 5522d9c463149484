/* Three processes answer each request with as many bytes as a single-key read returns.
 * This process keeps 64 connections to them, each with one request in flight. A socket
 * error ends the program with a message. */
#include "tests/bench/exchange.h"

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/bench/load.h"

enum { SERVERS = 3, CONNECTIONS = 64, REQUEST = 130, ANSWER = 380, SECONDS = 3 };

static char bytes[4096];

static void must(bool worked, const char *what)
{
    if (!worked) {
        perror(what);
        exit(EXIT_FAILURE);
    }
}

static void watch(int epoll, int fd)
{
    struct epoll_event event = {.events = EPOLLIN, .data = {.fd = fd}};
    int one = 1;

    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
    must(epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &event) == 0, "epoll_ctl");
}

/* Reads each ready socket and sends len bytes on it. Returns how many were ready. */
static unsigned answer_all(int epoll, int listener, size_t len)
{
    struct epoll_event events[CONNECTIONS];
    int n = epoll_wait(epoll, events, CONNECTIONS, -1);

    for (int i = 0; i < n; i++) {
        int fd = events[i].data.fd;

        if (fd == listener) {
            watch(epoll, accept(fd, NULL, NULL));
        } else {
            must(recv(fd, bytes, sizeof(bytes), 0) > 0, "recv");
            must(send(fd, bytes, len, MSG_NOSIGNAL) == (ssize_t)len, "send");
        }
    }
    return n > 0 ? (unsigned)n : 0;
}

static pid_t start_server(struct sockaddr_in *address)
{
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    socklen_t len = sizeof(*address);
    pid_t parent = getpid();
    pid_t child;
    int epoll;

    *address =
        (struct sockaddr_in){.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    must(bind(listener, (struct sockaddr *)address, len) == 0, "bind");
    must(listen(listener, CONNECTIONS) == 0, "listen");
    must(getsockname(listener, (struct sockaddr *)address, &len) == 0, "getsockname");
    child = fork();
    if (child != 0) {
        close(listener);
        return child;
    }
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != parent) {
        _exit(0); /* the parent has already exited */
    }
    epoll = epoll_create1(0);
    watch(epoll, listener);
    for (;;) {
        answer_all(epoll, listener, ANSWER);
    }
}

int exchange_run(void)
{
    struct sockaddr_in addresses[SERVERS];
    pid_t servers[SERVERS];
    int epoll = epoll_create1(0);
    uint64_t began_ns;
    uint64_t took_ns;
    uint64_t n = 0;

    for (int i = 0; i < SERVERS; i++) {
        servers[i] = start_server(&addresses[i]);
    }
    for (int i = 0; i < CONNECTIONS; i++) {
        int fd = socket(AF_INET, SOCK_STREAM, 0);

        must(connect(fd, (struct sockaddr *)&addresses[i % SERVERS],
                     sizeof(addresses[0])) == 0,
             "connect");
        watch(epoll, fd);
        must(send(fd, bytes, REQUEST, MSG_NOSIGNAL) == REQUEST, "send");
    }
    began_ns = load_clock();
    do {
        n += answer_all(epoll, -1, REQUEST);
        took_ns = load_clock() - began_ns;
    } while (took_ns < SECONDS * UINT64_C(1000000000));
    printf("%.0f\n", (double)n * 1e9 / (double)took_ns);
    for (int i = 0; i < SERVERS; i++) {
        kill(servers[i], SIGKILL);
        waitpid(servers[i], NULL, 0);
    }
    return EXIT_SUCCESS;
}
