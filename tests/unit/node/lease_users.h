/* Authentication for the clients of leases.h. */
#ifndef KVD_TESTS_UNIT_NODE_LEASE_USERS_H
#define KVD_TESTS_UNIT_NODE_LEASE_USERS_H

#include "tests/unit/node/leases.h"

static char root_token[sizeof(keeper.token)];

static inline void as_root(const char *path, const void *request,
                           const ProtobufCMessageDescriptor *reply)
{
    const char *metadata[] = {"token", root_token, NULL};

    begin_with(path, request, reply, 5000, root_token[0] != '\0' ? metadata : NULL);
    cr_assert_eq(wait_answer(), GRPC_OK, "%s: %s", path, answer_text);
}

static inline void add_administrator(char *name)
{
    Etcdserverpb__AuthUserAddRequest add = ETCDSERVERPB__AUTH_USER_ADD_REQUEST__INIT;
    Etcdserverpb__AuthUserGrantRoleRequest role =
        ETCDSERVERPB__AUTH_USER_GRANT_ROLE_REQUEST__INIT;

    add.name = add.password = role.user = name;
    role.role = (char *)"root";
    as_root("/etcdserverpb.Auth/UserAdd", &add,
            &etcdserverpb__auth_user_add_response__descriptor);
    as_root("/etcdserverpb.Auth/UserGrantRole", &role,
            &etcdserverpb__auth_user_grant_role_response__descriptor);
}

static inline void log_in(char *name, char *token)
{
    Etcdserverpb__AuthenticateRequest req = ETCDSERVERPB__AUTHENTICATE_REQUEST__INIT;

    req.name = req.password = name;
    as_root("/etcdserverpb.Auth/Authenticate", &req,
            &etcdserverpb__authenticate_response__descriptor);
    snprintf(token, sizeof(root_token), "%s",
             ((Etcdserverpb__AuthenticateResponse *)answer_reply)->token);
}

/* From now on, the user ann sends the renewals. */
static inline void enable_authentication(void)
{
    Etcdserverpb__AuthEnableRequest req = ETCDSERVERPB__AUTH_ENABLE_REQUEST__INIT;

    add_administrator((char *)"root");
    add_administrator((char *)"ann");
    as_root("/etcdserverpb.Auth/AuthEnable", &req,
            &etcdserverpb__auth_enable_response__descriptor);
    log_in((char *)"ann", keeper.token);
    log_in((char *)"root", root_token);
}

#endif
