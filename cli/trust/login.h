/* Obtains a user's credentials and creates a context for them. Conflicts and a skewed
 * clock are detected before the cluster changes. Each function can be repeated. */
#ifndef KVD_CLI_TRUST_LOGIN_H
#define KVD_CLI_TRUST_LOGIN_H

#include "base/arena.h"
#include "cli/trust/token.h"
#include "node/pki/cert.h"

struct login_plan {
    const char *name;      /* of the context; NULL: the user's name */
    const char *dir;       /* NULL: that of the user's context, or credentials_dir */
    const char *endpoints; /* for the context; NULL: the members' client URLs */
    bool force;            /* replace another context or other credentials */
    bool keep_settings;    /* change only the file paths of an existing context */
    int64_t timeout_ms;
    struct arena *arena;
    const char *why_root_only; /* see login_read_key; otherwise NULL */
    /* Results; name, dir and endpoints are filled in too. */
    const char *user;
    const char *old_key; /* the ID of a key that was replaced here, or NULL */
    const char *old_dir; /* a --dir that the context no longer uses, or NULL */
};

/* These return ERR_EXISTS for a conflict, ERR_UNKNOWN if the cluster may have listed the
 * key, or an error of enroll_call. */
int login_with_token(struct login_plan *plan, const struct token *token, struct err *err);

/* `trust` has the endpoints and CAs. The new key replaces the member's administrator key.
 */
int login_as_member(struct login_plan *plan, const struct token *trust,
                    const struct cert *member_key, struct err *err);

/* Copies a user's key that the cluster already lists. */
int login_with_key(struct login_plan *plan, const struct token *trust,
                   const struct cert *key, struct err *err);

/* Loads a PEM private key. If root reaches it through another user's link, the plan may
 * copy it only to root's default directory. plan is NULL if the key is not copied. */
int login_read_key(struct login_plan *plan, const char *path, struct cert **out,
                   struct err *err);

#endif
