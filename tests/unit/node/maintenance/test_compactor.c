/* Automatic compaction: how far, by which member, and for which clusters. */
/* STAGE = 2 */
#include "api/cluster_version.h"
#include "tests/unit/node/members.h"

static void three(void)
{
    open_world(3);
}

TestSuite(compactor, .init = three, .fini = close_world);

static void restart_with(const char *mode, const char *retention)
{
    for (uint32_t i = 1; i <= n_members; i++) {
        kill_member(i);
        set_text(&members[i].config.retention_mode, mem_strdup(mode));
        set_text(&members[i].config.retention, mem_strdup(retention));
        start_member(i);
    }
    run_until_ready();
    connect_to(leader_number());
}

static int64_t compacted(void)
{
    return kv_compact_revision(members[leader_number()].node->kv);
}

static int64_t newest(void)
{
    return kv_revision(members[leader_number()].node->kv);
}

static void put_each_second(int n)
{
    for (int i = 0; i < n; i++) {
        run_ms(1000);
        cr_assert_eq(put("k", "v"), GRPC_OK, "%s", answer_text);
    }
}

Test(compactor, compacts_history_older_than_the_retention)
{
    restart_with("periodic", "20s");
    put_each_second(15);
    cr_expect_eq(compacted(), -1, "nothing is so old");
    put_each_second(60);
    cr_expect_lt(compacted(), newest() - 18, "what is younger stays");
    cr_expect_gt(compacted(), newest() - 48, "it is looked at every 20 s");

    run_ms(45000);
    cr_expect_eq(compacted(), newest(), "the last write also ages out");
}

Test(compactor, a_new_leader_continues_the_retention_period)
{
    uint32_t first;

    restart_with("periodic", "30s");
    put_each_second(25);
    first = leader_number();
    kill_member(first);
    run_ms(5000);
    connect_to(leader_number());
    put_each_second(20);
    cr_expect_gt(compacted(), 1, "a period did not restart");
    start_member(first);
}

Test(compactor, a_full_restart_does_not_reset_the_period)
{
    restart_with("periodic", "30s");
    for (int i = 0; i < 3; i++) {
        put_each_second(14);
        restart_with("periodic", "30s");
    }
    run_ms(2000);
    cr_expect_gt(compacted(), 1);
}

Test(compactor, retains_the_configured_number_of_revisions)
{
    restart_with("revision", "10");
    put_each_second(30);
    run_ms(301000);
    cr_expect_eq(compacted(), newest() - 10);
}

Test(compactor, zero_keeps_everything)
{
    restart_with("periodic", "0");
    members[leader_number()].config.quota_bytes = MIB;
    put_each_second(20);
    run_ms(400000);
    cr_expect_eq(compacted(), -1);
}

/* ---- default settings ---- */

static void put_large(int n)
{
    static char value[50000];

    memset(value, 'v', sizeof(value) - 1);
    for (int i = 0; i < n; i++) {
        cr_assert_eq(put("status", value), GRPC_OK, "%s", answer_text);
    }
}

static void limit_to(int64_t quota_bytes)
{
    for (uint32_t i = 1; i <= n_members; i++) {
        members[i].config.quota_bytes = quota_bytes;
    }
    run_until_ready();
    connect_to(leader_number());
}

Test(compactor, a_new_cluster_compacts_before_it_rejects_writes)
{
    limit_to(8 * MIB);
    put_each_second(5);
    cr_expect_eq(compacted(), -1);
    put_large(500);
    cr_expect_gt(compacted(), 1);
    cr_expect_lt(compacted(), newest() - 10, "no more than needed");
}

/* Compaction would free nothing, and would remove history that clients read. */
Test(compactor, keeps_history_when_live_keys_fill_the_quota)
{
    char key[16];

    limit_to(8 * MIB);
    put_each_second(3);
    for (int i = 0; i < 120; i++) {
        static char value[50000];

        memset(value, 'v', sizeof(value) - 1);
        snprintf(key, sizeof(key), "k%d", i);
        cr_assert_eq(put(key, value), GRPC_OK, "%s", answer_text);
    }
    run_ms(2000);
    cr_expect_eq(compacted(), -1);
}

/* ---- a cluster of an earlier version ---- */

static char advice[1024];

static void keep_advice(void *owner, const char *line)
{
    if (strstr(line, "auto-compaction-retention") != NULL) {
        strncat(advice, line, sizeof(advice) - strlen(advice) - 1);
    }
}

Test(compactor, an_older_cluster_keeps_everything_and_warns_once)
{
    for (uint32_t i = 1; i <= n_members; i++) {
        kill_member(i);
        members[i].config.version_max = CLUSTER_VERSION_FIRST;
        members[i].config.quota_bytes = 8 * MIB;
        start_member(i);
    }
    run_until_ready();
    connect_to(leader_number());
    put_large(5);
    log_redirect(keep_advice, NULL);
    for (uint32_t i = 1; i <= n_members; i++) {
        kill_member(i);
        members[i].config.version_max = CLUSTER_VERSION_MAX;
        members[i].config.upgrade_hold_ms = 1000;
        start_member(i);
        run_until_ready();
    }
    run_ms(5000);
    log_redirect(ignore_line, NULL);
    cr_expect_eq(kv_cluster_version(members[1].node->kv), CLUSTER_VERSION_MAX);
    connect_to(leader_number());
    put_large(100);
    run_ms(2000);
    cr_expect_eq(compacted(), -1);
    for (uint32_t i = 1; i <= n_members; i++) {
        char *end = strchr(advice, '\n');

        cr_assert(strstr(advice, "history-kept") != NULL, "member %u", i);
        memmove(advice, end != NULL ? end + 1 : strstr(advice, "history-kept") + 5,
                strlen(end != NULL ? end + 1 : strstr(advice, "history-kept") + 5) + 1);
    }
    cr_expect_null(strstr(advice, "history-kept"));
}
