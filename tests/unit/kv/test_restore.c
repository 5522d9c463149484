/* Restoring a backup's state into a new cluster. */
#include "api/cluster_version.h"
#include "tests/unit/kv/leases.h"

#define BUMP 1000

static struct fixture fx;

static void open_store(void)
{
    fixture_open(&fx);
}

static void close_store(void)
{
    fixture_close(&fx);
}

TestSuite(restore, .init = open_store, .fini = close_store);

static int restore(struct fixture *of, int64_t bump)
{
    static const char *const urls[] = {"http://p:1"};
    const struct kv_member members[] = {
        {.id = 7, .name = "m1", .peer_urls = urls, .n_peer_urls = 1}};
    const struct kv_restore how = {.members = members,
                                   .n_members = 1,
                                   .configuration = slice_str("configuration"),
                                   .bump = bump};

    return kv_restore(of->kv, &how, &of->err);
}

static void fill(struct fixture *of)
{
    cr_assert_eq(run_grant(of, 1, 60), API_OK);
    cr_assert_eq(run_put_lease(of, "leased", 1), API_OK);
    for (int i = 0; i < 5; i++) {
        cr_assert_eq(run_put(of, put_new(of, "k", "v")), API_OK);
    }
}

Test(restore, the_revision_jumps_and_the_history_is_compacted)
{
    int64_t before;

    fill(&fx);
    before = kv_revision(fx.kv);
    cr_assert_eq(restore(&fx, BUMP), 0, "%s", fx.err.text);
    cr_expect_eq(kv_revision(fx.kv), before + BUMP);
    cr_expect_eq(kv_compact_revision(fx.kv), before + BUMP);
    fixture_reopen(&fx); /* verifies all rows against the state hash */
    cr_expect_eq(kv_revision(fx.kv), before + BUMP);
    cr_assert_eq(run_put(&fx, put_new(&fx, "k", "v")), API_OK);
    cr_expect_eq(kv_revision(fx.kv), before + BUMP + 1);
}

Test(restore, leases_restart_with_their_full_ttl)
{
    uint64_t deadline_ms;

    fill(&fx);
    deadline_ms = kv_lease_deadline_ms(fx.kv);
    fx.passed_ms += 50000;
    cr_assert_eq(run_put(&fx, put_new(&fx, "k", "v")), API_OK);
    cr_assert_eq(kv_lease_deadline_ms(fx.kv), deadline_ms);
    cr_assert_eq(restore(&fx, BUMP), 0);
    cr_expect_geq(kv_lease_deadline_ms(fx.kv), kv_cluster_ms(fx.kv) + 60000);
}

Test(restore, the_members_are_those_of_the_new_cluster)
{
    const struct kv_member *members;
    struct slice configuration;
    uint64_t index;

    fill(&fx);
    cr_assert_eq(restore(&fx, BUMP), 0);
    fixture_reopen(&fx);
    cr_expect_eq(kv_cluster_version(fx.kv), CLUSTER_VERSION_MAX);
    cr_assert_eq(kv_members(fx.kv, &members), 1);
    cr_expect_eq(members[0].id, 7);
    cr_expect_str_eq(members[0].name, "m1");
    kv_configuration(fx.kv, &configuration, &index);
    cr_expect_eq(configuration.len, strlen("configuration"));
    cr_expect_eq(index, kv_applied_index(fx.kv));
}

Test(restore, restoring_is_deterministic)
{
    struct fixture other;

    fixture_open(&other);
    fill(&fx);
    fill(&other);
    cr_assert_eq(restore(&fx, BUMP), 0);
    cr_assert_eq(restore(&other, BUMP), 0);
    cr_expect_eq(kv_state_hash(fx.kv), kv_state_hash(other.kv));
    fixture_close(&other);
}

Test(restore, revisions_never_decrease)
{
    fill(&fx);
    cr_expect_eq(restore(&fx, -5), ERR_INVALID);
    cr_expect_eq(restore(&fx, INT64_MAX), ERR_INVALID);
}
