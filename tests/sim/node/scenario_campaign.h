/* The command line of simulations that run a table of scenarios for several seeds. */
#ifndef KVD_SIM_NODE_SCENARIO_CAMPAIGN_H
#define KVD_SIM_NODE_SCENARIO_CAMPAIGN_H

#include <stdbool.h>
#include <stdint.h>

struct scenario_campaign {
    uint64_t first_seed;
    uint64_t n_seeds;
    const char *scenario; /* NULL: all */
    const char *plant;    /* an injected bug, or NULL */
    bool verbose;
};

/* Also redirects the members' logs, so the campaign must be static. False: the command
 * line is invalid. The caller checks the names of the scenario and the injected bug. */
bool scenario_campaign_parse(struct scenario_campaign *campaign, int argc, char **argv);

/* The parts of that, for a simulation with further options: rows for getopt_long, a
 * function that takes its result or returns false, and the redirection. */
#define SCENARIO_CAMPAIGN_OPTIONS                                                        \
    {"seeds", required_argument, NULL, 'n'}, {"from", required_argument, NULL, 'f'},     \
        {"scenario", required_argument, NULL, 's'},                                      \
        {"plant", required_argument, NULL, 'p'},                                         \
    {                                                                                    \
        "verbose", no_argument, NULL, 'v'                                                \
    }
bool scenario_campaign_take(struct scenario_campaign *campaign, int option);
void scenario_campaign_redirect_log(struct scenario_campaign *campaign);

bool scenario_campaign_selects(const struct scenario_campaign *campaign,
                               const char *name);

#endif
