/* The conditions of an automatic kvd init beyond those of a manual one, which takes a
 * missing backup directory for an empty one. See ADR 36. These functions block; any
 * thread. */
#ifndef KVD_CLI_SETUP_AUTO_INIT_H
#define KVD_CLI_SETUP_AUTO_INIT_H

#include "cli/setup/container.h"

/* Fails unless every container proves that its backup directory exists and has no
 * backups. */
int auto_init_check(const struct container *c, struct err *err);

/* That proof, if the nonce asks for it and it is true; otherwise NULL. The caller frees
 * it. */
char *auto_init_answer(const struct container *c, const char *nonce);

#endif
