/* A killed member serves what it acknowledged, although its database lacks it. */
#include "kv/kv_private.h"
#include "tests/unit/node/hung_lane.h"
#include "tests/unit/node/members.h"

static void three(void)
{
    open_world(3);
}

TestSuite(commit_mark, .init = three, .fini = close_world);

/* Returns the member that acknowledged the last put, which alone is started again. */
static uint32_t put_and_kill_all(void)
{
    uint32_t leader;

    run_until_ready();
    leader = leader_number();
    connect_to(leader);
    cr_assert_eq(put("k", "old"), GRPC_OK);
    run_ms(3000);
    members[leader].node->kv->storage->retry_ms = UINT64_MAX; /* its thread lags */
    cr_assert_eq(put("k", "newer"), GRPC_OK);
    members[leader].node->kv->storage->is_discarded = true; /* closing stores nothing */
    for (uint32_t i = 1; i <= 3; i++) {
        kill_member(i);
    }
    return leader;
}

static size_t value_served_alone(uint32_t number)
{
    start_member(number);
    cr_assert_eq(kv_revision(members[number].node->kv), 2, "the database lacks the put");
    run_ms(3000);
    connect_to(number);
    cr_assert_eq(get("k", true), GRPC_OK);
    return got()->kvs[0]->value.len;
}

Test(commit_mark, a_member_alone_serves_what_it_acknowledged)
{
    uint32_t number = put_and_kill_all();

    cr_expect_eq(value_served_alone(number), strlen("newer"));
}

Test(commit_mark, an_entry_is_applied_only_when_the_file_names_it)
{
    uint32_t follower;
    struct node *node;
    int64_t revision;

    run_until_ready();
    run_ms(1000);
    follower = leader_number() % 3 + 1;
    node = members[follower].node;
    revision = kv_revision(node->kv);
    hang_lane(follower, ENV_LANE_MARK);

    connect_to(leader_number());
    cr_assert_eq(put("k", "v"), GRPC_OK);
    run_ms(200);
    cr_expect_gt(raftlog_last_applicable(node->log), node->commit_mark.index);
    cr_expect_eq(kv_revision(node->kv), revision);

    resume_lane();
    run_ms(200);
    cr_expect_eq(kv_revision(node->kv), revision + 1);
}

Test(commit_mark, a_damaged_file_commits_nothing)
{
    uint32_t number = put_and_kill_all();
    char path[128];
    FILE *file;

    (void)snprintf(path, sizeof(path), "%s/m%u/COMMITTED", base_dir, number);
    file = fopen(path, "r+");
    cr_assert_not_null(file);
    cr_assert_eq(fseek(file, 16, SEEK_SET), 0);
    cr_assert_geq(fputs("damaged!", file), 0);
    cr_assert_eq(fclose(file), 0);

    cr_expect_eq(value_served_alone(number), strlen("old"));
}
