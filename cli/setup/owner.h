/* Lets root write with the permissions of the member's user.
 *
 * That user can replace any path inside its directories with a link, even while the
 * command runs. Between these calls, new files belong to the user, and writes fail where
 * the user's would. Root can still read everything, such as its own backups. */
#ifndef KVD_CLI_SETUP_OWNER_H
#define KVD_CLI_SETUP_OWNER_H

#include "cli/setup/installation.h"

/* The calls nest, and do nothing unless in->sets_owner. They apply to the calling thread
 * and those that it then starts, but not to a program that it executes. */
int owner_enter(struct installation *in, struct err *err);
void owner_leave(struct installation *in);

#endif
