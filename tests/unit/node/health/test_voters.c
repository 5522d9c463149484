#include "node/health/voters.h"

#include "api/quorum_full.h"
#include "node/pages/health.h"
#include "tests/unit/node/members.h"

enum condition { WELL, FULL, DOWN, N_CONDITIONS };

static void three(void)
{
    open_world(3);
    run_until_ready();
}

TestSuite(voters, .init = three, .fini = close_world, .timeout = 120);

static struct health health_of(uint32_t number)
{
    struct health health;

    node_get_health(members[number].node, &health);
    return health;
}

static const Etcdserverpb__StatusResponse *status_of(uint32_t number)
{
    Etcdserverpb__StatusRequest req = ETCDSERVERPB__STATUS_REQUEST__INIT;

    connect_to(number);
    cr_assert_eq(ask("/etcdserverpb.Maintenance/Status", &req,
                     &etcdserverpb__status_response__descriptor),
                 GRPC_OK);
    return (const Etcdserverpb__StatusResponse *)answer_reply;
}

static bool blames_quorum(const Etcdserverpb__StatusResponse *status)
{
    for (size_t i = 0; i < status->n_errors; i++) {
        if (strcmp(status->errors[i], API_QUORUM_FULL_TEXT) == 0) {
            return true;
        }
    }
    return false;
}

static bool passes_space_check(uint32_t number)
{
    struct health_query query = {.check = slice_str("disk_minority")};
    struct health health = health_of(number);
    struct buf page;
    bool passes;

    buf_init(&page, KIB);
    passes = health_render(HEALTH_PAGE_READYZ, &query, &health, true, &page);
    buf_close(&page);
    return passes;
}

static void assert_reports(uint32_t number, enum condition own, const int n[N_CONDITIONS])
{
    const Etcdserverpb__StatusResponse *status = status_of(number);
    bool quorum_full = n[DOWN] < 2 && n[WELL] < 2;
    bool has_errors = status->n_errors > 0;

    cr_assert_eq(health_of(number).n_voters_disconnected, n[DOWN]);
    cr_assert_eq(health_of(number).quorum_full, quorum_full);
    cr_assert_eq(health_of(number).n_members, 3);
    cr_assert_eq(passes_space_check(number), own == WELL || n[WELL] < 2);
    cr_assert_eq(blames_quorum(status), quorum_full && own == WELL);
    cr_assert_eq(has_errors, put("k", "v") != GRPC_OK, "%d well, %d full: %s", n[WELL],
                 n[FULL], answer_text);
}

/* The first condition is the leader's. */
static void try_conditions(const enum condition conditions[3])
{
    uint32_t numbers[3];
    int n[N_CONDITIONS] = {0};

    for (uint32_t i = 0; i < 3; i++) {
        numbers[i] = (leader_number() + i - 1) % 3 + 1;
    }
    for (int i = 0; i < 3; i++) {
        n[conditions[i]]++;
        members[numbers[i]].disk.space = conditions[i] == FULL ? MIB : GIB;
        if (conditions[i] == DOWN) {
            kill_member(numbers[i]);
        }
    }
    run_ms(10000);
    for (int i = 0; i < 3; i++) {
        if (conditions[i] != DOWN) {
            assert_reports(numbers[i], conditions[i], n);
        }
    }
    for (int i = 0; i < 3; i++) {
        members[numbers[i]].disk.space = GIB;
        if (conditions[i] == DOWN) {
            start_member(numbers[i]);
        }
    }
    run_ms(10000);
}

Test(voters, a_member_reports_an_error_exactly_when_its_writes_fail)
{
    for (enum condition leader = WELL; leader < N_CONDITIONS; leader++) {
        for (enum condition a = WELL; a < N_CONDITIONS; a++) {
            for (enum condition b = a; b < N_CONDITIONS; b++) {
                try_conditions((enum condition[]){leader, a, b});
            }
        }
    }
}

Test(voters, a_cut_between_followers_is_counted_but_is_no_error)
{
    uint32_t leader = leader_number();
    uint32_t a = leader % 3 + 1;
    uint32_t b = a % 3 + 1;

    sim_net_cut(sim_world_net(world), a, b, true);
    sim_net_cut(sim_world_net(world), b, a, true);
    run_ms(20000);

    for (uint32_t i = 1; i <= 3; i++) {
        cr_assert_eq(health_of(i).n_voters_disconnected, i != leader);
        cr_assert_not(health_of(i).quorum_full);
        cr_assert_eq(status_of(i)->n_errors, 0);
    }
}

Test(voters, a_returning_member_counts_the_entries_that_it_has_not_received)
{
    static const char prefix[] = "catching up: ";
    static char value[200 * KIB];
    uint32_t late = leader_number() % 3 + 1;
    bool has_lacked_entries = false;
    uint64_t committed;

    kill_member(late);
    connect_to(leader_number());
    memset(value, 'v', sizeof(value) - 1);
    for (int i = 0; i < 30; i++) {
        cr_assert_eq(put("k", value), GRPC_OK);
    }
    committed = health_of(leader_number()).log.commit_index;

    start_member(late);
    while (!members[late].node->readiness.settled) {
        struct health health = health_of(late);

        if (strncmp(health.waits_for, prefix, strlen(prefix)) == 0) {
            uint64_t left = strtoull(health.waits_for + strlen(prefix), NULL, 10);

            cr_assert_geq(health.applied_index + left, committed, "%s", health.waits_for);
            has_lacked_entries |= health.log.last_index < committed;
        }
        sim_world_step(world, UINT64_MAX);
    }
    cr_assert(has_lacked_entries);
}
