/* A client sends one entry at a time over TCP to a leader, which passes it to two
 * followers. Each of the three syncs it to a zeroed file, and the leader answers when it
 * and one follower have done so. An error ends the program with a message. */
#include "tests/bench/replicate.h"

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/bench/load.h"

enum { FOLLOWERS = 2, ENTRY = 320, LOG_ENTRIES = 4096, SECONDS = 3 };

static char entry[ENTRY];

static void must(bool worked, const char *what)
{
    if (!worked) {
        perror(what);
        exit(EXIT_FAILURE);
    }
}

static void connect_pair(int ends[2])
{
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t len = sizeof(address);
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    int one = 1;

    must(bind(listener, (struct sockaddr *)&address, len) == 0, "bind");
    must(listen(listener, 1) == 0, "listen");
    must(getsockname(listener, (struct sockaddr *)&address, &len) == 0, "getsockname");
    ends[0] = socket(AF_INET, SOCK_STREAM, 0);
    must(connect(ends[0], (struct sockaddr *)&address, len) == 0, "connect");
    ends[1] = accept(listener, NULL, NULL);
    must(ends[1] >= 0, "accept");
    close(listener);
    setsockopt(ends[0], IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
    setsockopt(ends[1], IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
}

static void give(int fd, size_t len)
{
    must(send(fd, entry, len, MSG_NOSIGNAL) == (ssize_t)len, "send");
}

static void take(int fd, size_t len)
{
    must(recv(fd, entry, len, MSG_WAITALL) == (ssize_t)len, "recv");
}

static void store(int log, uint64_t index)
{
    must(pwrite(log, entry, ENTRY, (off_t)(index % LOG_ENTRIES * ENTRY)) == ENTRY,
         "pwrite");
    must(fdatasync(log) == 0, "fdatasync");
}

static int open_log(void)
{
    static char zeros[(size_t)LOG_ENTRIES * ENTRY];
    char name[] = "replicate-XXXXXX";
    int log = mkstemp(name);

    must(log >= 0 && unlink(name) == 0, "mkstemp");
    must(write(log, zeros, sizeof(zeros)) == (ssize_t)sizeof(zeros), "write");
    must(fsync(log) == 0, "fsync");
    return log;
}

static void follow(const int *leader)
{
    int log = open_log();

    for (uint64_t index = 1;; index++) {
        take(*leader, ENTRY);
        store(log, index);
        give(*leader, 1);
    }
}

/* sockets: those of the followers, then the client's. */
static void lead(const int *sockets)
{
    struct pollfd followers[FOLLOWERS];
    uint64_t stored[FOLLOWERS] = {0};
    int log = open_log();

    for (uint64_t index = 1;; index++) {
        take(sockets[FOLLOWERS], ENTRY);
        for (int i = 0; i < FOLLOWERS; i++) {
            followers[i] = (struct pollfd){.fd = sockets[i], .events = POLLIN};
            give(sockets[i], ENTRY);
        }
        store(log, index);
        while (stored[0] < index && stored[1] < index) {
            must(poll(followers, FOLLOWERS, -1) > 0, "poll");
            for (int i = 0; i < FOLLOWERS; i++) {
                if (followers[i].revents != 0) {
                    take(sockets[i], 1);
                    stored[i]++;
                }
            }
        }
        give(sockets[FOLLOWERS], 1);
    }
}

static pid_t start(void (*serve)(const int *sockets), const int *sockets)
{
    pid_t parent = getpid();
    pid_t child = fork();

    must(child >= 0, "fork");
    if (child == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        if (getppid() == parent) {
            serve(sockets);
        }
        _exit(0);
    }
    return child;
}

int replicate_run(void)
{
    pid_t servers[FOLLOWERS + 1];
    int leader_ends[FOLLOWERS + 1];
    int ends[2];
    uint64_t began_ns;
    uint64_t took_ns;
    uint64_t n = 0;

    for (int i = 0; i <= FOLLOWERS; i++) {
        connect_pair(ends);
        leader_ends[i] = ends[0];
        servers[i] = i < FOLLOWERS ? start(follow, &ends[1]) : start(lead, leader_ends);
    }
    give(ends[1], ENTRY); /* waits until the logs exist */
    take(ends[1], 1);
    began_ns = load_clock();
    do {
        give(ends[1], ENTRY);
        take(ends[1], 1);
        n++;
        took_ns = load_clock() - began_ns;
    } while (took_ns < SECONDS * UINT64_C(1000000000));
    printf("%.0f\n", (double)n * 1e9 / (double)took_ns);
    for (int i = 0; i <= FOLLOWERS; i++) {
        kill(servers[i], SIGKILL);
        waitpid(servers[i], NULL, 0);
    }
    return EXIT_SUCCESS;
}
