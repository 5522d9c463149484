/* The report has two lines: the state's name with the list of addresses, and the proof in
 * hexadecimal. A recovered member that is still alone adds a third, which kvd 0.6.0
 * ignores. That one needs no proof, because it only causes a short wait. */
#include "cli/setup/container_status.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/rand.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/connector.h"
#include "base/hex.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "cli/lib/socket.h"
#include "cli/setup/auto_init.h"
#include "cli/setup/container_volume.h"
#include "cli/setup/further_backups.h"
#include "cli/setup/network.h"

#define REPORT_PATH "/supervisor?nonce="
#define PROOF_TEXT  (2 * JOIN_PROOF_SIZE + 1)
#define RECOVERED   "\nrecovered"
#define REPLY_MAX   4096

static const char *const names[N_VOLUME_STATES] = {
    [CONTAINER_EMPTY] = "empty",
    [CONTAINER_BACKUPS] = "backups",
    [CONTAINER_JOINING] = "joining",
    [CONTAINER_MEMBER] = "member",
    [CONTAINER_FORMER] = "former",
    [CONTAINER_SETUP] = "setup",
    [CONTAINER_INTERRUPTED] = "interrupted",
    [CONTAINER_UNUSABLE] = "unusable",
};

static void prove(const struct join_secret *secret, const char *nonce,
                  const char *address, const char *report, char text[PROOF_TEXT])
{
    uint8_t proof[JOIN_PROOF_SIZE];

    join_secret_prove_state(secret, nonce, address, report, proof);
    hex_encode(proof, sizeof(proof), text);
}

/* ---- the server ---- */

void status_server_init(struct status_server *server)
{
    server->listener = -1;
    server->next = 0;
    for (size_t i = 0; i < STATUS_CLIENTS; i++) {
        server->clients[i].fd = -1;
    }
}

int status_server_open(struct status_server *server, const struct container *c,
                       struct err *err)
{
    int fd = network_listen(c->status_host, c->own.status_port);

    if (fd < 0) {
        return err_set(err, ERR_NETWORK, "cannot listen on port %d of %s: %s",
                       (int)c->own.status_port, c->status_host, strerror(-fd));
    }
    (void)fcntl(fd, F_SETFL, O_NONBLOCK);
    server->listener = fd;
    return 0;
}

void status_server_close(struct status_server *server)
{
    socket_close(&server->listener);
    for (size_t i = 0; i < STATUS_CLIENTS; i++) {
        socket_close(&server->clients[i].fd);
    }
}

void status_server_watch(const struct status_server *server,
                         struct pollfd fds[STATUS_FDS])
{
    for (size_t i = 0; i < STATUS_CLIENTS; i++) {
        fds[i] = (struct pollfd){.fd = server->clients[i].fd, .events = POLLIN};
    }
    fds[STATUS_CLIENTS] = (struct pollfd){.fd = server->listener, .events = POLLIN};
}

static void respond(int fd, bool is_ok, const char *body)
{
    char *text =
        mem_printf("HTTP/1.1 %s\r\nContent-Type: text/plain; charset=utf-8\r\n"
                   "Content-Length: %zu\r\nConnection: close\r\n\r\n%s\n",
                   is_ok ? "200 OK" : "503 Service Unavailable", strlen(body) + 1, body);

    (void)send(fd, text, strlen(text), MSG_NOSIGNAL);
    free(text);
}

/* The lock comes first: a command that releases it has left its files, and one that takes
 * it later will ask the container that is asking now. */
static void report_state(int fd, const struct container *c, const char *nonce)
{
    struct container_volume volume = {.state = CONTAINER_SETUP};
    struct join_secret secret;
    char proof[PROOF_TEXT];
    char *report, *body;

    if (join_secret_read(c->secret_file, &secret, &(struct err){0}) != 0) {
        respond(fd, false, "this container has no usable join secret");
        return;
    }
    if (!c->has_beacon && !container_is_locked(c, LOCK_SETUP)) {
        container_volume_open(&volume, c);
        container_volume_close(&volume);
    }
    report = further_backups_answer(c, nonce);
    report = report != NULL ? report : auto_init_answer(c, nonce);
    report = report != NULL ? report : mem_printf("%s %s", names[volume.state], c->list);
    prove(&secret, nonce, c->own.text, report, proof);
    explicit_bzero(&secret, sizeof(secret));
    body = mem_printf("%s\n%s%s", report, proof, volume.is_alone ? RECOVERED : "");
    respond(fd, true, body);
    free(body);
    free(report);
}

static void hear(struct status_client *client, const struct container *c,
                 const char *reason)
{
    size_t space = sizeof(client->request) - 1 - client->len;
    ssize_t n = read(client->fd, client->request + client->len, space);
    char *path;

    if (n < 0 && errno == EAGAIN) {
        return;
    }
    client->len += n > 0 ? (size_t)n : 0;
    client->request[client->len] = '\0';
    if (n > 0 && (size_t)n < space && strstr(client->request, "\r\n\r\n") == NULL) {
        return;
    }
    path = strchr(client->request, ' ');
    if (path != NULL) {
        path++;
        path[strcspn(path, " \r\n")] = '\0';
        if (strncmp(path, REPORT_PATH, strlen(REPORT_PATH)) == 0) {
            report_state(client->fd, c, path + strlen(REPORT_PATH));
        } else {
            path[strcspn(path, "?")] = '\0';
            respond(client->fd, strcmp(path, "/livez") == 0,
                    strcmp(path, "/livez") == 0 ? "ok" : reason);
        }
    }
    socket_close(&client->fd);
}

void status_server_serve(struct status_server *server,
                         const struct pollfd fds[STATUS_FDS], const struct container *c,
                         const char *reason)
{
    int fd;

    for (size_t i = 0; i < STATUS_CLIENTS; i++) {
        if (fds[i].revents != 0) {
            hear(&server->clients[i], c, reason);
        }
    }
    if (fds[STATUS_CLIENTS].revents != 0 &&
        (fd = accept4(server->listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC)) >= 0) {
        struct status_client *client = &server->clients[server->next++ % STATUS_CLIENTS];

        socket_close(&client->fd);
        client->fd = fd;
        client->len = 0;
    }
}

/* ---- the client ---- */

static bool await_input(int fd, int64_t until_ms)
{
    return poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1,
                (int)i64_max(until_ms - clock_ms(), 0)) == 1;
}

/* Returns -1 after a failure. */
static int dial(const struct container_address *other, int64_t deadline_ms)
{
    char *port = mem_printf("%d", (int)other->status_port);
    struct connector *connector = connector_open(other->host, port, deadline_ms, 1000);
    int fd = -1;

    while (connector_step(connector, clock_ms(), &fd, &(struct err){0}) ==
           CONNECTOR_AGAIN) {
        await_input(connector_fd(connector),
                    i64_min(connector_due_ms(connector), deadline_ms));
    }
    connector_close(connector);
    free(port);
    return fd;
}

static void fetch(int fd, const char *nonce, int64_t deadline_ms, char reply[REPLY_MAX])
{
    char *request = mem_printf("GET " REPORT_PATH "%s HTTP/1.0\r\n\r\n", nonce);
    ssize_t n = send(fd, request, strlen(request), MSG_NOSIGNAL);
    size_t len = 0;

    while (n > 0 && len < REPLY_MAX - 1 && await_input(fd, deadline_ms)) {
        n = read(fd, reply + len, REPLY_MAX - 1 - len);
        len += n > 0 ? (size_t)n : 0;
    }
    reply[len] = '\0';
    free(request);
}

/* Returns the first line of the body, or NULL unless the second proves it. */
static char *find_proven(char *reply, const struct join_secret *secret, const char *nonce,
                         const char *address)
{
    char *rest = strstr(reply, "\r\n\r\n");
    char expected[PROOF_TEXT];
    char *report;

    if (rest == NULL) {
        return NULL;
    }
    rest += strlen("\r\n\r\n");
    report = strsep(&rest, "\n");
    prove(secret, nonce, address, report, expected);
    return rest != NULL && join_secret_matches(slice_of(rest, strcspn(rest, "\n")),
                                               slice_str(expected))
               ? report
               : NULL;
}

char *container_status_query(const struct container_address *other,
                             const struct join_secret *secret, const char *topic,
                             int64_t timeout_ms)
{
    int64_t deadline_ms = clock_after(timeout_ms);
    uint8_t random[JOIN_NONCE_SIZE];
    char text[2 * JOIN_NONCE_SIZE + 1];
    char reply[REPLY_MAX];
    int fd = RAND_bytes(random, sizeof(random)) == 1 ? dial(other, deadline_ms) : -1;
    char *nonce, *report;

    if (fd < 0) {
        return NULL;
    }
    hex_encode(random, sizeof(random), text);
    nonce = mem_printf("%s%s", topic, text);
    fetch(fd, nonce, deadline_ms, reply);
    close(fd);
    report = find_proven(reply, secret, nonce, other->text);
    free(nonce);
    return report != NULL ? mem_strdup(report) : NULL;
}

void container_status_ask(const struct container *c,
                          const struct container_address *other,
                          const struct join_secret *secret, int64_t timeout_ms,
                          struct sighting *out)
{
    int64_t deadline_ms = clock_after(timeout_ms);
    uint8_t random[JOIN_NONCE_SIZE];
    char nonce[2 * JOIN_NONCE_SIZE + 1];
    char reply[REPLY_MAX];
    int fd = RAND_bytes(random, sizeof(random)) == 1 ? dial(other, deadline_ms) : -1;
    const char *name;
    char *rest;

    if (fd < 0) {
        return;
    }
    hex_encode(random, sizeof(random), nonce);
    fetch(fd, nonce, deadline_ms, reply);
    close(fd);
    out->is_recovered = strstr(reply, RECOVERED "\n") != NULL;
    rest = find_proven(reply, secret, nonce, other->text);
    name = strsep(&rest, " ");
    out->state = CONTAINER_UNVERIFIED;
    err_set(&out->why, ERR_REFUSED, "the response on port %d has no valid proof",
            (int)other->status_port);
    for (size_t i = 0; rest != NULL && i < N_VOLUME_STATES; i++) {
        if (strcmp(name, names[i]) == 0) {
            out->state = (enum container_state)i;
            out->has_other_list = strcmp(rest, c->list) != 0;
        }
    }
}
