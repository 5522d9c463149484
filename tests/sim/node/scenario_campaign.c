#include "tests/sim/node/scenario_campaign.h"

#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "tests/sim/world/sim_world.h"

static void on_log_line(void *owner, const char *line)
{
    const struct scenario_campaign *campaign = owner;
    char moment[SIM_MOMENT_MAX];

    if (campaign->verbose) {
        sim_world_say_moment(moment);
        printf("%s%s\n", moment, line);
    }
}

bool scenario_campaign_take(struct scenario_campaign *campaign, int option)
{
    if (option == 'n') {
        campaign->n_seeds = strtoull(optarg, NULL, 10);
    } else if (option == 'f') {
        campaign->first_seed = strtoull(optarg, NULL, 10);
    } else if (option == 's') {
        campaign->scenario = optarg;
    } else if (option == 'p') {
        campaign->plant = optarg;
    } else if (option == 'v') {
        campaign->verbose = true;
    } else {
        return false;
    }
    return true;
}

void scenario_campaign_redirect_log(struct scenario_campaign *campaign)
{
    log_setup(campaign->verbose ? LOG_DEBUG : LOG_ERROR, LOG_CONSOLE);
    log_redirect(on_log_line, campaign);
}

bool scenario_campaign_parse(struct scenario_campaign *campaign, int argc, char **argv)
{
    static const struct option options[] = {SCENARIO_CAMPAIGN_OPTIONS,
                                            {NULL, 0, NULL, 0}};
    int option;

    *campaign = (struct scenario_campaign){.first_seed = 1, .n_seeds = 1};
    while ((option = getopt_long(argc, argv, "", options, NULL)) != -1) {
        if (!scenario_campaign_take(campaign, option)) {
            return false;
        }
    }
    scenario_campaign_redirect_log(campaign);
    return optind == argc && campaign->n_seeds > 0;
}

bool scenario_campaign_selects(const struct scenario_campaign *campaign, const char *name)
{
    return campaign->scenario == NULL || strcmp(campaign->scenario, name) == 0;
}
