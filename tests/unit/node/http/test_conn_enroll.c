/* The limits of enrolling connections. The net has no TLS: it reports every client except
 * those of 127.0.0.1 as enrolling. */
#include "api/status.h"
#include "tests/unit/node/conn_rig.h"

#define N_SLOTS        24
#define N_ENROLL_SLOTS 3

static struct net_ops keyed_ops;

static const struct net_key *peer_key(struct stream *stream)
{
    static const struct net_key keys[] = {{.enrolling = false}, {.enrolling = true}};

    return &keys[strstr(keyed_ops.peer_address(stream), "127.0.0.1:") == NULL];
}

static void open_managed(void)
{
    n_streams_max = 2 * N_SLOTS;
    open_all();
    keyed_ops = *env->net->ops;
    keyed_ops.peer_key = peer_key;
    env->net->ops = &keyed_ops;
    conns_reserve_for_enrollment(node.conns);
    cr_assert_eq(conns_count_max(node.conns), N_SLOTS);
}

TestSuite(conn_enroll, .init = open_managed, .fini = close_all, .timeout = 60);

/* From 127.0.0.host. */
static int dial_from(uint32_t host)
{
    struct sockaddr_in own = {.sin_family = AF_INET,
                              .sin_addr.s_addr = htonl(INADDR_LOOPBACK - 1 + host)};
    struct timeval limit = {.tv_sec = 20};
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    cr_assert_eq(bind(fd, (struct sockaddr *)&own, sizeof(own)), 0);
    (void)connect(fd, (struct sockaddr *)&server_at,
                  sizeof(server_at)); /* may be reset */
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit));
    return fd;
}

static struct client *client_from(uint32_t host)
{
    static const struct wire_events events = {
        .message = on_message, .finished = on_finished, .closed = on_closed};
    static const struct wire_limits limits = {
        .message_bytes = MIB, .header_bytes = MIB, .queued_bytes = MIB};
    struct client *client = mem_zero(sizeof(*client));

    client->fd = dial_from(host);
    client->wire = wire_open(WIRE_CLIENT, &limits, &events, client);
    buf_init(&client->got, MIB);
    return client;
}

/* Opens a call and leaves it open. False: the server closed the connection. */
static bool is_served(struct client *client)
{
    struct buf out = BUF_INIT(MIB);
    bool up = true;

    buf_clear(&client->got);
    client_call(client, "hello");
    wire_collect(client->wire, &out, MIB);
    (void)send(client->fd, buf_slice(&out).ptr, buf_len(&out), MSG_NOSIGNAL);
    buf_close(&out);
    while (up && buf_len(&client->got) == 0) {
        up = client_hear(client);
    }
    return up;
}

static void flood_a_full_member(void)
{
    struct client *ordinary[N_SLOTS - N_ENROLL_SLOTS];
    struct client *flood[2 * N_ENROLL_SLOTS];
    struct client *other;

    for (size_t i = 0; i < ARRAY_LEN(ordinary); i++) {
        ordinary[i] = client_from(1);
        client_echo(ordinary[i], "idle from now on");
    }
    for (size_t i = 0; i < ARRAY_LEN(flood); i++) {
        flood[i] = client_from(2);
        cr_assert_eq(is_served(flood[i]), i < N_ENROLL_SLOTS, "connection %zu", i);
    }
    other = client_from(3);
    cr_assert(is_served(other), "it evicts one of the address with the most");
    while (client_hear(flood[0])) {
    }
    for (size_t i = 0; i < ARRAY_LEN(ordinary); i++) {
        client_echo(ordinary[i], "not evicted");
        client_close(ordinary[i]);
    }
    for (size_t i = 0; i < ARRAY_LEN(flood); i++) {
        client_close(flood[i]);
    }
    client_close(other);
    wait_until_open(0);
}

Test(conn_enroll, they_evict_only_each_other_and_one_address_cannot_keep_all_slots)
{
    serve(flood_a_full_member);
}

static void replace_an_idle_client(void)
{
    struct client *ordinary[N_SLOTS - N_ENROLL_SLOTS + 1];
    const size_t last = ARRAY_LEN(ordinary) - 1;

    for (size_t i = 0; i < last; i++) {
        ordinary[i] = client_from(1);
        client_echo(ordinary[i], "idle from now on");
    }
    pretend_ms += LIMIT_IDLE_MS;
    wait_turns(2);
    ordinary[last] = client_from(1);
    cr_assert(is_served(ordinary[last]));
    wait_until_open(last); /* it did not keep the slot that it was lent */
    for (size_t i = 0; i <= last; i++) {
        client_close(ordinary[i]);
    }
    wait_until_open(0);
}

Test(conn_enroll, an_ordinary_client_still_evicts_an_idle_one)
{
    serve(replace_an_idle_client);
}

static void outstay(void)
{
    struct client *enrolling = client_from(2);
    struct client *ordinary = client_from(1);

    cr_assert(is_served(enrolling) && is_served(ordinary));
    pretend_ms += 60000;
    wait_until_open(1);
    cr_assert(is_served(ordinary));
    client_close(enrolling);
    client_close(ordinary);
    wait_until_open(0);
}

Test(conn_enroll, an_open_call_does_not_extend_their_lifetime)
{
    serve(outstay);
}

static void ask_for_too_much(void)
{
    static char large[9 * KIB];
    struct client *client = client_from(2);
    int fd = dial_from(2);
    char heard[256];

    say(fd, "GET /version HTTP/1.1\r\n\r\n");
    cr_assert_leq(hear_all(fd, heard, sizeof(heard)), 0);
    close(fd);
    memset(large, 'x', sizeof(large) - 1);
    client_call(client, large);
    while (client->code == -1) {
        cr_assert(client_pump(client));
    }
    cr_assert_eq(client->code, GRPC_RESOURCE_EXHAUSTED);
    while (wire_takes_calls(client->wire)) {
        cr_assert(is_served(client));
    }
    cr_assert_leq(wire_n_calls(client->wire), 4);
    client_close(client);
    wait_until_open(0);
}

Test(conn_enroll, they_get_no_page_no_large_request_and_few_streams)
{
    serve(ask_for_too_much);
}
