/* Resets that only one end of a connection sees. */
#include "node/peer/peer_link.h"
#include "tests/unit/node/peer/peer_rig.h"

#define STEP_MS 50

TestSuite(peer_reset, .init = set_up, .fini = tear_down);

static uint64_t now_ms(void)
{
    return sim_world_now(world) / SIM_MS;
}

static struct peer *peer_of(uint32_t number)
{
    return sides[number].peers->items[0];
}

/* Each member sends a frame every second, as a real one does. */
static void talk_for(uint64_t ms)
{
    Kvd__Peer__Members list = KVD__PEER__MEMBERS__INIT;

    for (uint64_t left_ms = ms; left_ms >= STEP_MS; left_ms -= STEP_MS) {
        for (uint32_t i = 1; i <= N && now_ms() % 1000 < STEP_MS; i++) {
            peers_send_all(sides[i].peers, LINK_MEMBERS, &list.base);
            sim_host_wake(sides[i].host);
        }
        run_for(STEP_MS);
    }
}

static void start_both(void)
{
    start(1, 0xc, 0x11);
    start(2, 0xc, 0x22);
}

/* The connection passes nothing more, and only its receiver is told. */
static void reset_at_receiver(uint32_t from, uint32_t to)
{
    sim_net_forget(sim_world_net(world), from, to);
    if (peer_of(to)->inlink != NULL) {
        peer_of(to)->inlink->ended = true;
        sim_host_wake(sides[to].host);
    }
}

static void reset_at_sender(uint32_t from, uint32_t to)
{
    sim_net_forget(sim_world_net(world), from, to);
    if (peer_of(from)->dial.state == DIAL_UP) {
        peer_of(from)->dial.ended = true;
        sim_host_wake(sides[from].host);
    }
}

/* Its open connections keep working. */
static void refuse_connections(uint32_t number)
{
    struct peers *peers = sides[number].peers;

    peers->options.env->net->ops->unlisten(peers->listeners[--peers->n_listeners]);
}

static bool frames_pass(void)
{
    uint64_t before = sides[1].received + sides[2].received;

    send_hash(1, 2, sides[2].last + 1);
    send_hash(2, 1, sides[1].last + 1);
    talk_for(election_ms);
    return sides[1].up && sides[2].up &&
           sides[1].received + sides[2].received == before + 2;
}

Test(peer_reset, a_link_recovers_from_a_reset_that_only_the_receiver_sees)
{
    start_both();
    for (uint32_t to = 1; to <= 2; to++) {
        talk_for(5000);

        reset_at_receiver(3 - to, to);
        talk_for(peer_silence_limit_ms(election_ms) + 200);

        cr_assert(frames_pass());
    }
}

Test(peer_reset, a_link_recovers_if_both_members_see_only_the_reset_of_their_inlink)
{
    start_both();
    talk_for(5000);

    reset_at_receiver(1, 2);
    reset_at_receiver(2, 1);
    talk_for(peer_silence_limit_ms(election_ms) + 200);

    cr_assert(frames_pass());
}

Test(peer_reset, a_member_that_connects_again_keeps_its_other_connection)
{
    uint64_t up_since_ms;

    start_both();
    talk_for(5000);
    up_since_ms = peer_of(2)->dial.up_since_ms;

    reset_at_sender(1, 2);
    talk_for(10000);
    sim_net_reset_dialed(sim_world_net(world), 1, 2);
    talk_for(10000);

    cr_expect(frames_pass());
    cr_expect_eq(peer_of(2)->dial.up_since_ms, up_since_ms);
}

Test(peer_reset, a_member_that_was_never_reached_keeps_its_connection)
{
    start_both();
    refuse_connections(2);
    talk_for(60000);

    cr_expect_eq(peer_of(2)->dial.state, DIAL_UP);
    cr_expect_lt(peer_of(2)->dial.up_since_ms + 58000,
                 env_mono_ms(sim_host_env(sides[2].host)));
}

Test(peer_reset, a_member_that_is_no_longer_reached_redials_only_once)
{
    uint64_t up_since_ms;

    start_both();
    talk_for(5000);
    refuse_connections(2);

    reset_at_receiver(1, 2);
    talk_for(peer_silence_limit_ms(election_ms) + 200);
    up_since_ms = peer_of(2)->dial.up_since_ms;
    talk_for(60000);

    cr_expect_eq(peer_of(2)->dial.state, DIAL_UP);
    cr_expect_eq(peer_of(2)->dial.up_since_ms, up_since_ms);
}

/* Member 1 receives the response to its handshake late, so its connection is still young
 * one silence limit after the reset. */
Test(peer_reset, a_link_recovers_from_a_reset_during_a_slow_handshake)
{
    start_both();
    talk_for(5000);
    sim_net_reset_dialed(sim_world_net(world), 1, 2);
    run_for(1);
    while (peer_of(1)->dial.state != DIAL_GREETING) {
        cr_assert(sim_world_step(world, UINT64_MAX));
    }
    sim_net_cut(sim_world_net(world), 2, 1, true);
    run_for(20);
    cr_assert_not_null(peer_of(2)->inlink);

    /* The reset follows the response, which the network still delivers. */
    peer_of(2)->inlink->stream = NULL;
    peer_of(2)->inlink->ended = true;
    sim_host_wake(sides[2].host);
    talk_for(1300);
    sim_net_heal(sim_world_net(world));
    while (peer_of(1)->dial.state != DIAL_UP) {
        cr_assert(sim_world_step(world, UINT64_MAX));
    }
    sim_net_forget(sim_world_net(world), 1, 2);
    talk_for(2 * peer_silence_limit_ms(election_ms));

    cr_assert(frames_pass());
}

Test(peer_reset, a_link_recovers_from_any_sequence_of_resets)
{
    static const uint64_t gaps_ms[] = {0, 50, 500, 1500, 2000, 2950, 3000, 3050, 6000};
    struct env *env = sim_host_env(sides[1].host);

    start_both();
    for (int round = 0; round < 300; round++) {
        for (uint64_t n = 1 + env_random_u64(env) % 4; n > 0; n--) {
            uint32_t from = 1 + env_random_u64(env) % 2;
            uint64_t kind = env_random_u64(env) % 4;

            talk_for(gaps_ms[env_random_u64(env) % ARRAY_LEN(gaps_ms)]);
            if (kind == 0) {
                sim_net_forget(sim_world_net(world), from, 3 - from);
            } else if (kind == 1) {
                reset_at_sender(from, 3 - from);
            } else {
                reset_at_receiver(from, 3 - from);
            }
        }
        talk_for(2 * peer_silence_limit_ms(election_ms) + 1000);

        cr_assert(frames_pass(), "round %d", round);
    }
}
