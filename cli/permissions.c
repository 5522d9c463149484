/* Every user may read their own roles, so none of this needs root. */
#include "cli/permissions.h"

#include <string.h>

#include "api/status.h"
#include "cli/lib/refusal.h"

int permissions_gather(struct client *client, const char *user, struct arena *arena,
                       struct coverage *coverage, bool *is_root, struct err *err)
{
    Etcdserverpb__AuthUserGetRequest who = ETCDSERVERPB__AUTH_USER_GET_REQUEST__INIT;
    Etcdserverpb__AuthUserGetResponse *found;
    int rc;

    who.name = (char *)user;
    rc = client_call(client, &client_user_get, &who.base, arena, &found, err);
    for (size_t i = 0; rc == 0 && i < found->n_roles && !*is_root; i++) {
        Etcdserverpb__AuthRoleGetRequest what = ETCDSERVERPB__AUTH_ROLE_GET_REQUEST__INIT;
        Etcdserverpb__AuthRoleGetResponse *role;

        *is_root = strcmp(found->roles[i], "root") == 0;
        what.role = found->roles[i];
        if (!*is_root) {
            rc = client_call(client, &client_role_get, &what.base, arena, &role, err);
        }
        for (size_t k = 0; rc == 0 && !*is_root && k < role->n_perm; k++) {
            coverage_add(coverage, arena, found->roles[i], role->perm[k]);
        }
    }
    return rc;
}

int permissions_ask_report(struct session *session, struct client *client,
                           const Kvd__V1__ReportResponse **report, struct err *err)
{
    Kvd__V1__ReportRequest request = KVD__V1__REPORT_REQUEST__INIT;
    int rc =
        client_call(client, &client_report, &request.base, &session->arena, report, err);

    if (rc == ERR_REFUSED && client_status_code(client) == GRPC_UNIMPLEMENTED) {
        *report = NULL;
        return 0;
    }
    return rc;
}

const char *permissions_user(const struct session *session,
                             const Kvd__V1__ReportResponse *report)
{
    if (report != NULL && !report->auth_enabled) {
        return NULL;
    }
    return report != NULL && report->user[0] != '\0' ? report->user
                                                     : session->settings.user;
}

/* etcd does not tell every user whether authentication is enabled, so this tries a read.
 */
static int probe_all_keys(struct client *client, struct arena *arena, bool *reads_all,
                          struct err *err)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    const Etcdserverpb__RangeResponse *res;
    int rc;

    request.key = request.range_end = api_bytes(slice_of("", 1));
    request.count_only = true;
    rc = client_call(client, &client_range, &request.base, arena, &res, err);
    *reads_all = rc == 0;
    return rc == ERR_REFUSED && refusal_in(err) == REFUSAL_PERMISSION_DENIED ? 0 : rc;
}

int permissions_readable(struct session *session, struct client *client,
                         struct coverage *coverage, struct err *err)
{
    static const Authpb__Permission all_keys = {
        .permtype = AUTHPB__PERMISSION__TYPE__READ,
        .key = {1, (uint8_t *)""},
        .range_end = {1, (uint8_t *)""},
    };
    const Kvd__V1__ReportResponse *report = NULL;
    int rc = permissions_ask_report(session, client, &report, err);
    const char *user = permissions_user(session, report);
    bool reads_all = report != NULL && !report->auth_enabled;

    if (rc == 0 && !reads_all && (report == NULL || user == NULL)) {
        rc = probe_all_keys(client, &session->arena, &reads_all, err);
    }
    if (rc == 0 && !reads_all) {
        rc = user != NULL ? permissions_gather(client, user, &session->arena, coverage,
                                               &reads_all, err)
                          : err_set(err, ERR_UNSUPPORTED,
                                    "finding the readable keys needs --user, or kvd "
                                    "0.7.0 or later on the server");
    }
    if (reads_all) {
        coverage_add(coverage, &session->arena, "root", &all_keys);
    }
    return rc;
}

void permissions_suggest_readable(struct err *err)
{
    if (refusal_in(err) == REFUSAL_PERMISSION_DENIED) {
        err_set_cause(err, err->code, err->cause,
                      "%s; add --readable to list only what you may read", err->text);
    }
}
