#include "tests/sim/node/majority_pattern.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/mem.h"

#define LINK_PAIRS      (LINK_NSTATES * (LINK_NSTATES + 1) / 2)
#define RUNNING_FAULTS  (VOTER_KILLED * LINK_PAIRS)
#define FAULTS_OF_THREE (RUNNING_FAULTS + VOTER_NSTATES - VOTER_KILLED)

uint64_t pattern_count(void)
{
    return (uint64_t)FAULTS_OF_THREE * 2 * 2 * ORDER_NKINDS;
}

static uint32_t take_digit(uint64_t *number, uint32_t base)
{
    uint32_t digit = (uint32_t)(*number % base);

    *number /= base;
    return digit;
}

/* The two links are an unordered pair; the seed decides which is which. */
static struct pattern enumerate(uint64_t number, struct sim_rng *rng)
{
    struct pattern pattern = {.n_voters = 3};
    uint32_t fault = take_digit(&number, FAULTS_OF_THREE);
    uint32_t swap = (uint32_t)sim_rng_between(rng, 0, 1);
    uint32_t low = fault % LINK_PAIRS;
    uint32_t high = 0;

    pattern.has_leader = take_digit(&number, 2) == 0;
    pattern.is_idle = take_digit(&number, 2);
    pattern.order = take_digit(&number, ORDER_NKINDS);
    if (fault >= RUNNING_FAULTS) {
        pattern.states[0] = VOTER_KILLED + fault - RUNNING_FAULTS;
        return pattern;
    }
    while (low > high) {
        high++;
        low -= high;
    }
    pattern.states[0] = fault / LINK_PAIRS;
    pattern.links[0][1 + swap] = low;
    pattern.links[0][2 - swap] = high;
    return pattern;
}

/* Favors a leader in the minority that keeps some links, because few others are hard. */
static struct pattern sample(uint32_t n_voters, struct sim_rng *rng)
{
    struct pattern pattern = {.n_voters = n_voters};
    uint32_t n_faulty = n_voters / 2;
    uint64_t worst_link = sim_rng_between(rng, LINK_CUT, LINK_NSTATES - 1);

    pattern.has_leader = sim_rng_chance(rng, 850000);
    pattern.is_idle = sim_rng_chance(rng, 300000);
    pattern.order = sim_rng_between(rng, 0, ORDER_NKINDS - 1);
    for (uint32_t i = 0; i < n_faulty; i++) {
        uint64_t n_states = i > 0 || !pattern.has_leader ? VOTER_NSTATES : VOTER_KILLED;

        pattern.states[i] = sim_rng_between(rng, 0, n_states - 1);
        for (uint32_t k = i + 1; k < n_voters; k++) {
            pattern.links[i][k] = sim_rng_chance(rng, k < n_faulty ? 750000 : 500000)
                                      ? LINK_UP
                                      : sim_rng_between(rng, LINK_CUT, worst_link);
        }
    }
    return pattern;
}

struct pattern pattern_choose(uint32_t n_voters, uint64_t number, struct sim_rng *rng)
{
    return n_voters == 3 ? enumerate(number, rng) : sample(n_voters, rng);
}

void pattern_vary(struct pattern *pattern, struct sim_rng *rng)
{
    static const uint32_t timeouts_ms[] = {1000, 1000, 1000, 300, 500, 2500};

    pattern->election_ms =
        timeouts_ms[sim_rng_between(rng, 0, ARRAY_LEN(timeouts_ms) - 1)];
    pattern->change = sim_rng_between(rng, 0, CHANGE_NKINDS - 1);
    pattern->early_commit = sim_rng_chance(rng, 500000);
    pattern->short_logs = sim_rng_chance(rng, 500000);
    pattern->large_writes = sim_rng_chance(rng, 200000);
    pattern->old_minority = sim_rng_chance(rng, 300000);
}

const char *pattern_state_name(enum voter_state state)
{
    static const char *const names[VOTER_NSTATES] = {
        "healthy", "hung-log",  "hung-vote", "hung-database", "hung-disk", "full",
        "slow",    "very-slow", "killed",    "powered-off",   "paused"};

    return names[state];
}

void pattern_print(const struct pattern *pattern)
{
    static const char *const links[LINK_NSTATES] = {"up",   "cut",      "deaf",
                                                    "mute", "flapping", "lossy"};
    static const char *const orders[ORDER_NKINDS] = {"together", "states first",
                                                     "links first", "links early"};
    static const char *const changes[CHANGE_NKINDS] = {"", ", a member is added",
                                                       ", a faulty member is removed"};

    for (uint32_t i = 0; i < pattern->n_voters / 2; i++) {
        printf("%s %s (", pattern_state_name(pattern->states[i]),
               i == 0 && pattern->has_leader ? "leader" : "follower");
        for (uint32_t k = i + 1; k < pattern->n_voters; k++) {
            printf("%s%s", links[pattern->links[i][k]],
                   k + 1 < pattern->n_voters ? " " : "), ");
        }
    }
    printf("%s, %s%s%s%s%s%s", orders[pattern->order],
           pattern->is_idle ? "idle" : "writing", changes[pattern->change],
           pattern->early_commit ? ", early commit" : "",
           pattern->short_logs ? ", short logs" : "",
           pattern->large_writes ? ", large writes" : "",
           pattern->old_minority ? ", old minority" : "");
    if (pattern->election_ms != 0) {
        printf(", timeout %" PRIu32 " ms", pattern->election_ms);
    }
}
