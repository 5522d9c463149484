/* etcd's records have the encoding of kvd's, but not its order or limits. etcd sorts
 * permissions by key alone, so a role can list one range twice; it then grants both. */
#include "kv/import_auth.h"

#include <stdlib.h>

#include "api/bytes.h"
#include "base/limits.h"
#include "base/utf8.h"
#include "kv/auth/auth_store.h"
#include "kv/key_text.h"

static int compare_roles(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

static int compare_ranges(const void *a, const void *b)
{
    const Authpb__Permission *one = *(Authpb__Permission *const *)a;
    const Authpb__Permission *other = *(Authpb__Permission *const *)b;
    int rc = slice_cmp(api_slice(one->key), api_slice(other->key));

    return rc != 0 ? rc
                   : slice_cmp(api_slice(one->range_end), api_slice(other->range_end));
}

static bool has_known_type(const Authpb__Permission *grant)
{
    return (unsigned)grant->permtype <= AUTHPB__PERMISSION__TYPE__READWRITE;
}

size_t import_auth_tidy_role(Authpb__Role *role)
{
    Authpb__Permission **grants = role->keypermission;
    size_t n_empty = 0;
    size_t n = 0;

    if (role->n_keypermission == 0) {
        return 0;
    }
    qsort(grants, role->n_keypermission, sizeof(grants[0]), compare_ranges);
    for (size_t i = 0; i < role->n_keypermission; i++) {
        if (!has_known_type(grants[i]) ||
            !auth_span_valid(grants[i]->key, grants[i]->range_end)) {
            n_empty++;
        } else if (n == 0 || compare_ranges(&grants[n - 1], &grants[i]) != 0) {
            grants[n++] = grants[i];
        } else if (grants[n - 1]->permtype != grants[i]->permtype) {
            grants[n - 1]->permtype = AUTHPB__PERMISSION__TYPE__READWRITE;
        }
    }
    role->n_keypermission = n;
    return n_empty;
}

static int reject(enum auth_kind kind, struct slice name, const char *what, size_t limit,
                  struct err *err)
{
    char text[KEY_TEXT_MAX];

    return err_set(
        err, ERR_INVALID,
        "%s \"%s\" exceeds kvd's limit of %zu %s; change that in etcd and save "
        "a new snapshot",
        kind == AUTH_USER ? "user" : "role", key_text(name, text), limit, what);
}

static int put(struct kv *kv, enum auth_kind kind, struct slice name,
               const ProtobufCMessage *record, struct err *err)
{
    char text[KEY_TEXT_MAX];

    if (name.len == 0 || !utf8_valid(name) || memchr(name.ptr, 0, name.len) != NULL ||
        auth_find(kv, kind, name) != NULL) {
        return err_set(err, ERR_INVALID,
                       "the name of %s \"%s\" is empty, repeated or not valid text",
                       kind == AUTH_USER ? "user" : "role", key_text(name, text));
    }
    if (name.len > LIMIT_AUTH_NAME) {
        return reject(kind, name, "bytes in a name", LIMIT_AUTH_NAME, err);
    }
    if (!auth_fits(kv, kind, record)) {
        return reject(kind, name, "bytes for all users and roles", LIMIT_AUTH_BYTES, err);
    }
    auth_put(kv, kind, record);
    return 0;
}

int import_auth_role(struct kv *kv, const Authpb__Role *role, struct err *err)
{
    struct slice name = api_slice(role->name);

    if (role->n_keypermission > LIMIT_AUTH_GRANTS) {
        return reject(AUTH_ROLE, name, "permissions", LIMIT_AUTH_GRANTS, err);
    }
    for (size_t i = 0; i < role->n_keypermission; i++) {
        if (role->keypermission[i]->key.len > LIMIT_AUTH_GRANT_KEY ||
            role->keypermission[i]->range_end.len > LIMIT_AUTH_GRANT_KEY) {
            return reject(AUTH_ROLE, name, "bytes in the key of a permission",
                          LIMIT_AUTH_GRANT_KEY, err);
        }
    }
    return put(kv, AUTH_ROLE, name, &role->base, err);
}

int import_auth_user(struct kv *kv, Authpb__User *user, struct err *err)
{
    Authpb__UserAddOptions options = AUTHPB__USER_ADD_OPTIONS__INIT;
    Authpb__User record = AUTHPB__USER__INIT;
    struct slice name = api_slice(user->name);

    if (user->n_roles > LIMIT_AUTH_USER_ROLES) {
        return reject(AUTH_USER, name, "roles", LIMIT_AUTH_USER_ROLES, err);
    }
    if (user->password.len > LIMIT_AUTH_PASSWORD) {
        return reject(AUTH_USER, name, "bytes in a password hash", LIMIT_AUTH_PASSWORD,
                      err);
    }
    if (user->n_roles > 0) {
        qsort(user->roles, user->n_roles, sizeof(user->roles[0]), compare_roles);
    }
    record.roles = user->roles;
    for (size_t i = 0; i < user->n_roles; i++) {
        if (i == 0 || strcmp(record.roles[record.n_roles - 1], user->roles[i]) != 0) {
            record.roles[record.n_roles++] = user->roles[i];
        }
    }
    options.no_password = user->options != NULL && user->options->no_password;
    record.name = user->name;
    record.password = user->password;
    record.options = &options;
    return put(kv, AUTH_USER, name, &record.base, err);
}
