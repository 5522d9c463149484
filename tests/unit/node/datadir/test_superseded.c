/* Old data is deleted only if the live database has all of its writes. */
#include "node/datadir/superseded.h"

#include "api/cluster_version.h"
#include "base/log.h"
#include "tests/unit/kv/fixture.h"

#define CLUSTER_ID 0xc
#define NOW_MS     INT64_C(1800000000000)
#define HOUR_MS    3600000

static struct fixture fx;
static struct datadir dir;
static char warning[1024];

static void on_line(void *owner, const char *line)
{
    if (strstr(line, "data-kept") != NULL) {
        (void)snprintf(warning, sizeof(warning), "%s", line);
    }
}

static void set_up(void)
{
    log_redirect(on_line, NULL);
    fixture_prepare(&fx);
    dir = (struct datadir){.env = &fx.env,
                           .path = fx.dir,
                           .current.number = 3,
                           .last_number = 3,
                           .identity.cluster_id = CLUSTER_ID};
}

static void tear_down(void)
{
    char command[128];

    fixture_close(&fx);
    (void)snprintf(command, sizeof(command), "rm -rf %s", fx.dir);
    cr_assert_eq(system(command), 0);
}

TestSuite(superseded, .init = set_up, .fini = tear_down);

/* The result is valid until the next call. */
static const char *path_of(const char *name)
{
    static char path[sizeof(fx.path)];

    cr_assert_lt(snprintf(path, sizeof(path), "%s/%s", fx.dir, name), (int)sizeof(path));
    return path;
}

static bool exists(const char *name)
{
    return access(path_of(name), F_OK) == 0;
}

/* Writes the common history up to revision `shared`, and then another timeline up to
 * revision `last`. The database stays open until the next call. */
static void write_database(const char *name, int64_t shared, int64_t last)
{
    fixture_stop(&fx);
    memcpy(fx.path, path_of(name), sizeof(fx.path));
    cr_assert_eq(fixture_try_open(&fx), 0, "%s", fx.err.text);
    fx.wall_ms = NOW_MS;
    raise_to(&fx, CLUSTER_VERSION_6);
    while (kv_revision(fx.kv) < last) {
        fx.wall_ms = kv_revision(fx.kv) < shared ? NOW_MS : NOW_MS + HOUR_MS;
        put(&fx, "key", "value");
    }
}

static void make_replaced(const char *name, uint64_t cluster_id)
{
    const struct identity id = {.cluster_id = cluster_id, .member_id = 1, .store_id = 1};

    cr_assert_eq(mkdir(path_of(name), 0700), 0);
    cr_assert_eq(identity_save(&id, fx.env.disk, path_of(name), &fx.err), 0);
}

/* As a member does that has caught up to revision 9. */
static void sweep(void)
{
    struct discards discards;

    write_database("state-3.db", 9, 9);
    discards_init(&discards, &fx.env);
    superseded_discard(&discards, &dir, fx.kv,
                       (struct superseded_scope){.databases = true, .replaced = true});
    while (!discards_idle(&discards)) {
        fixture_work(&fx);
    }
    cr_expect(exists("state-3.db"));
}

Test(superseded, a_database_with_later_writes_is_kept)
{
    write_database("state-1.db", 9, 9);
    write_database("state-2.db", 11, 11);

    sweep();

    cr_expect_not(exists("state-1.db"));
    cr_expect(exists("state-2.db"));
    cr_expect_not_null(strstr(warning, "10 to 11"), "%s", warning);
}

Test(superseded, a_replaced_directory_with_writes_of_another_timeline_is_kept)
{
    make_replaced("replaced-1", CLUSTER_ID);
    write_database("replaced-1/state-1.db", 6, 6);
    make_replaced("replaced-2", CLUSTER_ID);
    write_database("replaced-2/state-1.db", 4, 6);

    sweep();

    cr_expect_not(exists("replaced-1") || exists("replaced-diverged-1"));
    cr_expect(exists("replaced-diverged-2/state-1.db"));
    cr_expect_not_null(strstr(warning, "5 to 6"), "%s", warning);
}

Test(superseded, a_replaced_directory_of_another_cluster_is_kept)
{
    make_replaced("replaced-1", CLUSTER_ID + 1);
    write_database("replaced-1/state-1.db", 6, 6);

    sweep();

    cr_expect(exists("replaced-diverged-1/state-1.db"));
    cr_expect_not_null(strstr(warning, "its Raft log may have some"), "%s", warning);
}
