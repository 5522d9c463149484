/* Grants for large messages, over connections that share their memory. */
#include "tests/unit/wire/pair.h"

#define N_PAIRS 6
#define SEEDS   6

struct burst {
    struct wire_memory memory;
    struct wire_client clients[N_PAIRS];
    struct pair *pairs[N_PAIRS];
    struct wire_call *held[N_PAIRS * 100]; /* received and not answered, oldest first */
    size_t n_held;
    size_t n_answered;
    size_t peak;
};

static struct burst burst;

static void hold(struct pair *pair, struct wire_call *call, struct slice bytes)
{
    cr_assert(wire_may_hold(pair->server.wire, false));
    wire_hold(call, bytes.len);
    burst.held[burst.n_held++] = call;
}

static void open_burst(size_t memory)
{
    burst = (struct burst){.memory = {.received.max = memory, .unsent.max = MIB}};
    for (size_t i = 0; i < N_PAIRS; i++) {
        struct wire_limits client = pair_limits;
        struct wire_limits server = pair_limits;

        server.memory = &burst.memory;
        server.client = &burst.clients[i];
        burst.pairs[i] = pair_open_with(&client, &server);
        burst.pairs[i]->piece_max = 40000;
        burst.pairs[i]->on_message = hold;
    }
}

static void close_burst(void)
{
    for (size_t i = 0; i < N_PAIRS; i++) {
        pair_close(burst.pairs[i]);
        cr_assert_eq(burst.clients[i].waiting, 0);
        cr_assert_not(burst.clients[i].overdrawn);
    }
    cr_assert_eq(burst.memory.received.held, 0);
}

static void send_request(struct pair *pair, size_t size)
{
    struct wire_call *call = pair_call(pair, "/a.B/C");

    memset(wire_message_begin(call, size), 0, size);
    wire_half_close(call);
}

static void run_all(void)
{
    for (size_t i = 0; i < N_PAIRS; i++) {
        pair_run(burst.pairs[i]);
        wire_memory_grant(&burst.memory);
        if (burst.memory.received.held > burst.peak) {
            burst.peak = burst.memory.received.held;
        }
    }
}

static void answer_oldest(void)
{
    run_all();
    run_all(); /* for what the last connection's answer let in */
    cr_assert_lt(burst.n_answered, burst.n_held, "nothing advances");
    wire_finish(burst.held[burst.n_answered++], GRPC_OK, NULL);
}

Test(input, a_burst_of_several_times_the_memory_waits_and_stays_within_it)
{
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        uint64_t random = seed;
        size_t n = 0;

        open_burst(8 * MIB);
        for (; n < 36; n++) {
            random = random * 6364136223846793005u + 1;
            send_request(burst.pairs[(n + seed) % N_PAIRS],
                         70000 + (random >> 33) % 1000000);
        }

        while (burst.n_answered < n) {
            answer_oldest();
        }

        cr_assert_eq(burst.memory.refused, 0, "seed %u", seed);
        cr_assert_leq(burst.peak, 8 * MIB);
        close_burst();
    }
}

Test(input, small_messages_pass_a_burst_on_their_own_connection)
{
    size_t before;

    open_burst(4 * MIB);
    for (int i = 0; i < 20; i++) {
        send_request(burst.pairs[0], 300000);
    }
    run_all();
    before = burst.n_held;
    cr_assert_lt(before, 20);

    send_request(burst.pairs[0], 100);
    run_all();

    cr_assert_eq(burst.n_held, before + 1);
    cr_assert_eq(burst.memory.refused, 0);
    close_burst();
}

Test(input, a_connection_that_waits_is_served_before_one_that_just_was)
{
    open_burst(MIB);
    for (int i = 0; i < 4; i++) {
        send_request(burst.pairs[0], 600000);
    }
    run_all();
    send_request(burst.pairs[1], 600000);

    for (int i = 0; i < 3; i++) {
        answer_oldest();
    }

    cr_assert_eq(burst.pairs[1]->server.n_messages, 1);
    close_burst();
}

Test(input, closing_a_connection_passes_its_grant_on)
{
    open_burst(MIB);
    send_request(burst.pairs[0], 1500000);
    send_request(burst.pairs[0], 1500000);
    send_request(burst.pairs[1], 1500000);
    run_all();
    cr_assert_not_null(burst.memory.overdraft);
    cr_assert_eq(burst.pairs[1]->server.n_messages, 0);

    pair_close(burst.pairs[0]);
    burst.pairs[0] = pair_open();
    run_all();

    cr_assert_eq(burst.pairs[1]->server.n_messages, 1);
    close_burst();
}

Test(input, messages_that_are_held_for_long_block_nobody_and_stay_within_the_memory)
{
    open_burst(MIB);
    for (size_t i = 0; i < N_PAIRS; i++) {
        send_request(burst.pairs[i], 600000);
    }

    for (size_t i = 0; i < N_PAIRS; i++) {
        run_all();
        if (i < burst.n_held) {
            wire_hold_long(burst.held[i]);
        }
    }

    cr_assert_eq(burst.n_held, 2);
    cr_assert_eq(burst.memory.refused, N_PAIRS - 2);
    close_burst();
}

Test(input, a_single_request_does_not_wait_for_the_slow_burst_of_another_connection)
{
    open_burst(4 * MIB);
    for (int i = 0; i < 4; i++) {
        send_request(burst.pairs[0], 1900000);
    }
    run_all();
    cr_assert_not_null(burst.memory.overdraft);

    send_request(burst.pairs[1], 300000);
    run_all();
    run_all();

    cr_assert_eq(burst.pairs[1]->server.n_messages, 1);
    close_burst();
}
