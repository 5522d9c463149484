/* kvctl cert renew for credentials from kvctl login. */
#ifndef KVD_CLI_TRUST_RENEW_ALL_H
#define KVD_CLI_TRUST_RENEW_ALL_H

#include "cli/session.h"

/* Renews the directories or, if n is 0, those of all contexts or of --context. Prints a
 * line for each, continues after a failure, and returns the last one. */
int renew_all_credentials(struct session *session, const char *const *dirs, size_t n,
                          struct err *err);

#endif
