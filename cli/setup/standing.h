/* Asks the running clusters about the member that is on this machine, with its own key.
 * This changes nothing, and does not depend on the administrator's context. */
#ifndef KVD_CLI_SETUP_STANDING_H
#define KVD_CLI_SETUP_STANDING_H

#include "cli/setup/installation.h"
#include "cli/trust/token.h"
#include "node/offline/state_facts.h"

/* Sets in->here.standing and in->here.needed_at. token is NULL for kvd init. join is the
 * response to a check of that token, or NULL if there is none. */
void standing_find(struct installation *in, const struct token *token,
                   const Kvd__V1__JoinResponse *join);

/* A test copy replaces nothing. Fails if it would overwrite a member that runs here or
 * that a quorum may need. facts supplies client URLs, and may be NULL. */
int standing_check_spare(struct installation *in, const struct state_facts *facts,
                         struct err *err);

/* Succeeds if the member of the record answers on this machine, and its quorum lists it.
 */
int standing_check_serving(struct installation *in, struct err *err);

#endif
