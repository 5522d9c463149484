/* kvctl unlock: finds a detached hold by its token, releases it, and revokes its lease.
 */
#include <inttypes.h>
#include <string.h>

#include "cli/cmd/fence_option.h"
#include "cli/command.h"
#include "cli/errors.h"
#include "cli/need_kvd.h"
#include "cli/run/detached_lock.h"

static int not_held(struct err *err)
{
    return err_set(err, ERR_STALE,
                   "the lock is not held with this token; kvctl why explains how a lock "
                   "was lost");
}

static int find_lease(struct session *session, const Kvd__V1__Fence *fence,
                      int64_t *lease, struct err *err)
{
    Kvd__V1__LockInspectRequest request = KVD__V1__LOCK_INSPECT_REQUEST__INIT;
    const Kvd__V1__LockInspectResponse *res;
    int rc;

    request.name = fence->name;
    rc = session_call(session, &client_lock_inspect, &request.base, &res, err);
    if (rc != 0) {
        return rc == ERR_REFUSED ? need_kvd(session, "unlock", err) : rc;
    }
    for (size_t i = 0; i < res->n_line; i++) {
        const Kvd__V1__LockHold *hold = res->line[i];

        if (hold->token != fence->token || !hold->granted) {
            continue;
        }
        if (hold->n_holds != 1 || strcmp(hold->holds[0], DETACHED_HOLD) != 0) {
            return err_set(
                err, ERR_UNSAFE,
                "the lock is not detached, so its holder may still be running; "
                "stop the holder, or see kvctl help lock release");
        }
        *lease = hold->lease;
        return 0;
    }
    return not_held(err);
}

/* Without a request ID, a retry would find no hold and report the lock as lost. */
static int release(struct session *session, const Kvd__V1__Fence *fence, int64_t lease,
                   struct err *err)
{
    Kvd__V1__ReleaseRequest request = KVD__V1__RELEASE_REQUEST__INIT;
    struct client_method once = client_lock_release;
    const Kvd__V1__ReleaseResponse *res;
    int rc;

    once.repeatable = false;
    once.takes_id = true;
    request.name = fence->name;
    request.lease = lease;
    request.hold = (char *)DETACHED_HOLD;
    rc = session_call(session, &once, &request.base, &res, err);
    if (rc != 0) {
        return rc;
    }
    if (!res->released) {
        return not_held(err);
    }
    print_done(&session->printer, res->header, "released %.*s, token %" PRId64,
               (int)fence->name.len, (const char *)fence->name.data, fence->token);
    return 0;
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    struct kvd_client *client;
    Kvd__V1__Fence *fence;
    enum exit_code code;
    int64_t lease = 0;
    int rc;

    if (fence_parse(args[0], &session->arena, &fence, NULL) != 0) {
        return command_fail(err, EXIT_ARGUMENTS,
                            "\"%s\": expected NAME:TOKEN, as printed by kvctl lock "
                            "--detach; for any other lock, see kvctl help lock release",
                            args[0]);
    }
    code = session_kvd(session, &client, err);
    if (code != EXIT_OK) {
        return code;
    }
    rc = find_lease(session, fence, &lease, err);
    rc = rc == 0 ? release(session, fence, lease, err) : rc;
    if (rc != 0) {
        return fence_exit_code(rc, err);
    }
    kvd_lease_revoke(client, lease, NULL); /* if this fails, the empty lease expires */
    return EXIT_OK;
}

const struct command command_unlock = {
    .name = "unlock",
    .args = "NAME:TOKEN",
    .summary = "release a lock that lock --detach acquired",
    .details = "Releases the lock whose fence kvctl lock --detach printed. Any user who\n"
               "may read and write the lock can release it, from any host.\n\n"
               "The exit code is 7 if the lock is not held with this token, for example\n"
               "because it has expired or was already released. It is 4 if the lock is\n"
               "not detached, which protects running jobs.\n\n"
               "Example:\n"
               "  fence=$(kvctl lock /locks/app/deploy --detach --ttl 1h)\n"
               "  kvctl unlock \"$fence\"\n",
    .args_min = 1,
    .args_max = 1,
    .run = run,
};
