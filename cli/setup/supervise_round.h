/* One decision of the supervisor: inspects the volume, asks the other containers, and
 * prepares the duty. It blocks for seconds, and so has a thread of its own. */
#ifndef KVD_CLI_SETUP_SUPERVISE_ROUND_H
#define KVD_CLI_SETUP_SUPERVISE_ROUND_H

#include "cli/setup/container.h"
#include "cli/setup/container_plan.h"
#include "cli/trust/token.h"

struct supervise_round {
    bool is_stopped;          /* set by the caller: kvd is not running */
    enum container_duty duty; /* DUTY_JOIN only with a token */
    bool has_silent;          /* another container has not answered */
    bool has_quorum;          /* another has a leader */
    bool has_rival;           /* with DUTY_RUN: that leader is another cluster's */
    bool is_alone;            /* see container_volume.h */
    bool may_init;            /* all conditions of an automatic kvd init hold */
    struct token token;
    struct err reason; /* for the operator; with DUTY_RUN, only if has_rival */
};

/* Creates a missing join secret, if it can. Each round does that too. */
void supervise_round_create_secret(const char *path);

void supervise_round_run(const struct container *c, struct supervise_round *out);

#endif
