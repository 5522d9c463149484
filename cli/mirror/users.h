/* Copies roles and users from the source to the target. */
#ifndef KVD_CLI_MIRROR_USERS_H
#define KVD_CLI_MIRROR_USERS_H

#include "cli/mirror/mirror.h"

/* Existing roles and users are kept and receive any missing grants. Passwords cannot be
 * read, so new users get a random one. root is skipped to avoid a lockout. */
enum exit_code users_copy(struct mirror *m, struct err *err);

#endif
