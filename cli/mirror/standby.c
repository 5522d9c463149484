/* The state is changed separately from the cutover record, in the order that leaves the
 * target closed after an interruption: it ends after the record says CUTOVER_DONE, and an
 * undo restores it before the source accepts writes. Every step can be repeated. */
#include "cli/mirror/standby.h"

#include "api/cluster_version.h"
#include "api/standby.h"
#include "cli/lib/refusal.h"
#include "cli/mirror/state.h"
#include "upgrade.pb-c.h"

#define ACTION(name) ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__##name

static int check_version(struct side *side, struct arena *arena, struct err *err)
{
    Kvd__V1__UpgradeStatusRequest request = KVD__V1__UPGRADE_STATUS_REQUEST__INIT;
    const Kvd__V1__UpgradeStatusResponse *res;
    struct timelines timelines;
    int rc = side_timelines(side, &timelines, err);

    if (rc == 0 && timelines.n == 0) {
        return err_set(err, ERR_UNSAFE, "it is etcd or an old version of kvd");
    }
    rc = rc == 0 ? side_call(side, &client_upgrade_status, &request.base, SIDE_CALL_MS,
                             arena, &res, err)
                 : rc;
    if (rc == 0 && res->version < CLUSTER_VERSION_10) {
        return err_set(err, ERR_UNSAFE,
                       "it has cluster version %u, and needs %d: upgrade all of its "
                       "members, then run kvctl upgrade finish",
                       res->version, CLUSTER_VERSION_10);
    }
    return rc;
}

/* Only the root role may list the users. */
static int check_root(struct side *side, struct arena *arena, struct err *err)
{
    Etcdserverpb__AuthStatusRequest request = ETCDSERVERPB__AUTH_STATUS_REQUEST__INIT;
    Etcdserverpb__AuthUserListRequest list = ETCDSERVERPB__AUTH_USER_LIST_REQUEST__INIT;
    const Etcdserverpb__AuthStatusResponse *status;
    const ProtobufCMessage *ignored;
    int rc = side_call(side, &client_auth_status, &request.base, SIDE_CALL_MS, arena,
                       &status, err);

    if (rc == 0 && !status->enabled) {
        return err_set(err, ERR_UNSAFE,
                       "without authentication it cannot distinguish the mirror from "
                       "other clients; run kvctl auth enable there");
    }
    rc = rc == 0 ? side_call(side, &client_user_list, &list.base, SIDE_CALL_MS, arena,
                             &ignored, err)
                 : rc;
    return rc != 0 && refusal_in(err) == REFUSAL_PERMISSION_DENIED
               ? err_set(err, ERR_UNSAFE, "the mirror's user needs the root role there")
               : rc;
}

int standby_check(struct side *side, struct err *err)
{
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    int rc = check_version(side, &arena, err);

    rc = rc == 0 ? check_root(side, &arena, err) : rc;
    arena_close(&arena);
    return rc == ERR_UNSAFE
               ? err_prefix(err, rc, "--standby cannot make the %s read-only", side->role)
               : rc;
}

static int ask(struct side *side, Etcdserverpb__AlarmRequest__AlarmAction action,
               bool *listed, struct err *err)
{
    Etcdserverpb__AlarmRequest request = ETCDSERVERPB__ALARM_REQUEST__INIT;
    const Etcdserverpb__AlarmResponse *res;
    struct arena arena = {.max = LIMIT_CALL_ARENA};
    int rc;

    request.action = action;
    request.memberid = ALARM_MEMBER_STANDBY;
    rc = side_call(side, &client_alarm, &request.base, SIDE_CALL_MS, &arena, &res, err);
    *listed = false;
    for (size_t i = 0; rc == 0 && i < res->n_alarms; i++) {
        *listed |= res->alarms[i]->memberid == ALARM_MEMBER_STANDBY;
    }
    arena_close(&arena);
    return rc;
}

/* kvd lists alarms for every user, so a server that denies it is no standby. */
int standby_is_active(struct side *side, bool *active, struct err *err)
{
    int rc = ask(side, ACTION(GET), active, err);

    return rc == SIDE_PERMANENT && refusal_in(err) == REFUSAL_PERMISSION_DENIED ? 0 : rc;
}

int standby_begin(struct mirror *m, struct err *err)
{
    bool active;
    int rc = standby_is_active(&m->to, &active, err);

    if (rc != 0 || active) {
        return rc;
    }
    rc = state_check_cutover(m, err); /* a cutover may have opened the target */
    if (rc != 0) {
        return rc;
    }
    m->must_compare = true;
    rc = ask(&m->to, ACTION(ACTIVATE), &active, err);
    if (rc == 0) {
        report_print(&m->report, "The target is now a standby: until the cutover, only "
                                 "the root role can write to it.");
    }
    return rc;
}

int standby_end(struct mirror *m, struct err *err)
{
    bool active;
    int rc = standby_is_active(&m->to, &active, err);

    return rc == 0 && active ? ask(&m->to, ACTION(DEACTIVATE), &active, err) : rc;
}
