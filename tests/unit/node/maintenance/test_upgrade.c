#include "api/cluster_version.h"
#include "tests/unit/node/members.h"
#include "upgrade.pb-c.h"

#define HOLD_MS 5000

static void three(void)
{
    open_world(3);
}

TestSuite(upgrade, .init = three, .fini = close_world);

static void restart_knowing(uint32_t number, uint32_t version)
{
    kill_member(number);
    members[number].config.version_max = version;
    start_member(number);
    run_until_ready();
}

/* Members at the first cluster version, with data. */
static void begin_old(void)
{
    for (uint32_t i = 1; i <= n_members; i++) {
        members[i].config.upgrade_hold_ms = HOLD_MS;
        restart_knowing(i, CLUSTER_VERSION_FIRST);
    }
    connect_to(1);
    cr_assert_eq(put("k", "v"), GRPC_OK, "%s", answer_text);
}

static void expect_version(uint32_t version)
{
    for (uint32_t i = 1; i <= n_members; i++) {
        cr_expect_eq(kv_cluster_version(members[i].node->kv), version, "member %u", i);
    }
}

Test(upgrade, a_new_cluster_has_the_newest_version_at_once)
{
    run_until_ready();
    run_ms(200);
    expect_version(CLUSTER_VERSION_MAX);
}

Test(upgrade, the_version_is_raised_after_the_hold_period)
{
    begin_old();
    restart_knowing(1, CLUSTER_VERSION_MAX);
    restart_knowing(2, CLUSTER_VERSION_MAX);
    run_ms(2 * HOLD_MS);
    expect_version(CLUSTER_VERSION_FIRST);

    restart_knowing(3, CLUSTER_VERSION_MAX);
    run_ms(HOLD_MS / 2);
    expect_version(CLUSTER_VERSION_FIRST);
    run_ms(HOLD_MS);
    expect_version(CLUSTER_VERSION_MAX);
}

Test(upgrade, a_downgrade_is_possible_during_the_hold)
{
    begin_old();
    for (uint32_t i = 1; i <= n_members; i++) {
        restart_knowing(i, CLUSTER_VERSION_MAX);
    }
    for (uint32_t i = 1; i <= n_members; i++) {
        restart_knowing(i, CLUSTER_VERSION_FIRST);
    }
    run_ms(2 * HOLD_MS);
    expect_version(CLUSTER_VERSION_FIRST);
    connect_to(2);
    cr_assert_eq(get("k", false), GRPC_OK);
    cr_assert_eq(got()->n_kvs, 1);
}

Test(upgrade, a_member_that_never_connected_blocks_the_raise)
{
    begin_old();
    kill_member(3);
    restart_knowing(1, CLUSTER_VERSION_MAX);
    restart_knowing(2, CLUSTER_VERSION_MAX);
    run_ms(2 * HOLD_MS);
    cr_expect_eq(kv_cluster_version(members[1].node->kv), CLUSTER_VERSION_FIRST);

    members[3].config.version_max = CLUSTER_VERSION_MAX;
    start_member(3);
    run_until_ready();
    run_ms(2 * HOLD_MS);
    expect_version(CLUSTER_VERSION_MAX);
}

/* It cannot be replaced before the upgrade, so its last known version counts. */
Test(upgrade, a_disk_lost_during_the_upgrade_does_not_block_it)
{
    begin_old();
    restart_knowing(1, CLUSTER_VERSION_MAX);
    restart_knowing(2, CLUSTER_VERSION_MAX);
    lose_disk(3);
    members[3].config.version_max = CLUSTER_VERSION_MAX;
    members[3].config.rejoin = true;
    start_joining(3);
    run_ms(HOLD_MS / 2);
    cr_expect_eq(kv_cluster_version(members[1].node->kv), CLUSTER_VERSION_FIRST);

    run_ms(HOLD_MS + 10000);
    cr_assert(node_ready(members[3].node));
    expect_version(CLUSTER_VERSION_MAX);
}

static const Kvd__V1__UpgradeStatusResponse *ask_status(void)
{
    Kvd__V1__UpgradeStatusRequest req = KVD__V1__UPGRADE_STATUS_REQUEST__INIT;

    cr_assert_eq(ask("/kvd.v1.Upgrade/Status", &req,
                     &kvd__v1__upgrade_status_response__descriptor),
                 GRPC_OK, "%s", answer_text);
    return (const Kvd__V1__UpgradeStatusResponse *)answer_reply;
}

static int finish(void)
{
    Kvd__V1__UpgradeFinishRequest req = KVD__V1__UPGRADE_FINISH_REQUEST__INIT;

    return ask("/kvd.v1.Upgrade/Finish", &req,
               &kvd__v1__upgrade_finish_response__descriptor);
}

Test(upgrade, finish_skips_the_hold)
{
    begin_old();
    restart_knowing(1, CLUSTER_VERSION_MAX);
    restart_knowing(2, CLUSTER_VERSION_MAX);
    connect_to(2);
    cr_expect_eq(ask_status()->next, CLUSTER_VERSION_FIRST, "member 3 is to be upgraded");
    cr_expect_eq(ask_status()->members[0]->knows, CLUSTER_VERSION_MAX);
    cr_expect_eq(finish(), GRPC_OK, "nothing to do");
    expect_version(CLUSTER_VERSION_FIRST);

    restart_knowing(3, CLUSTER_VERSION_MAX);
    cr_expect_eq(ask_status()->next, CLUSTER_VERSION_MAX);
    cr_expect_gt(ask_status()->hold_ms, HOLD_MS / 2);
    cr_expect_eq(finish(), GRPC_OK, "%s", answer_text);
    run_ms(500);
    expect_version(CLUSTER_VERSION_MAX);
    cr_expect_eq(ask_status()->hold_ms, 0);
}

Test(upgrade, finish_fails_while_a_members_version_is_unknown)
{
    begin_old();
    kill_member(3);
    restart_knowing(1, CLUSTER_VERSION_MAX);
    restart_knowing(2, CLUSTER_VERSION_MAX);
    connect_to(2);
    cr_expect_eq(ask_status()->next, 0);
    cr_expect_eq(finish(), GRPC_FAILED_PRECONDITION);
    cr_expect_not_null(strstr(answer_text, "start it first"));
}
