/* What `kvd init` and `kvd join` do in addition when they run through `exec` in a
 * container of `kvd supervise`. */
#ifndef KVD_CLI_SETUP_CONTAINER_SETUP_H
#define KVD_CLI_SETUP_CONTAINER_SETUP_H

#include "cli/setup/container.h"
#include "cli/setup/installation.h"
#include "cli/setup/old_cluster.h"
#include "cli/trust/token.h"

/* Sets in->container and the options that follow from it, and announces the command to
 * the supervisor. The caller closes the container if in->container is set. */
int container_setup_open(struct installation *in, struct container *c, struct err *err);

/* How long a command waits for containers whose names do not resolve yet. */
int64_t container_setup_deadline_ms(const struct installation *in);

/* For kvd join without a token. If nothing is left to do, prints why and sets *is_done.
 */
int container_setup_invite(struct installation *in, struct token *token, bool *is_done,
                           struct err *err);

/* Before a recovery, which can compare only running members: waits for those that are
 * starting, and refuses if one does not. Does nothing with --force. */
int container_setup_settle(struct installation *in, struct err *err);

/* Refuses a kvd init that could create a second cluster. No member may be running here,
 * so that the other containers see this command when they ask. `old` has the members that
 * a recovery has asked, and is otherwise NULL. */
int container_setup_check(struct installation *in, const struct old_cluster *old,
                          struct err *err);

/* After kvd init: waits until the containers that were empty vote. */
int container_setup_await(struct installation *in, struct err *err);

#endif
