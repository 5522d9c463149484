/* A directory from kvctl login, read as a context that is stored nowhere else. */
#ifndef KVD_CLI_LIB_LOGIN_DIR_H
#define KVD_CLI_LIB_LOGIN_DIR_H

#include <jansson.h>
#include <stdbool.h>

#include "base/err.h"

#define CREDENTIALS_KEY      "client.key"
#define CREDENTIALS_CERT     "client.crt"
#define CREDENTIALS_CA       "ca.crt"
#define CREDENTIALS_STATE    "renewal.json"  /* marks a directory that kvctl renews */
#define CREDENTIALS_RECOVERY "recovery.json" /* see cli/context_mark.h */

/* Whether a context's name, which may be NULL, is the path of such a directory. */
bool login_dir_is_named(const char *name);

/* Returns the absolute path without a final slash, to be freed. Symbolic links stay,
 * because they may be redirected to replace the files. */
char *login_dir_absolute(const char *dir);

/* Returns a new context with the directory's files, or NULL if a text is not UTF-8. */
json_t *login_dir_context(const char *dir, const char *endpoints);

/* Likewise with the directory's own endpoints. Returns ERR_NOT_FOUND if it has no login,
 * or ERR_INVALID if that is unusable. */
int login_dir_read(const char *dir, json_t **out, struct err *err);

#endif
