/* Offline verification matches the open store, wherever its last pages are stored. */
#include "api/cluster_version.h"
#include "tests/unit/kv/copying.h"
#include "tests/unit/kv/leases.h"

static struct fixture fx;

static void open_store(void)
{
    fixture_open(&fx);
    raise_to(&fx, CLUSTER_VERSION_5);
}

static void close_store(void)
{
    fixture_close(&fx);
}

TestSuite(verify, .init = open_store, .fini = close_store);

static int verify(struct kv_contents *out)
{
    const struct kv_verify how = {.disk = fx.env.disk, .path = fx.path};

    fixture_write(&fx);
    memset(&fx.err, 0, sizeof(fx.err));
    return kv_verify(&how, out, &fx.err);
}

static void expect_equal(int round)
{
    struct kv_contents found;

    cr_assert_eq(verify(&found), 0, "round %d: %s", round, fx.err.text);
    cr_expect_eq(found.hash, kv_state_hash(fx.kv));
    cr_expect_eq(found.revision, kv_revision(fx.kv));
    cr_expect_eq(found.applied_index, kv_applied_index(fx.kv));
}

Test(verify, finds_the_last_commit_across_wal_restarts)
{
    struct kv_stats stats;
    char value[3000];

    memset(value, 'v', sizeof(value) - 1);
    value[sizeof(value) - 1] = '\0';
    kv_set_wal_start(fx.kv, 256 * KIB);
    cr_assert_eq(run_grant(&fx, 1, 60), API_OK);
    for (int i = 0; i < 1200; i++) {
        char key[16];

        snprintf(key, sizeof(key), "k%d", i % 50);
        run_put(&fx, put_new(&fx, key, i % 3 == 0 ? value : "short"));
        kv_upkeep(fx.kv);
        if (i % 7 == 0) {
            fixture_work(&fx);
        }
        if (i % 40 == 0) {
            expect_equal(i);
        }
    }
    kv_get_stats(fx.kv, &stats);
    cr_assert_gt(stats.checkpoints, 2);
    while (!kv_idle(fx.kv) || fx.jobs != NULL) {
        fixture_work(&fx);
    }
    compact_fully(&fx, 600);
    expect_equal(-1);
    fixture_reopen(&fx);
    expect_equal(-2);
}

Test(verify, empty_and_foreign_files_are_rejected)
{
    const char *paths[] = {"build/kv-tests/empty.db", "build/kv-tests/text.db"};
    struct kv_contents found;

    for (int i = 0; i < 2; i++) {
        struct kv_verify how = {.disk = fx.env.disk, .path = paths[i]};
        FILE *file = fopen(paths[i], "w");

        for (int k = 0; i == 1 && k < 1000; k++) {
            fputs("this is no database\n", file);
        }
        fclose(file);
        cr_expect_eq(kv_verify(&how, &found, &fx.err), ERR_CORRUPT, "%s", fx.err.text);
        unlink(paths[i]);
    }
}

Test(verify, a_copy_matches_its_store)
{
    struct kv_verify how = {.disk = fx.env.disk};
    struct kv_contents found;
    struct kv_copy copy;
    char beside[128];
    FILE *file;

    for (int i = 0; i < 20; i++) {
        put(&fx, "key", "some value");
    }
    compact_fully(&fx, 10);
    copy_make(&fx, copy_path(&fx), &copy);
    how.path = copy_path(&fx);
    file = fopen(how.path, "a");
    fputs("a backup has more behind the last page", file);
    fclose(file);
    cr_assert_eq(kv_verify(&how, &found, &fx.err), 0, "%s", fx.err.text);
    cr_assert_eq(found.hash, copy.hash);
    cr_assert_eq(found.applied_index, copy.index);
    cr_assert_eq(found.revision, copy.revision);
    snprintf(beside, sizeof(beside), "%s-wal", how.path);
    cr_assert_neq(access(beside, F_OK), 0, "nothing is made beside it");
    copy_remove(how.path);
}
