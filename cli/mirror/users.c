/* Lists the roles and users of both sides, creates the missing roles and grants their
 * permissions, then does the same for users and their roles. Every step is idempotent.
 * What only the target has is named, and kept: it may be meant for that site. */
#include "cli/mirror/users.h"

#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/hex.h"
#include "base/mem.h"
#include "cli/lib/client.h"
#include "cli/print/print_auth.h"
#include "cli/print/quote.h"

#define ROOT         "root"
#define SECRET_BYTES 16
#define HASH_LEN     60 /* of bcrypt */

struct copy {
    struct mirror *m;
    struct arena arena;
    const Etcdserverpb__AuthRoleListResponse *roles; /* of the target */
    const Etcdserverpb__AuthUserListResponse *users;
    size_t n_extra; /* users, roles and grants that only the target has */
    bool is_kvd;    /* the target; false also for an old kvd */
};

static bool has(char *const *names, size_t n, const char *name)
{
    for (size_t i = 0; i < n; i++) {
        if (strcmp(names[i], name) == 0) {
            return true;
        }
    }
    return false;
}

static int ask(struct copy *copy, struct side *side, const struct client_method *method,
               const ProtobufCMessage *request, void *reply, struct err *err)
{
    return side_call(side, method, request, SIDE_CALL_MS, &copy->arena, reply, err);
}

static void print_result(const char *kind, const char *name, const char *what)
{
    char *quoted = quote_text(slice_str(name), 256);

    printf("%s %s, %s\n", kind, quoted, what);
    free(quoted);
}

/* Begins a warning; the caller ends the line. */
static void warn_extra(struct copy *copy, const char *kind, const char *name)
{
    fflush(stdout);
    fprintf(stderr, "warning: only the target has the %s ", kind);
    quote_write(stderr, slice_str(name));
    copy->n_extra++;
}

static void warn_extra_names(struct copy *copy, const char *kind, char *const *names,
                             size_t n, char *const *at_source, size_t n_source)
{
    for (size_t i = 0; i < n; i++) {
        if (strcmp(names[i], ROOT) != 0 && !has(at_source, n_source, names[i])) {
            warn_extra(copy, kind, names[i]);
            fputc('\n', stderr);
        }
    }
}

/* ---- roles ---- */

/* The copy has given each common range the source's permission type. */
static bool has_range(const Etcdserverpb__AuthRoleGetResponse *role,
                      const Authpb__Permission *perm)
{
    for (size_t i = 0; i < role->n_perm; i++) {
        if (slice_eq(api_slice(role->perm[i]->key), api_slice(perm->key)) &&
            slice_eq(api_slice(role->perm[i]->range_end), api_slice(perm->range_end))) {
            return true;
        }
    }
    return false;
}

static int warn_extra_permissions(struct copy *copy,
                                  const Etcdserverpb__AuthRoleGetRequest *get,
                                  const Etcdserverpb__AuthRoleGetResponse *at_source,
                                  struct err *err)
{
    const Etcdserverpb__AuthRoleGetResponse *role;
    int rc = ask(copy, &copy->m->to, &client_role_get, &get->base, &role, err);

    for (size_t i = 0; rc == 0 && i < role->n_perm; i++) {
        if (!has_range(at_source, role->perm[i])) {
            warn_extra(copy, "permission of the role", get->role);
            fputs(" for ", stderr);
            print_auth_range(stderr, role->perm[i]->key, role->perm[i]->range_end);
            fputc('\n', stderr);
        }
    }
    return rc;
}

static int copy_role(struct copy *copy, char *name, struct err *err)
{
    Etcdserverpb__AuthRoleGetRequest get = ETCDSERVERPB__AUTH_ROLE_GET_REQUEST__INIT;
    Etcdserverpb__AuthRoleAddRequest add = ETCDSERVERPB__AUTH_ROLE_ADD_REQUEST__INIT;
    const Etcdserverpb__AuthRoleGetResponse *role;
    const ProtobufCMessage *ignored;
    char what[64];
    int rc;

    get.role = name;
    add.name = name;
    rc = ask(copy, &copy->m->from, &client_role_get, &get.base, &role, err);
    if (rc == 0 && !has(copy->roles->roles, copy->roles->n_roles, name)) {
        rc = ask(copy, &copy->m->to, &client_role_add, &add.base, &ignored, err);
    }
    for (size_t i = 0; rc == 0 && i < role->n_perm; i++) {
        Etcdserverpb__AuthRoleGrantPermissionRequest grant =
            ETCDSERVERPB__AUTH_ROLE_GRANT_PERMISSION_REQUEST__INIT;

        grant.name = name;
        grant.perm = role->perm[i];
        rc = ask(copy, &copy->m->to, &client_role_grant_permission, &grant.base, &ignored,
                 err);
    }
    if (rc == 0) {
        snprintf(what, sizeof(what), "permissions: %zu", role->n_perm);
        print_result("role", name, what);
        rc = warn_extra_permissions(copy, &get, role, err);
    }
    return rc;
}

/* ---- users ---- */

/* kvd gets a random hash, because it would take a random password for a real one, and
 * refuse the empty password with the user's own certificate. Others get a password,
 * because etcd 3.4 ignores a hash, and would create an open account. */
static int add_user(struct copy *copy, char *name, struct err *err)
{
    Etcdserverpb__AuthUserAddRequest add = ETCDSERVERPB__AUTH_USER_ADD_REQUEST__INIT;
    const ProtobufCMessage *ignored;
    uint8_t secret[SECRET_BYTES];
    char password[2 * SECRET_BYTES + 1];
    char hash[HASH_LEN + 1];
    char base64[HASH_LEN / 3 * 4 + 1];

    if (getrandom(secret, sizeof(secret), 0) != (ssize_t)sizeof(secret)) {
        return err_set(err, ERR_IO, "cannot obtain random bytes from the system");
    }
    hex_encode(secret, SECRET_BYTES, password);
    add.name = name;
    if (copy->is_kvd) {
        snprintf(hash, sizeof(hash), "$2b$10$%.22s%.31s", password, password);
        EVP_EncodeBlock((uint8_t *)base64, (const uint8_t *)hash, HASH_LEN);
        add.hashedpassword = base64;
    } else {
        add.password = password;
    }
    return ask(copy, &copy->m->to, &client_user_add, &add.base, &ignored, err);
}

static int warn_extra_roles(struct copy *copy,
                            const Etcdserverpb__AuthUserGetRequest *get,
                            const Etcdserverpb__AuthUserGetResponse *at_source,
                            struct err *err)
{
    const Etcdserverpb__AuthUserGetResponse *user;
    int rc = ask(copy, &copy->m->to, &client_user_get, &get->base, &user, err);

    for (size_t i = 0; rc == 0 && i < user->n_roles; i++) {
        if (!has(at_source->roles, at_source->n_roles, user->roles[i])) {
            warn_extra(copy, "grant of the role", user->roles[i]);
            fputs(" to the user ", stderr);
            quote_write(stderr, slice_str(get->name));
            fputc('\n', stderr);
        }
    }
    return rc;
}

static int copy_user(struct copy *copy, char *name, struct err *err)
{
    Etcdserverpb__AuthUserGetRequest get = ETCDSERVERPB__AUTH_USER_GET_REQUEST__INIT;
    bool exists = has(copy->users->users, copy->users->n_users, name);
    const Etcdserverpb__AuthUserGetResponse *user;
    const ProtobufCMessage *ignored;
    int rc;

    get.name = name;
    rc = ask(copy, &copy->m->from, &client_user_get, &get.base, &user, err);
    if (rc == 0 && !exists) {
        rc = add_user(copy, name, err);
    }
    for (size_t i = 0; rc == 0 && i < user->n_roles; i++) {
        Etcdserverpb__AuthUserGrantRoleRequest grant =
            ETCDSERVERPB__AUTH_USER_GRANT_ROLE_REQUEST__INIT;

        grant.user = name;
        grant.role = user->roles[i];
        rc = ask(copy, &copy->m->to, &client_user_grant_role, &grant.base, &ignored, err);
    }
    if (rc == 0) {
        print_result("user", name,
                     exists ? "already exists" : "needs a password: kvctl user passwd");
        rc = warn_extra_roles(copy, &get, user, err);
    }
    return rc;
}

/* ---- entry point ---- */

static int list(struct copy *copy, struct side *side,
                const Etcdserverpb__AuthRoleListResponse **roles,
                const Etcdserverpb__AuthUserListResponse **users, struct err *err)
{
    Etcdserverpb__AuthRoleListRequest of_roles =
        ETCDSERVERPB__AUTH_ROLE_LIST_REQUEST__INIT;
    Etcdserverpb__AuthUserListRequest of_users =
        ETCDSERVERPB__AUTH_USER_LIST_REQUEST__INIT;
    int rc = ask(copy, side, &client_role_list, &of_roles.base, roles, err);

    return rc == 0 ? ask(copy, side, &client_user_list, &of_users.base, users, err) : rc;
}

enum exit_code users_copy(struct mirror *m, struct err *err)
{
    struct copy copy = {.m = m, .arena = {.max = LIMIT_CLIENT_ARENA}};
    const Etcdserverpb__AuthRoleListResponse *roles;
    const Etcdserverpb__AuthUserListResponse *users;
    struct timelines timelines;
    int rc = list(&copy, &m->from, &roles, &users, err);

    rc = rc == 0 ? list(&copy, &m->to, &copy.roles, &copy.users, err) : rc;
    rc = rc == 0 ? side_timelines(&m->to, &timelines, err) : rc;
    copy.is_kvd = rc == 0 && timelines.n > 0;
    for (size_t i = 0; rc == 0 && i < roles->n_roles; i++) {
        if (strcmp(roles->roles[i], ROOT) != 0) {
            rc = copy_role(&copy, roles->roles[i], err);
        }
    }
    for (size_t i = 0; rc == 0 && i < users->n_users; i++) {
        if (strcmp(users->users[i], ROOT) != 0) {
            rc = copy_user(&copy, users->users[i], err);
        }
    }
    if (rc == 0) {
        warn_extra_names(&copy, "role", copy.roles->roles, copy.roles->n_roles,
                         roles->roles, roles->n_roles);
        warn_extra_names(&copy, "user", copy.users->users, copy.users->n_users,
                         users->users, users->n_users);
    }
    if (copy.n_extra > 0) {
        fputs("Deletions and revocations are not copied; repeat them at the target.\n",
              stderr);
    }
    arena_close(&copy.arena);
    return rc == 0 ? EXIT_OK : exit_code_of(rc);
}
