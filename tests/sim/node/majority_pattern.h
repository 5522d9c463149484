/* The patterns of `sim majority`. Each gives every member of a minority one lasting
 * state, and each of its links another. */
#ifndef KVD_SIM_NODE_MAJORITY_PATTERN_H
#define KVD_SIM_NODE_MAJORITY_PATTERN_H

#include <stdbool.h>
#include <stdint.h>

#include "tests/sim/world/sim_rng.h"

#define PATTERN_VOTERS_MAX   7
#define PATTERN_MINORITY_MAX (PATTERN_VOTERS_MAX / 2)

enum voter_state {
    VOTER_HEALTHY,
    VOTER_HUNG_LOG,
    VOTER_HUNG_VOTE,
    VOTER_HUNG_DATABASE,
    VOTER_HUNG_DISK,
    VOTER_FULL,
    VOTER_SLOW,
    VOTER_VERY_SLOW,
    VOTER_KILLED, /* from here on, the links do not matter */
    VOTER_POWERED_OFF,
    VOTER_PAUSED,
    VOTER_NSTATES,
};

/* A deaf member receives nothing over the link, and a mute one cannot send. */
enum link_state {
    LINK_UP,
    LINK_CUT,
    LINK_DEAF,
    LINK_MUTE,
    LINK_FLAPPING,
    LINK_LOSSY,
    LINK_NSTATES,
};

enum fault_order {
    ORDER_TOGETHER,
    ORDER_STATES_FIRST,
    ORDER_LINKS_FIRST,
    ORDER_LINKS_EARLY, /* their connections have been closed by then */
    ORDER_NKINDS,
};

/* What an operator requests at about the time of the faults. */
enum pattern_change { CHANGE_NONE, CHANGE_ADD, CHANGE_REMOVE_FAULTY, CHANGE_NKINDS };

/* Members have places here: first the minority, then the majority. */
struct pattern {
    uint32_t n_voters;
    bool has_leader; /* place 0 leads at first; otherwise the last place does */
    bool is_idle;    /* the writes begin after the faults */
    enum fault_order order;
    enum voter_state states[PATTERN_MINORITY_MAX];
    enum link_state links[PATTERN_MINORITY_MAX]
                         [PATTERN_VOTERS_MAX]; /* to higher places */
    uint32_t election_ms;                      /* 0: the default */
    enum pattern_change change;
    bool early_commit;
    bool short_logs; /* a member that falls behind needs a snapshot */
    bool large_writes;
    bool old_minority; /* it lacks the rules that 0.9.0 lacks */
};

/* The number of patterns of three voters. Higher numbers repeat them. */
uint64_t pattern_count(void);

/* The pattern of this number for three voters, and a random one for more. */
struct pattern pattern_choose(uint32_t n_voters, uint64_t number, struct sim_rng *rng);

/* Draws the fields from election_ms on. */
void pattern_vary(struct pattern *pattern, struct sim_rng *rng);

const char *pattern_state_name(enum voter_state state);
void pattern_print(const struct pattern *pattern);

#endif
