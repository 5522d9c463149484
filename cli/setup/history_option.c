#include "cli/setup/history_option.h"

#include <stdlib.h>

#include "api/shared_options.h"
#include "cli/setup/config_text.h"

#define NEW_CLUSTER_DAYS "30"

static bool is_set(const char *variable)
{
    const char *value = getenv(variable);

    return value != NULL && value[0] != '\0';
}

/* Only in a container does the member share this command's environment. */
static bool has_variable(struct installation *in, const char *name)
{
    return in->container != NULL && (is_set(installation_printf(in, "KVD_%s", name)) ||
                                     is_set(installation_printf(in, "ETCD_%s", name)));
}

bool history_option_is_variable(struct installation *in)
{
    return has_variable(in, "MAX_HISTORY_DAYS");
}

void history_option_write(struct installation *in, FILE *out)
{
    if (in->goal == GOAL_CREATE && !history_option_is_variable(in)) {
        fputs(
            "\n# Old and deleted values stay readable this long, while they take little "
            "space.\n"
            "# Keep this equal on all members.\n" SHARED_HISTORY_DAYS
            ": " NEW_CLUSTER_DAYS "\n",
            out);
    }
}

void history_option_explain(struct installation *in, const char *config)
{
    const char *days = config_text_value(config, SHARED_HISTORY_DAYS, &in->arena);

    if (history_option_is_variable(in) || has_variable(in, "AUTO_COMPACTION_RETENTION") ||
        config_text_value(config, "auto-compaction-retention", &in->arena)[0] != '\0') {
        return;
    }
    if (days[0] == '\0' && plan_recovers(in->goal)) {
        fprintf(stderr,
                "\nThis member has the default retention, normally 24 hours of history. "
                "For up to " NEW_CLUSTER_DAYS " days,\nset %s.\n",
                in->container != NULL ? "KVD_MAX_HISTORY_DAYS=" NEW_CLUSTER_DAYS
                                        " for all containers"
                                      : SHARED_HISTORY_DAYS ": " NEW_CLUSTER_DAYS
                                                            " in each member's kvd.yaml");
    } else if (days[0] != '\0' && in->goal == GOAL_CREATE) {
        fprintf(stderr,
                "\nThe cluster keeps up to %s days of history, including deleted values "
                "(" SHARED_HISTORY_DAYS ").\n",
                days);
    }
}
