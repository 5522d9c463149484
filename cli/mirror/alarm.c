#include "cli/mirror/alarm.h"

#include "api/cluster_version.h"

static int ask(struct side *side, Etcdserverpb__AlarmRequest__AlarmAction action,
               uint64_t member, size_t *n, struct err *err)
{
    Etcdserverpb__AlarmRequest request = ETCDSERVERPB__ALARM_REQUEST__INIT;
    const Etcdserverpb__AlarmResponse *res;
    struct arena arena = {.max = LIMIT_CALL_ARENA};
    int rc;

    request.action = action;
    /* With this ID, a list includes the read-only state besides all alarms. */
    request.memberid = action == ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__GET
                           ? ALARM_MEMBER_READ_ONLY
                           : member;
    request.alarm = ETCDSERVERPB__ALARM_TYPE__NOSPACE;
    rc = side_call(side, &client_alarm, &request.base, SIDE_CALL_MS, &arena, &res, err);
    *n = 0;
    for (size_t i = 0; rc == 0 && i < res->n_alarms; i++) {
        *n += member == 0 || res->alarms[i]->memberid == member;
    }
    arena_close(&arena);
    return rc;
}

int alarm_is_active(struct side *side, uint64_t member, bool *active, struct err *err)
{
    size_t n;
    int rc = ask(side, ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__GET, member, &n, err);

    *active = n > 0;
    return rc;
}

int alarm_raise(struct side *side, uint64_t member, struct err *err)
{
    size_t n;

    return ask(side, ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__ACTIVATE, member, &n,
               err);
}

int alarm_disarm(struct side *side, uint64_t member, struct err *err)
{
    size_t n;

    return ask(side, ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__DEACTIVATE, member, &n,
               err);
}
