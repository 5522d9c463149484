#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "api/cluster_version.h"
#include "base/limits.h"
#include "base/log.h"
#include "node/peer/peer.h"
#include "tests/sim/world/sim_net.h"
#include "tests/sim/world/sim_world.h"
#include "tests/unit/node/trust_views.h"

/* Two members on simulated hosts, whose programs are nothing but their links. */
#define N 2

static struct sim_world *world;
static char seen[65536]; /* log lines */

struct side {
    struct sim_host *host;
    struct peers *peers;
    struct membership members;
    struct metrics metrics;
    uint64_t pinned;   /* store id of the other */
    uint64_t last;     /* applied index of the last state hash received */
    uint64_t received; /* frames */
    bool up;
    int changes;
    int refusals;
    bool knows_better; /* than the other one */
    bool doubts;       /* what it accepted is not durable */
    bool outdated;     /* as the other one said */
    struct trust_view view;
    const struct test_key *key; /* that it presents; NULL: none */
    uint64_t removed;           /* the member that it knows as removed */
    uint64_t leaving;           /* a removed member that still votes */
    bool dismissed;
};

static struct side sides[N + 1]; /* from 1 */
static struct config_urls urls[N + 1];
static char addresses[N + 1][32];
static char name[] = "m";

static void keep_line(void *owner, const char *line)
{
    if (strlen(seen) + strlen(line) + 2 < sizeof(seen)) {
        strcat(seen, line);
        strcat(seen, "\n");
    }
}

static void on_received(void *owner, uint64_t from, const struct link_frame *frame)
{
    struct side *side = owner;
    const Kvd__Peer__StateHash *hash = (const Kvd__Peer__StateHash *)frame->message;

    cr_assert_eq(frame->type, LINK_STATE_HASH);
    cr_assert_eq(hash->applied_index, side->last + 1, "in order, none lost");
    side->last = hash->applied_index;
    side->received++;
}

static void on_changed(void *owner, uint64_t member, bool up)
{
    struct side *side = owner;

    cr_assert_neq(side->up, up);
    side->up = up;
    side->changes++;
}

static void on_connecting(void *owner, struct rollback_baseline *out)
{
    out->n = 0;
}

static int on_meet(void *owner, const Kvd__Peer__Hello *hello,
                   const struct rollback_baseline *baseline, struct err *err)
{
    struct side *side = owner;

    if (side->knows_better) {
        return err_set(err, ERR_STALE, "you are an old copy");
    }
    if (side->pinned != 0 && side->pinned != hello->store_id) {
        return err_set(err, ERR_INVALID, "different store ID");
    }
    side->pinned = hello->store_id;
    return 0;
}

static bool on_trusts(void *owner, uint64_t member)
{
    return !((struct side *)owner)->doubts;
}

static void on_outdated(void *owner, const char *why)
{
    cr_assert_str_eq(why, "you are an old copy");
    ((struct side *)owner)->outdated = true;
}

static void on_refused(void *owner, uint64_t member)
{
    struct side *side = owner;

    cr_assert_neq(member, side->members.self);
    side->refusals++;
}

static void on_unknown(void *owner, const Kvd__Peer__Hello *hello)
{
}

static bool on_was_removed(void *owner, uint64_t member)
{
    return ((struct side *)owner)->removed == member;
}

static void on_dismissed(void *owner)
{
    ((struct side *)owner)->dismissed = true;
}

static bool is_leaving(void *owner, uint64_t member, const uint8_t *key_id)
{
    return ((struct side *)owner)->leaving == member;
}

static const struct peers_events events = {
    .dismissed = on_dismissed,
    .unknown = on_unknown,
    .was_removed = on_was_removed,
    .received = on_received,
    .changed = on_changed,
    .connecting = on_connecting,
    .meet = on_meet,
    .trusts = on_trusts,
    .outdated = on_outdated,
    .refused = on_refused,
};

static void turn(void *owner)
{
    struct side *side = owner;
    uint64_t now_ms = env_mono_ms(sim_host_env(side->host));

    peers_receive(side->peers, now_ms);
    peers_flush(side->peers, now_ms);
}

static uint64_t deadline_ms(void *owner)
{
    struct side *side = owner;

    return peers_deadline_ms(side->peers);
}

static void fatal(void *owner, const char *text)
{
    cr_assert_fail("%s", text);
}

static const struct hello_versions versions = {CLUSTER_VERSION_FIRST,
                                               CLUSTER_VERSION_MAX};
static const struct sim_program program = {turn, deadline_ms, fatal};

/* Cluster id and store id are arguments: some tests want wrong ones. */
static void start(uint32_t number, uint64_t cluster, uint64_t store)
{
    struct side *side = &sides[number];
    struct err err;
    struct peers_options options = {
        .env = sim_host_env(side->host),
        .self = {.members = &side->members,
                 .versions = &versions,
                 .store_id = store,
                 .epoch = store + 7,
                 .trust = {.view = &side->view,
                           .members = &side->members,
                           .is_leaving = is_leaving,
                           .owner = side}},
        .metrics = &side->metrics,
        .events = &events,
        .owner = side,
    };

    side->members = (struct membership){.n = N, .cluster_id = cluster, .self = number};
    for (uint32_t i = 1; i <= N; i++) {
        side->members.items[i - 1] =
            (struct member){.id = i, .place = i, .name = name, .peer_urls = urls[i]};
    }
    side->peers = peers_open(&options);
    cr_assert_eq(peers_listen(side->peers, addresses[number], NET_PLAIN, &err), 0, "%s",
                 err.text);
    peers_start(side->peers);
    sim_host_run(side->host, &program, side);
    sim_host_wake(side->host);
}

static void stop(uint32_t number)
{
    struct side *side = &sides[number];

    sim_host_run(side->host, NULL, NULL);
    peers_close(side->peers);
    side->peers = NULL;
    side->up = false;
}

static void run_for(uint64_t ms)
{
    uint64_t limit = sim_world_now(world) + ms * SIM_MS;

    while (sim_world_step(world, limit)) {
    }
}

static void set_up(void)
{
    seen[0] = '\0';
    log_redirect(keep_line, NULL);
    world = sim_world_new(1);
    for (uint32_t i = 1; i <= N; i++) {
        snprintf(addresses[i], sizeof(addresses[i]), "10.0.0.%u:2380", i);
        urls[i] = (struct config_urls){.n = 1};
        urls[i].items[0].text = addresses[i];
        urls[i].items[0].address = addresses[i];
        sides[i] = (struct side){.host = sim_host_new(world, i, NULL)};
    }
}

static void tear_down(void)
{
    for (uint32_t i = 1; i <= N; i++) {
        if (sides[i].peers != NULL) {
            stop(i);
        }
    }
    sim_world_free(world);
}

TestSuite(peer, .init = set_up, .fini = tear_down);

static bool send_hash(uint32_t from, uint32_t to, uint64_t index)
{
    Kvd__Peer__StateHash hash = KVD__PEER__STATE_HASH__INIT;
    bool sent;

    hash.applied_index = index;
    sent = peers_send_message(sides[from].peers, to, LINK_STATE_HASH, &hash.base);
    sim_host_wake(sides[from].host);
    return sent;
}

Test(peer, two_members_find_each_other_and_talk)
{
    start(1, 0xc, 0x11);
    start(2, 0xc, 0x22);
    run_for(300);

    cr_assert(sides[1].up);
    cr_assert(sides[2].up);
    cr_assert_eq(sides[1].pinned, 0x22);
    cr_assert_eq(sides[2].pinned, 0x11);
    cr_assert_gt(peers_up_since(sides[1].peers, 2), 0);
    cr_assert_eq(peers_backlog(sides[1].peers, 2), 0);
    for (uint64_t i = 1; i <= 1000; i++) {
        cr_assert(send_hash(1, 2, i));
    }
    cr_assert_gt(peers_backlog(sides[1].peers, 2), 0);
    run_for(100);
    cr_assert_eq(sides[2].received, 1000);
}

/* The other one goes on sending: nothing of that is lost. */
Test(peer, what_a_member_says_waits_until_it_is_trusted)
{
    sides[2].doubts = true;
    start(1, 0xc, 0x11);
    start(2, 0xc, 0x22);
    run_for(300);
    cr_assert(sides[1].up);
    for (uint64_t i = 1; i <= 100; i++) {
        cr_assert(send_hash(1, 2, i));
    }
    run_for(300);
    cr_assert_eq(sides[2].received, 0);

    sides[2].doubts = false;
    sim_host_wake(sides[2].host);
    run_for(50);
    cr_assert_eq(sides[2].received, 100);
}

Test(peer, an_old_copy_is_told_and_never_up)
{
    sides[1].knows_better = true;
    start(1, 0xc, 0x11);
    start(2, 0xc, 0x22);
    run_for(500);

    cr_assert(sides[2].outdated);
    cr_assert_not(sides[1].outdated);
    cr_assert_eq(sides[1].changes + sides[2].changes, 0);
}

Test(peer, a_member_that_comes_later_is_found_within_a_second)
{
    start(1, 0xc, 0x11);
    run_for(20000);
    cr_assert_not(sides[1].up);
    cr_assert_not(send_hash(1, 2, 1));
    cr_assert_eq(peers_backlog(sides[1].peers, 2), SIZE_MAX);

    start(2, 0xc, 0x22);
    run_for(1200);
    cr_assert(sides[1].up);
}

Test(peer, a_restart_is_noticed_on_both_sides)
{
    start(1, 0xc, 0x11);
    start(2, 0xc, 0x22);
    run_for(300);

    stop(2);
    run_for(300);
    cr_assert_not(sides[1].up);
    start(2, 0xc, 0x22);
    run_for(1200);

    cr_assert(sides[1].up);
    cr_assert(sides[2].up);
    cr_assert_eq(sides[1].changes, 3);
}

Test(peer, a_process_that_died_is_told_once_and_soon)
{
    start(1, 0xc, 0x11);
    start(2, 0xc, 0x22);
    run_for(2000);

    stop(2);
    run_for(15);
    cr_assert_eq(sides[1].refusals, 1);
    run_for(5000);
    cr_assert_eq(sides[1].refusals, 1);

    start(2, 0xc, 0x22);
    run_for(2500);
    stop(2);
    run_for(15);
    cr_assert_eq(sides[1].refusals, 2);
}

Test(peer, a_reset_is_no_refusal_and_mended_at_once)
{
    start(1, 0xc, 0x11);
    start(2, 0xc, 0x22);
    run_for(2000);

    for (int i = 0; i < 100; i++) {
        sim_net_reset(sim_world_net(world), 1, 2);
        run_for(1100);
        cr_assert(sides[1].up);
        cr_assert(sides[2].up);
    }
    sim_net_reset(sim_world_net(world), 1, 2);
    run_for(15);

    cr_assert(sides[1].up);
    cr_assert_eq(sides[1].refusals, 0);
    cr_assert_eq(sides[2].refusals, 0);
}

Test(peer, a_cut_network_is_no_refusal)
{
    start(1, 0xc, 0x11);
    start(2, 0xc, 0x22);
    run_for(2000);
    sim_net_cut(sim_world_net(world), 2, 1, true);
    sim_net_cut(sim_world_net(world), 1, 2, true);
    run_for(20000);

    cr_assert_not(sides[1].up);
    cr_assert_eq(sides[1].refusals, 0);
}

Test(peer, another_store_under_a_known_id_is_refused)
{
    start(1, 0xc, 0x11);
    start(2, 0xc, 0x22);
    run_for(300);
    stop(2);
    start(2, 0xc, 0x99);
    run_for(3000);

    cr_assert_not(sides[1].up);
    cr_assert_not(sides[2].up);
    cr_assert_not_null(strstr(seen, "different store ID"));
}

/* Both know the other one, or member 1 knows nobody any more. */
static void follow(bool knows)
{
    struct membership next = {0};

    for (uint32_t i = 1; i <= (knows ? N : 1); i++) {
        membership_add(&next, i, name, &urls[i]);
    }
    sides[1].members.n = 0; /* the test's own */
    membership_replace(&sides[1].members, &next);
    peers_follow(sides[1].peers);
    sim_host_wake(sides[1].host);
}

Test(peer, links_come_and_go_with_the_members)
{
    start(1, 0xc, 0x11);
    start(2, 0xc, 0x22);
    run_for(300);

    follow(true);
    run_for(300);
    cr_expect_eq(sides[1].changes, 1, "who stays is not touched");

    membership_close(&sides[1].members);
    follow(false);
    cr_expect_not(sides[1].up);
    cr_expect_eq(peers_voters_here(sides[1].peers), 1);
    cr_expect_not(send_hash(1, 2, 1));
    run_for(3000);
    cr_expect_not(sides[2].up);

    membership_close(&sides[1].members);
    follow(true);
    run_for(1200);
    cr_expect(sides[1].up);
    cr_expect(sides[2].up);
    cr_expect_eq(peers_voters_here(sides[1].peers), 2);
    membership_close(&sides[1].members);
}

Test(peer, another_cluster_is_refused_with_a_sentence)
{
    start(1, 0xc, 0x11);
    start(2, 0xd, 0x22);
    run_for(3000);

    cr_assert_not(sides[1].up);
    cr_assert_not_null(
        strstr(seen, "same --initial-cluster and --initial-cluster-token"));
}

Test(peer, silence_ends_a_link_that_nobody_closed)
{
    start(1, 0xc, 0x11);
    start(2, 0xc, 0x22);
    run_for(300);
    sim_net_cut(sim_world_net(world), 2, 1, true);
    run_for(3500);
    cr_assert_not(sides[1].up);

    sim_net_heal(sim_world_net(world));
    run_for(6000);
    cr_assert(sides[1].changes >= 3, "up, down, up");
}

/* What a net with TLS says of the certificates of accepted streams. */
static const char *certified_host;

static bool is_certified(struct stream *stream, const char *host)
{
    return strcmp(host, certified_host) == 0;
}

static const char *certified_name(struct stream *stream)
{
    return "someone";
}

/* From here on member 1 sees certificates made out for this host. */
static void see_certificates_for(const char *host)
{
    static struct net_ops ops;
    struct net *net = sim_host_env(sides[1].host)->net;

    certified_host = host;
    ops = *net->ops;
    ops.peer_is = is_certified;
    ops.peer_name = certified_name;
    net->ops = &ops;
}

Test(peer, a_certificate_for_the_members_host_lets_it_in)
{
    see_certificates_for("10.0.0.2");
    start(1, 0xc, 0x11);
    start(2, 0xc, 0x22);
    run_for(300);

    cr_assert(sides[1].up);
    cr_assert(sides[2].up);
}

Test(peer, a_certificate_for_another_members_host_is_refused_before_anything_is_kept)
{
    see_certificates_for("10.0.0.3");
    start(1, 0xc, 0x11);
    start(2, 0xc, 0x22);
    run_for(3000);

    cr_assert_not(sides[1].up);
    cr_assert_not(sides[2].up);
    cr_assert_not_null(strstr(seen, "(common name someone) is not valid for 10.0.0.2"));
    cr_assert_gt(sides[1].metrics.counters[METRIC_PEER_REFUSED], 0);
}

/* A stranger who speaks, and what he sends. */
struct stranger {
    struct stream *stream;
    bool opened;
    bool ended;
};

static void stranger_opened(void *owner, int rc, bool refused)
{
    ((struct stranger *)owner)->opened = rc == 0;
}

static void stranger_received(void *owner, struct slice bytes)
{
}

static void stranger_ended(void *owner, bool reset)
{
    ((struct stranger *)owner)->ended = true;
}

static void stranger_drained(void *owner)
{
}

static const struct stream_events stranger_events = {stranger_opened, stranger_received,
                                                     stranger_ended, stranger_drained};

static void idle_turn(void *owner)
{
}

static uint64_t no_deadline(void *owner)
{
    return UINT64_MAX;
}

Test(peer, bytes_that_are_no_frames_end_the_connection)
{
    static const struct sim_program idle = {idle_turn, no_deadline, fatal};
    struct stranger stranger = {0};
    struct net *net = sim_host_env(sides[2].host)->net;

    start(1, 0xc, 0x11);
    sim_host_run(sides[2].host, &idle, NULL);
    stranger.stream =
        net->ops->connect(net, addresses[1], NET_PLAIN, &stranger_events, &stranger);
    run_for(50);
    cr_assert(stranger.opened);
    net->ops->write(stranger.stream,
                    slice_str("GET / HTTP/1.1\r\nHost: example\r\n\r\n"));
    run_for(50);

    cr_assert(stranger.ended);
    net->ops->close(stranger.stream, true);
}

/* The header of a frame that would be as large as frames can be, and some of its body. */
Test(peer, who_speaks_tls_to_a_port_that_does_not_is_named_in_the_log)
{
    static const struct sim_program idle = {idle_turn, no_deadline, fatal};
    static const uint8_t hello[16] = {0x16, 0x03, 0x01, 0x02, 0x00, 0x01};
    struct stranger stranger = {0};
    struct net *net = sim_host_env(sides[2].host)->net;

    start(1, 0xc, 0x11);
    sim_host_run(sides[2].host, &idle, NULL);
    stranger.stream =
        net->ops->connect(net, addresses[1], NET_PLAIN, &stranger_events, &stranger);
    run_for(50);
    net->ops->write(stranger.stream, slice_of(hello, sizeof(hello)));
    run_for(50);

    cr_assert(stranger.ended);
    cr_assert_not_null(strstr(seen, "the peer uses TLS on a plaintext port"));
    net->ops->close(stranger.stream, true);
}

Test(peer, a_stranger_cannot_fill_memory_with_a_hello_that_never_ends)
{
    static const struct sim_program idle = {idle_turn, no_deadline, fatal};
    static const uint8_t header[LINK_HEADER_SIZE] = {0, 0, 0x70, 0, LINK_HELLO};
    static const uint8_t body[LIMIT_PEER_HELLO];
    struct stranger stranger = {0};
    struct net *net = sim_host_env(sides[2].host)->net;

    start(1, 0xc, 0x11);
    sim_host_run(sides[2].host, &idle, NULL);
    stranger.stream =
        net->ops->connect(net, addresses[1], NET_PLAIN, &stranger_events, &stranger);
    run_for(50);
    net->ops->write(stranger.stream, slice_of(header, sizeof(header)));
    run_for(50);
    cr_assert_not(stranger.ended);
    net->ops->write(stranger.stream, slice_of(body, sizeof(body)));
    run_for(50);

    cr_assert(stranger.ended);
    net->ops->close(stranger.stream, true);
}

static size_t count_lines(const char *text)
{
    size_t n = 0;

    for (const char *at = strstr(seen, text); at != NULL; at = strstr(at + 1, text)) {
        n++;
    }
    return n;
}

/* The other side tries again each second, for ever. */
Test(peer, refusals_are_said_a_few_times_a_minute_only)
{
    start(1, 0xc, 0x11);
    start(2, 0xd, 0x22);
    run_for(55000);
    cr_assert_eq(count_lines("rejected a peer connection"), 2 * 10);
    run_for(60000);

    cr_assert_eq(count_lines("rejected a peer connection"), 2 * 2 * 10);
}

/* Somebody holds all places and takes each that becomes free. */
Test(peer, a_member_gets_in_past_strangers_that_say_nothing)
{
    struct stranger strangers[4 * LIMIT_PEER_STRANGERS] = {0};
    struct net *net = sim_host_env(sides[2].host)->net;

    start(1, 0xc, 0x11);
    for (size_t i = 0; i < ARRAY_LEN(strangers); i++) {
        strangers[i].stream = net->ops->connect(net, addresses[1], NET_PLAIN,
                                                &stranger_events, &strangers[i]);
        run_for(20);
        if (i == LIMIT_PEER_STRANGERS) {
            start(2, 0xc, 0x22);
        }
    }

    cr_assert(sides[1].up);
    cr_assert(sides[2].up);
    for (size_t i = 0; i < ARRAY_LEN(strangers); i++) {
        net->ops->close(strangers[i].stream, true);
    }
}

Test(peer, who_says_nothing_is_shown_the_door)
{
    static const struct sim_program idle = {idle_turn, no_deadline, fatal};
    struct stranger strangers[LIMIT_PEER_STRANGERS + 1] = {0};
    struct net *net = sim_host_env(sides[2].host)->net;

    start(1, 0xc, 0x11);
    sim_host_run(sides[2].host, &idle, NULL);
    for (size_t i = 0; i < LIMIT_PEER_STRANGERS + 1; i++) {
        strangers[i].stream = net->ops->connect(net, addresses[1], NET_PLAIN,
                                                &stranger_events, &strangers[i]);
        run_for(5);
    }
    run_for(100);
    cr_assert(strangers[0].ended, "one too many");
    cr_assert_not(strangers[1].ended);
    cr_assert_not(strangers[LIMIT_PEER_STRANGERS].ended);
    run_for(LIMIT_HANDSHAKE_MS);

    for (size_t i = 0; i < LIMIT_PEER_STRANGERS + 1; i++) {
        cr_assert(strangers[i].ended);
        net->ops->close(strangers[i].stream, true);
    }
}

/* ---- managed clusters ---- */

enum { KEY_1 = 1, KEY_2, KEY_3, KEY_OTHER, N_KEYS };

static struct arena arena;
static struct test_key keys[N_KEYS];
static struct net_ops keyed_ops;

static const struct net_key *key_of_stream(struct stream *stream)
{
    bool is_first = strncmp(keyed_ops.peer_address(stream), "10.0.0.1:", 9) == 0;
    const struct test_key *key = sides[is_first ? 1 : 2].key;

    return key != NULL ? &key->net : NULL;
}

static void set_up_managed(void)
{
    set_up();
    arena_init(&arena, MIB);
    for (size_t i = KEY_1; i < N_KEYS; i++) {
        keys[i] = test_key_new();
    }
    keyed_ops = *sim_host_env(sides[1].host)->net->ops;
    keyed_ops.peer_key = key_of_stream;
    for (uint32_t i = 1; i <= N; i++) {
        sim_host_env(sides[i].host)->net->ops = &keyed_ops;
        sides[i].key = &keys[i];
    }
}

static void tear_down_managed(void)
{
    tear_down();
    for (size_t i = KEY_1; i < N_KEYS; i++) {
        cert_free(keys[i].cert);
    }
    arena_close(&arena);
}

TestSuite(managed_peer, .init = set_up_managed, .fini = tear_down_managed);

/* Gives the side a newer view, which lists member 1. */
static Kvd__V1__PeerTrust *new_view(uint32_t number)
{
    static uint64_t generation;
    Kvd__V1__PeerTrust *peers = test_peers_new(&arena, ++generation);

    test_peers_list(&arena, peers, &keys[KEY_1], 1, NULL);
    sides[number].view = test_view(peers, &keys[number]);
    return peers;
}

static void list_both(uint32_t number)
{
    test_peers_list(&arena, new_view(number), &keys[KEY_2], 2, NULL);
}

static void start_both(void)
{
    start(1, 0xc, 0x11);
    start(2, 0xc, 0x22);
    run_for(1500);
}

static void turn_once(uint32_t number)
{
    turn(&sides[number]);
    sim_host_wake(sides[number].host);
}

Test(managed_peer, a_link_survives_adoption_one_member_at_a_time)
{
    start_both();
    cr_assert_not(peers_is_listed(sides[1].peers, 2));
    cr_assert_arr_eq(peers_key(sides[1].peers, 2), keys[KEY_2].net.id, KEY_ID_SIZE);
    for (uint32_t i = 1; i <= N; i++) {
        list_both(i);
        turn_once(i);
        run_for(100);
        cr_assert(peers_is_listed(sides[i].peers, 3 - i));
    }
    cr_assert_eq(sides[1].changes + sides[2].changes, 2);
}

Test(managed_peer, a_managed_and_an_unmanaged_member_connect)
{
    list_both(1);
    start_both();
    cr_assert(sides[1].up && sides[2].up);
}

Test(managed_peer, a_listed_member_needs_exactly_its_key)
{
    test_endorse(&arena, &keys[KEY_1], &keys[KEY_2]);
    test_peers_list(&arena, new_view(1), &keys[KEY_OTHER], 2, NULL);
    list_both(2);
    start_both();
    cr_assert_eq(sides[1].changes + sides[2].changes, 0);
    cr_assert_eq(sides[1].pinned, 0);
    cr_assert_not_null(strstr(seen, "the key that is listed for member"));
}

Test(managed_peer, a_listed_key_cannot_pose_as_another_listed_member)
{
    Kvd__V1__PeerTrust *peers = new_view(1);

    test_peers_list(&arena, peers, &keys[KEY_OTHER], 2, NULL);
    test_peers_list(&arena, peers, &keys[KEY_2], 3, "10.0.0.3:2380");
    start_both();
    cr_assert_eq(sides[1].pinned, 0);
}

Test(managed_peer, a_rejoined_member_keeps_its_key)
{
    test_peers_list(&arena, new_view(1), &keys[KEY_2], 7, NULL);
    start_both();
    cr_assert(peers_is_listed(sides[1].peers, 2));
}

Test(managed_peer, the_peer_url_decides_if_a_restore_reused_an_id)
{
    Kvd__V1__PeerTrust *peers = new_view(1);

    test_peers_list(&arena, peers, &keys[KEY_OTHER], 2, NULL);
    test_peers_list(&arena, peers, &keys[KEY_2], 3, addresses[2]);
    start_both();
    cr_assert(sides[1].up);
}

Test(managed_peer, a_plaintext_peer_is_refused_and_learns_nothing)
{
    sides[2].key = NULL;
    list_both(1);
    start_both();
    cr_assert_eq(sides[1].changes + sides[2].changes, 0);
    cr_assert_eq(sides[1].pinned + sides[2].pinned, 0);
    cr_assert_not_null(strstr(seen, "use https:// peer URLs"));
}

Test(managed_peer, an_enrolling_connection_is_no_peer)
{
    keys[KEY_2].net.enrolling = true;
    list_both(1);
    start_both();
    cr_assert_eq(sides[1].pinned, 0);
}

Test(managed_peer, an_endorsed_link_ends_when_its_signer_is_removed)
{
    test_endorse(&arena, &keys[KEY_3], &keys[KEY_2]);
    test_peers_list(&arena, new_view(1), &keys[KEY_3], 3, NULL);
    list_both(2);
    start_both();
    cr_assert(sides[1].up);
    cr_assert_not(peers_is_listed(sides[1].peers, 2));

    test_peers_remove(new_view(1), &keys[KEY_3]);
    turn_once(1);
    run_for(2000);
    cr_assert_not(sides[1].up);
    cr_assert_eq(sides[1].changes, 2);
}

Test(managed_peer, both_connections_of_a_removed_key_close_at_once)
{
    list_both(1);
    start_both();
    sides[1].doubts = true;
    cr_assert(send_hash(2, 1, 1));
    run_for(50);

    sides[1].doubts = false;
    test_peers_remove(new_view(1), &keys[KEY_2]);
    cr_assert_not(peers_is_listed(sides[1].peers, 2));
    turn_once(1);
    cr_assert_not(sides[1].up);
    cr_assert_eq(sides[1].received, 0, "not even a frame that had arrived");
    cr_assert_not(send_hash(1, 2, 1));
    run_for(2000);
    cr_assert_eq(sides[1].changes, 2);
    cr_assert_not(sides[2].dismissed);
    cr_assert_not_null(strstr(seen, "needs a new invitation"));
}

Test(managed_peer, a_removed_member_stays_while_it_votes_and_is_then_told)
{
    list_both(1);
    list_both(2);
    start_both();
    sides[1].leaving = 2;
    test_peers_remove(new_view(1), &keys[KEY_2]);
    turn_once(1);
    run_for(100);
    cr_assert_eq(sides[1].changes, 1);
    cr_assert_not(peers_is_listed(sides[1].peers, 2));

    sides[1].leaving = 0;
    sides[1].removed = 2;
    turn_once(1);
    run_for(1500);
    cr_assert_not(sides[1].up);
    cr_assert(sides[2].dismissed);
}

Test(managed_peer, a_member_that_joined_later_can_report_a_removal)
{
    test_endorse(&arena, &keys[KEY_1], &keys[KEY_2]);
    (void)new_view(1);
    sides[2].view = test_view(test_peers_new(&arena, 9), &keys[KEY_2]);
    sides[2].removed = 1;
    start_both();
    cr_assert(sides[1].dismissed);
}

Test(managed_peer, refusals_from_an_unlisted_key_have_no_effect)
{
    (void)new_view(1);
    sides[2].removed = 1;
    start_both();
    sides[2].removed = 0;
    sides[2].knows_better = true;
    run_for(3000);
    cr_assert_not(sides[1].dismissed);
    cr_assert_not(sides[1].outdated);
}
