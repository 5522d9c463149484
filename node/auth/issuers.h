/* External token issuers (--token-issuers): Keycloak, Dex, Kubernetes or any other
 * provider of OpenID Connect JWTs. A file lists each issuer, its keys, the expected
 * audience, and the claims that identify the user.
 *
 * Call issuers_read once, then issuers_check for each new token; issuers_reload.h keeps
 * the result current. Errors in the file are reported with a line number; token errors
 * are statuses of status.def. */
#ifndef KVD_NODE_AUTH_ISSUERS_H
#define KVD_NODE_AUTH_ISSUERS_H

#include <stdbool.h>
#include <stdint.h>

#include "api/status.h"
#include "base/err.h"
#include "base/limits.h"

struct issuers;

struct issuers_claims {
    char user[LIMIT_AUTH_NAME + 1];
    int64_t ends_s; /* wall clock */
};

/* Also reads the key files. An invalid one leaves its issuer without those keys. */
int issuers_read(struct issuers **out, const char *path, struct err *err);
void issuers_close(struct issuers *issuers); /* accepts NULL */

/* For --check-config: runs each keys_command, and fails if any source of keys does. */
int issuers_load_keys(struct issuers *issuers, struct err *err);

/* Fails if next, a newer version of the file, appears to be truncated. */
int issuers_check_successor(const struct issuers *current, const struct issuers *next,
                            struct err *err);

/* Returns API_INVALID_AUTH_TOKEN if the text is not a JWT and API_TOKEN_ISSUER if its
 * issuer is unknown; in both cases it may be another kind of token. Any other error says
 * why the token is invalid. */
enum api_status issuers_check(const struct issuers *issuers, const char *token,
                              int64_t now_s, struct issuers_claims *out);

/* If the token's key is unknown, requests a run of its issuer's keys_command that begins
 * at or after since_ms. Returns whether to wait for that run: not if it has completed,
 * and not while the command is failing. */
bool issuers_request_keys(struct issuers *issuers, const char *token, uint64_t since_ms);

#endif
