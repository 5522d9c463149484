/* The two commands, after their options are parsed. See installation.h for their steps.
 */
#ifndef KVD_CLI_SETUP_COMMANDS_H
#define KVD_CLI_SETUP_COMMANDS_H

#include "cli/setup/installation.h"
#include "cli/trust/token.h"

/* Steps 1 to 4, for an open installation that is not configured yet. */
int setup_init(struct installation *in, struct err *err);
int setup_join(struct installation *in, const struct token *token, struct err *err);

/* For a configured installation: fail if it is not what the command was to create. */
int setup_init_verify(struct installation *in, struct err *err);
int setup_join_verify(struct installation *in, const struct token *token,
                      struct err *err);

/* Print the next steps. */
int setup_init_explain(struct installation *in, struct err *err);
void setup_join_explain(struct installation *in);

#endif
