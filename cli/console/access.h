/* Decides which HTTP requests kvctl console accepts. Every local user and every website
 * can reach a loopback port, so each API call must carry a random secret. Only the static
 * files, which are the same for all clusters, need none. */
#ifndef KVD_CLI_CONSOLE_ACCESS_H
#define KVD_CLI_CONSOLE_ACCESS_H

#include "node/http/http1.h"

#define ACCESS_SECRET_LEN 32 /* hexadecimal digits */

void access_new_secret(char secret[ACCESS_SECRET_LEN + 1]);

/* Returns 0 to accept the request, or an HTTP status and *why. */
int access_check(const char *secret, const struct web_call *call, const char **why);

#endif
