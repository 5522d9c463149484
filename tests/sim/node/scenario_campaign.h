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

bool scenario_campaign_selects(const struct scenario_campaign *campaign,
                               const char *name);

#endif
