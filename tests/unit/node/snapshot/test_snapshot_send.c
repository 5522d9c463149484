#include <criterion/criterion.h>

#include "base/limits.h"
#include "node/snapshot/snapshot_send.h"
#include "tests/sim/world/sim_world.h"
#include "tests/unit/node/trust_views.h"

static struct test_key receiver;
static bool closed;

static void attach(struct stream *stream, const struct stream_events *events, void *owner)
{
}

static void close_stream(struct stream *stream, bool reset)
{
    closed = true;
}

static const struct net_key *peer_key(struct stream *stream)
{
    return &receiver.net;
}

Test(snapshot_send, a_transfer_ends_when_the_receivers_key_is_removed)
{
    static const struct net_ops ops = {
        .attach = attach, .close = close_stream, .peer_key = peer_key};
    static struct snapshot_source copy;
    static struct metrics metrics;
    struct sim_world *world = sim_world_new(1);
    struct env *env = sim_host_env(sim_host_new(world, 1, NULL));
    struct net *real = env->net;
    struct net net = {.ops = &ops};
    struct arena arena = {.max = MIB};
    Kvd__V1__PeerTrust *before = test_peers_new(&arena, 1);
    Kvd__V1__PeerTrust *after = test_peers_new(&arena, 2);
    struct trust_view view = {.peers = before};
    const struct snapshot_send_options options = {.env = env,
                                                  .copy = &copy,
                                                  .metrics = &metrics,
                                                  .rate = MIB,
                                                  .trust = {.view = &view}};
    struct snapshot_send server;

    env->net = &net;
    receiver = test_key_new();
    test_peers_list(&arena, before, &receiver, 2, NULL);
    test_peers_remove(after, &receiver);
    snapshot_send_init(&server, &options);
    snapshot_send_accept(&server, 2, (struct stream *)&net, slice_of("", 0));
    snapshot_send_continue(&server, env_mono_ms(env));
    cr_assert_not(closed);

    view.peers = after;
    snapshot_send_continue(&server, env_mono_ms(env));
    cr_assert(closed);

    snapshot_send_close(&server);
    cert_free(receiver.cert);
    arena_close(&arena);
    env->net = real;
    sim_world_free(world);
}
