/* A user's key, certificate and CA file in one directory, and the context that uses and
 * renews them. Each function can be repeated after an interruption. */
#ifndef KVD_CLI_TRUST_CREDENTIALS_H
#define KVD_CLI_TRUST_CREDENTIALS_H

#include <stdbool.h>

#include "base/err.h"
#include "cli/lib/login_dir.h"
#include "cli/trust/token.h"
#include "node/pki/cert.h"
#include "trust.pb-c.h"

#define CREDENTIALS_OWNER "member" /* names an administrator's trust directory */

/* The default directory for a context, beside the contexts file. The caller frees it.
 * NULL if there is no home directory. */
char *credentials_dir(const char *context);

/* Likewise for any name in the directory of the contexts file. */
char *credentials_beside_contexts(const char *name);

/* Adds a context that renews these files, and selects it if there is no current one.
 * Returns ERR_EXISTS if a context of that name uses other files. */
int credentials_add_context(const char *context, const char *dir, const char *endpoints,
                            struct err *err);

/* Returns ERR_EXISTS or ERR_INVALID if credentials_add_context would. */
int credentials_check_context(const char *context, const char *dir, struct err *err);

/* Like credentials_add_context, but replaces any context of that name. */
int credentials_set_context(const char *context, const char *dir, const char *endpoints,
                            struct err *err);

/* Like credentials_add_context, but changes only the file paths of an existing one. */
int credentials_move_context(const char *context, const char *dir, const char *endpoints,
                             struct err *err);

/* Returns ERR_IO if this process cannot store files in the directory. */
int credentials_check_writable(const char *dir, bool create, struct err *err);

/* Pins the first two CAs of a PEM file. Returns ERR_INVALID if there is none. */
int credentials_read_cas(const char *path, struct token *out, struct err *err);

/* Returns the directory that kvctl renews this certificate file in, or NULL. The caller
 * frees it. cert_file may be NULL. */
char *credentials_dir_of(const char *cert_file);

/* ---- login: a new key replaces the current one only once it is certified ---- */

/* Returns the key for the login that `tag` identifies: the one of an earlier attempt, or
 * a new one, stored durably. */
int credentials_login_key(const char *dir, const char *tag, struct cert **out,
                          struct err *err);

/* Whether credentials_login_key would return an existing key. */
bool credentials_has_login(const char *dir, const char *tag);

/* Replaces all files, whichever cluster they were for. tag may be NULL if the key is not
 * from credentials_login_key. */
int credentials_login(const char *dir, const char *tag, const struct cert *key,
                      const Kvd__V1__EnrollResponse *response, const char *endpoints,
                      struct err *err);

/* Deletes the key of a login that the cluster has rejected. */
void credentials_login_discard(const char *dir, const char *tag);

/* ---- renewal ---- */

struct credentials_state {
    uint64_t generation; /* of the authority that the files are from */
    uint32_t lifetime_s;
    uint64_t members_generation; /* at which the endpoints were complete */
    char endpoints[TOKEN_ENDPOINTS_MAX];
    char login[2 * KEY_ID_SIZE + 1]; /* the tag of the current key */
    uint64_t cluster_id;             /* 0: unknown, as after 0.5.0 wrote the file */
};

struct stored_credentials {
    struct credentials_state state;
    struct cert *cert;  /* without the private key; NULL if it is missing or damaged */
    struct token trust; /* the CA file's IDs, and the stored endpoints */
    uint8_t issuer[KEY_ID_SIZE]; /* the CA in the CA file that signed cert, or zeros */
};

/* Returns ERR_NOT_FOUND if kvctl does not renew this directory. Close after a failure
 * too.
 */
int credentials_load(const char *dir, struct stored_credentials *out, struct err *err);
void credentials_close(struct stored_credentials *stored);

/* Loads the private key, and never creates one. */
int credentials_load_key(const char *dir, struct cert **out, struct err *err);

/* Whether the certificate is missing, or has at most a third of its lifetime left. */
bool credentials_are_due(const struct stored_credentials *stored, int64_t now_s);

/* Whether the CA file and the certificate's issuer are those that the authority asks for.
 */
bool credentials_match(const struct stored_credentials *stored,
                       const Kvd__V1__Authority *authority);

/* Whether following the authority would take the files back to an earlier state. The next
 * step of a rotation never does, whatever its generation: the stored generation may come
 * from a restored copy, or from before a rollback. */
bool credentials_are_newer(const struct stored_credentials *stored,
                           const Kvd__V1__Authority *authority);

/* Whether the directory belongs to the cluster that responded at this endpoint. It does
 * if the endpoint is one of its own, as after a recovery, and the ID is then recorded. At
 * another endpoint, the ID must be the recorded one or, without a record, a context must
 * list the endpoint. */
bool credentials_claim(const char *dir, uint64_t cluster_id, const char *endpoint);

enum credentials_scope {
    CREDENTIALS_ALL,         /* unless the files are newer than the response */
    CREDENTIALS_CERTIFICATE, /* only if it is due, and from a CA in the CA file */
};

/* Stores a renewal. Keeps a certificate that is not due and has the right issuer, and a
 * valid one if the new one is not valid now. */
int credentials_renew(const char *dir, const Kvd__V1__EnrollResponse *response,
                      enum credentials_scope scope, struct err *err);

/* Makes the endpoints of the directory, and of this user's contexts for it, follow the
 * members' client URLs as of that generation. `complete` means that every member has one,
 * and that no former member is expected to return.  */
int credentials_follow(const char *dir, const char *members, uint64_t generation,
                       bool complete, struct err *err);

/* Changes only the directory's endpoints. */
int credentials_set_endpoints(const char *dir, const char *endpoints, struct err *err);

#endif
