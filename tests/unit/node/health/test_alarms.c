/* A store at its quota: what still works, where the alarm is reported, and how it
 * clears. */
#include "node/health/alarms.h"

#include <inttypes.h>

#include "tests/unit/node/lockers.h"

#define NO_SPACE ETCDSERVERPB__ALARM_TYPE__NOSPACE

static void three(void)
{
    open_lockers(3, 1);
    grant_leases(4);
}

TestSuite(alarms, .init = three, .fini = close_lockers, .timeout = 60);

/* Sets it on all members, since each checks its own. */
static void set_quota(int64_t bytes)
{
    for (uint32_t i = 1; i <= n_members; i++) {
        members[i].config.quota_bytes = bytes;
    }
    run_ms(200);
}

static const Etcdserverpb__AlarmResponse *alarm(
    Etcdserverpb__AlarmRequest__AlarmAction action, uint64_t member)
{
    Etcdserverpb__AlarmRequest req = ETCDSERVERPB__ALARM_REQUEST__INIT;

    req.action = action;
    req.memberid = member;
    req.alarm = action == ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__GET ? 0 : NO_SPACE;
    cr_assert_eq(ask("/etcdserverpb.Maintenance/Alarm", &req,
                     &etcdserverpb__alarm_response__descriptor),
                 GRPC_OK, "%s", answer_text);
    return (const Etcdserverpb__AlarmResponse *)answer_reply;
}

static size_t n_alarms(void)
{
    return alarm(ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__GET, 0)->n_alarms;
}

static uint64_t id_of(uint32_t number)
{
    return members[number].node->members.self;
}

static bool status_reports(const char *text)
{
    Etcdserverpb__StatusRequest req = ETCDSERVERPB__STATUS_REQUEST__INIT;
    const Etcdserverpb__StatusResponse *reply;

    cr_assert_eq(ask("/etcdserverpb.Maintenance/Status", &req,
                     &etcdserverpb__status_response__descriptor),
                 GRPC_OK);
    reply = (const Etcdserverpb__StatusResponse *)answer_reply;
    for (size_t i = 0; i < reply->n_errors; i++) {
        if (strcmp(reply->errors[i], text) == 0) {
            return true;
        }
    }
    return false;
}

Test(alarms, every_member_reports_a_full_store)
{
    char text[80];

    connect_to(2);
    cr_assert_eq(n_alarms(), 0);
    members[1].config.quota_bytes = 1;
    run_ms(200);

    cr_assert_eq(n_alarms(), 1);
    cr_assert_eq(alarm(0, 0)->alarms[0]->memberid, id_of(1));
    cr_assert_eq(alarm(0, 0)->alarms[0]->alarm, NO_SPACE);
    snprintf(text, sizeof(text), "memberID:%" PRIu64 " alarm:NOSPACE ", id_of(1));
    cr_assert(status_reports(text));

    members[1].config.quota_bytes = 0;
    run_ms(200);
    cr_assert_eq(n_alarms(), 0);
    cr_assert_not(status_reports(text));
}

Test(alarms, the_alarm_of_a_stopped_member_expires)
{
    connect_to(2);
    members[1].config.quota_bytes = 1;
    run_ms(200);
    cr_assert_eq(n_alarms(), 1);
    run_ms(10000);
    cr_assert_eq(n_alarms(), 1);
    kill_member(1);
    run_ms(10000);
    cr_assert_eq(n_alarms(), 0);
}

Test(alarms, a_paused_member_does_not_expire_other_members_alarms)
{
    connect_to(2);
    members[1].config.quota_bytes = 1;
    run_ms(200);
    for (int i = 0; i < 10; i++) {
        sim_host_freeze(members[2].host, sim_world_now(world) + 6 * SIM_S);
        run_ms(5990);
        cr_assert_eq(n_alarms(), 1);
        run_ms(2000);
    }
}

Test(alarms, any_member_can_disarm_and_the_cause_raises_it_again)
{
    const Etcdserverpb__AlarmRequest__AlarmAction off =
        ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__DEACTIVATE;

    connect_to(2);
    cr_assert_eq(alarm(off, id_of(1))->n_alarms, 0, "none is raised");
    members[1].config.quota_bytes = 1;
    run_ms(200);
    cr_assert_eq(alarm(off, id_of(1))->n_alarms, 1);
    run_ms(2000);
    cr_assert_eq(n_alarms(), 1, "its cause is still there");

    members[1].config.quota_bytes = 0;
    run_ms(200);
    cr_assert_eq(n_alarms(), 0);
}

Test(alarms, leases_locks_and_registrations_work_on_a_full_store)
{
    connect_to(1);
    set_quota(1);

    cr_assert_eq(put("k", "v"), GRPC_RESOURCE_EXHAUSTED);
    cr_assert_eq(grant(70, 60), GRPC_OK, "%s", answer_text);
    cr_assert_eq(put_with("service/1", 70), GRPC_OK, "%s", answer_text);
    lock_begin(0, "n", 1);
    locked(0);
    cr_assert_eq(revoke(70), GRPC_OK, "%s", answer_text);
}
