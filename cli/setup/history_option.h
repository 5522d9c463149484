/* max-history-days during setup. Only a plain kvd init enables it, in kvd.yaml, from
 * where kvd join copies it. A variable in the Compose file or the chart would also reach
 * existing clusters, which would then keep deleted secrets longer without notice. */
#ifndef KVD_CLI_SETUP_HISTORY_OPTION_H
#define KVD_CLI_SETUP_HISTORY_OPTION_H

#include <stdio.h>

#include "cli/setup/installation.h"

/* Whether a container's environment sets the option. Its kvd.yaml then gets no copy. */
bool history_option_is_variable(struct installation *in);

/* Writes the lines for kvd.yaml, if this command enables the option. */
void history_option_write(struct installation *in, FILE *out);

/* Prints to stderr what this kvd.yaml keeps, unless another setting overrides it. */
void history_option_explain(struct installation *in, const char *config);

#endif
