/* Connecting to hosts with several addresses, of which some are silent. */
#include "base/connector.h"

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/lookup.h"
#include "tests/unit/base/name_service.h"

#define FAR_MS 10000

/* Advances only when a wait times out, so a stalled machine adds no time. */
static int64_t now_ms = 1000000;

/* ---- servers ---- */

static char port[8] = "0"; /* the same for all of a test */

/* Accepts connections; a silent server takes only the first. */
static int serve(const char *host, bool silent)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST};
    struct addrinfo *at;
    struct sockaddr_in6 bound;
    socklen_t len = sizeof(bound);
    int fd;

    cr_assert_eq(getaddrinfo(host, port, &hints, &at), 0);
    fd = socket(at->ai_family, SOCK_STREAM, 0);
    cr_assert_eq(bind(fd, at->ai_addr, at->ai_addrlen), 0);
    cr_assert_eq(listen(fd, silent ? 0 : 16), 0);
    cr_assert_eq(getsockname(fd, (struct sockaddr *)&bound, &len), 0);
    snprintf(port, sizeof(port), "%u", ntohs(bound.sin6_port)); /* same offset in both */
    if (silent) {
        int first = socket(at->ai_family, SOCK_STREAM, 0);

        cr_assert_eq(connect(first, (struct sockaddr *)&bound, len), 0);
    }
    freeaddrinfo(at);
    return fd;
}

/* ---- dialling ---- */

struct outcome {
    int rc;
    int64_t took_ms;
    char host[INET6_ADDRSTRLEN];
    struct err err;
    bool refused;
};

static void describe(int fd, char host[INET6_ADDRSTRLEN])
{
    struct sockaddr_storage peer;
    socklen_t len = sizeof(peer);

    cr_assert_eq(getpeername(fd, (struct sockaddr *)&peer, &len), 0);
    cr_assert_eq(getnameinfo((struct sockaddr *)&peer, len, host, INET6_ADDRSTRLEN, NULL,
                             0, NI_NUMERICHOST),
                 0);
    close(fd);
}

static struct outcome dial(const char *host, int64_t timeout_ms, int64_t lookup_ms)
{
    int64_t begun_ms = now_ms;
    struct connector *connector =
        connector_open(host, port, begun_ms + timeout_ms, lookup_ms);
    struct outcome out = {0};
    int fd;

    while ((out.rc = connector_step(connector, now_ms, &fd, &out.err)) ==
           CONNECTOR_AGAIN) {
        struct pollfd p = {.fd = connector_fd(connector), .events = POLLIN};
        int64_t wait_ms = connector_due_ms(connector) - now_ms;

        cr_assert_lt(now_ms - begun_ms, FAR_MS + 1000, "it does not end");
        if (wait_ms > 0 && poll(&p, 1, (int)wait_ms) == 0) {
            now_ms += wait_ms;
        }
    }
    out.took_ms = now_ms - begun_ms;
    out.refused = connector_refused(connector);
    if (out.rc == 0) {
        describe(fd, out.host);
    }
    connector_close(connector);
    return out;
}

static void await_lookup(const char *host)
{
    struct sockaddr_storage worked;
    struct lookup *lookup = lookup_begin(host, &worked);

    if (!lookup_is_finished(lookup)) {
        struct pollfd p = {.fd = lookup_fd(lookup), .events = POLLIN};

        cr_assert_eq(poll(&p, 1, FAR_MS), 1);
    }
    lookup_end(lookup);
}

Test(connector, a_numeric_address_needs_no_lookup)
{
    struct outcome out;

    serve("127.0.0.1", false);
    out = dial("127.0.0.1", FAR_MS, FAR_MS);

    cr_assert_eq(out.rc, 0, "%s", out.err.text);
    cr_assert_str_eq(out.host, "127.0.0.1");
    cr_assert_eq(service.n_asked, 0);
}

Test(connector, an_unresponsive_address_delays_by_250_ms)
{
    struct outcome out;

    serve("127.0.0.2", true);
    serve("127.0.0.3", false);
    service_set("127.0.0.2 127.0.0.3", false);
    out = dial("host.test", FAR_MS, FAR_MS);

    cr_assert_eq(out.rc, 0, "%s", out.err.text);
    cr_assert_str_eq(out.host, "127.0.0.3");
    cr_assert_geq(out.took_ms, CONNECTOR_DELAY_MS);
    cr_assert_lt(out.took_ms, 3 * CONNECTOR_DELAY_MS);

    out = dial("host.test", FAR_MS, FAR_MS); /* that address is now first */
    cr_assert_str_eq(out.host, "127.0.0.3");
    cr_assert_lt(out.took_ms, CONNECTOR_DELAY_MS);
}

Test(connector, address_families_alternate)
{
    struct outcome out;

    serve("127.0.0.2", true);
    serve("127.0.0.3", true);
    serve("127.0.0.4", true);
    serve("::1", false);
    service_set("127.0.0.2 127.0.0.3 127.0.0.4 ::1", false);
    out = dial("host.test", FAR_MS, FAR_MS);

    cr_assert_str_eq(out.host, "::1");
    cr_assert_lt(out.took_ms, 2 * CONNECTOR_DELAY_MS);
}

Test(connector, a_refusal_causes_no_delay)
{
    struct outcome out;

    serve("127.0.0.3", false);
    service_set("127.0.0.2 ::1 127.0.0.3", false);
    out = dial("host.test", FAR_MS, FAR_MS);

    cr_assert_str_eq(out.host, "127.0.0.3");
    cr_assert_lt(out.took_ms, CONNECTOR_DELAY_MS);
}

Test(connector, refusal_by_all_addresses_is_reported)
{
    struct outcome out;

    close(serve("127.0.0.2", false));
    service_set("127.0.0.2 127.0.0.3", false);
    out = dial("host.test", FAR_MS, FAR_MS);

    cr_assert_eq(out.rc, ERR_NETWORK);
    cr_assert(out.refused);
    cr_assert_not_null(strstr(out.err.text, "Connection refused"), "%s", out.err.text);
}

Test(connector, the_last_working_address_is_tried_during_the_lookup)
{
    struct outcome out;
    int fd = serve("127.0.0.2", false);

    service_set("127.0.0.2", false);
    cr_assert_eq(dial("slow.test", FAR_MS, FAR_MS).rc, 0);
    usleep(2600000); /* the cached answer is stale */
    service_set("127.0.0.2", true);
    out = dial("slow.test", FAR_MS, 100);
    cr_assert_eq(out.rc, 0, "%s", out.err.text);
    cr_assert_lt(out.took_ms, 100);

    close(fd); /* the failure is reported before the lookup completes */
    out = dial("slow.test", FAR_MS, 100);
    cr_assert_eq(out.rc, ERR_NETWORK);
    cr_assert(out.refused);
    cr_assert_lt(out.took_ms, 1000);
}

Test(connector, a_changed_address_is_found)
{
    struct outcome out;

    serve("127.0.0.2", false);
    service_set("127.0.0.2", false);
    cr_assert_eq(dial("host.test", FAR_MS, FAR_MS).rc, 0);
    serve("127.0.0.3", false);
    usleep(2600000);
    service_set("127.0.0.3", false);
    cr_assert_eq(dial("host.test", FAR_MS, FAR_MS).rc, 0); /* wherever */
    await_lookup("host.test");
    out = dial("host.test", FAR_MS, FAR_MS);

    cr_assert_str_eq(out.host, "127.0.0.3");
}

Test(connector, errors_name_the_failed_step)
{
    struct outcome out;

    serve("127.0.0.2", true);
    service_set("", false);
    out = dial("nobody.test", FAR_MS, FAR_MS);
    cr_assert_eq(out.rc, ERR_NETWORK);
    cr_assert(!out.refused);
    cr_assert_not_null(strstr(out.err.text, "resolve: "), "%s", out.err.text);

    service_set("127.0.0.2", true);
    out = dial("slow.test", 200, FAR_MS);
    cr_assert_eq(out.rc, ERR_TIMEOUT);
    cr_assert_not_null(strstr(out.err.text, "resolve: no answer in time"), "%s",
                       out.err.text);

    await_lookup("host.test");
    out = dial("host.test", 400, FAR_MS);
    cr_assert_eq(out.rc, ERR_TIMEOUT);
    cr_assert_not_null(strstr(out.err.text, "connect: no answer in time"), "%s",
                       out.err.text);
}
