/* kvctl lease ownership: shows or sets whether leases belong to their creator. */
#include <string.h>

#include "cli/command.h"
#include "cli/need_kvd.h"
#include "cli/print/print_ops.h"
#include "sharing.pb-c.h"

static void print_setting(struct printer *p, const Kvd__V1__LeaseOwnershipResponse *res)
{
    if (print_json_open(p, res->header)) {
        json_name(&p->json, "enabled");
        json_bool(&p->json, res->enabled);
        json_name(&p->json, "auth_enabled");
        json_bool(&p->json, res->auth_enabled);
        print_json_close(p);
        return;
    }
    print_done(p, res->header, "lease ownership is %s%s", res->enabled ? "on" : "off",
               res->enabled && !res->auth_enabled
                   ? ", but has no effect until authentication is enabled"
                   : "");
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    Kvd__V1__GetLeaseOwnershipRequest get = KVD__V1__GET_LEASE_OWNERSHIP_REQUEST__INIT;
    Kvd__V1__SetLeaseOwnershipRequest set = KVD__V1__SET_LEASE_OWNERSHIP_REQUEST__INIT;
    const Kvd__V1__LeaseOwnershipResponse *res;
    int rc;

    (void)values;
    if (n_args == 0) {
        rc = session_call(session, &client_get_lease_ownership, &get.base, &res, err);
    } else if (strcmp(args[0], "on") == 0 || strcmp(args[0], "off") == 0) {
        set.enabled = strcmp(args[0], "on") == 0;
        rc = session_call(session, &client_set_lease_ownership, &set.base, &res, err);
    } else {
        return command_fail(err, EXIT_ARGUMENTS, "\"%s\": expected on or off", args[0]);
    }
    if (rc == 0) {
        print_setting(&session->printer, res);
    }
    return exit_code_of(rc == ERR_REFUSED ? need_kvd(session, "lease ownership", err)
                                          : rc);
}

const struct command command_lease_ownership = {
    .name = "lease ownership",
    .args = "[on|off]",
    .summary = "show or set whether leases belong to their creator",
    .details = "While ownership is on, only the user who was granted a lease and users\n"
               "with the root role may renew it, revoke it or attach keys to it. Leases\n"
               "granted earlier have no owner. Ownership requires authentication and is\n"
               "off by default, as in etcd.\n\n"
               "Example:\n"
               "  kvctl lease ownership on\n",
    .args_max = 1,
    .run = run,
};
