/* The two commands, after their options are parsed. See installation.h for their steps.
 */
#ifndef KVD_CLI_SETUP_COMMANDS_H
#define KVD_CLI_SETUP_COMMANDS_H

#include "cli/setup/installation.h"
#include "cli/trust/token.h"

/* Steps 1 to 4, for an open installation whose action is to begin, resume or replace.
 * With --dry-run, only step 1. A join may change the action to ACTION_CONFIRM or to a
 * refusal. */
int setup_init(struct installation *in, struct err *err);
int setup_join(struct installation *in, const struct token *token, struct err *err);

/* Steps 1 and 2 of kvd init --from and --from-survivor. setup_init continues. */
int setup_recover(struct installation *in, struct err *err);

const char *setup_invitation_id(struct installation *in, const struct token *token);

/* Print the next steps. */
int setup_init_explain(struct installation *in, struct err *err);
void setup_join_explain(struct installation *in);

/* Whether this machine has a former member, and the token has none of its CAs. */
bool setup_joins_other_cluster(const struct installation *in, const struct token *token);

#endif
