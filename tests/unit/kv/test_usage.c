/* The estimate of the largest prefixes must name the right ones. */
#include "tests/unit/kv/fixture.h"

static struct fixture fx;
static struct kv_prefix top[KV_USAGE_PREFIXES];

static void open_store(void)
{
    fixture_open(&fx);
}

static void close_store(void)
{
    fixture_close(&fx);
}

TestSuite(usage, .init = open_store, .fini = close_store);

static size_t find_top(void)
{
    struct kv_usage *usage = kv_usage_begin(fx.kv);
    size_t n;

    while (!kv_usage_step(usage)) {
        kv_upkeep(fx.kv);
    }
    n = kv_usage_top(usage, top);
    kv_usage_close(usage);
    return n;
}

static void put_many(const char *format, int n, size_t value_bytes)
{
    char *value = mem_alloc(value_bytes + 1);
    char key[200];

    memset(value, 'v', value_bytes);
    value[value_bytes] = '\0';
    for (int i = 0; i < n; i++) {
        snprintf(key, sizeof(key), format, i);
        put(&fx, key, value);
    }
    free(value);
}

static void expect_about(size_t i, const char *name, unsigned percent)
{
    cr_expect_str_eq(top[i].name, name);
    cr_expect(top[i].percent + 8 > percent && top[i].percent < percent + 8, "%s %u%%",
              top[i].name, top[i].percent);
}

Test(usage, an_empty_store_has_no_prefixes)
{
    cr_expect_eq(find_top(), 0);
}

Test(usage, names_the_largest_prefixes_by_bytes)
{
    put_many("/registry/pods/default/p%d", 3000, 1000);
    put_many("/registry/small/s%d", 6000, 10);
    put_many("/registry/events/e%d", 1500, 1000);
    put_many("app:%d", 500, 1000);
    cr_assert_eq(find_top(), 2);
    expect_about(0, "/registry/", 92);
    expect_about(1, "app:", 8);
}

/* A single key often fills a store. */
Test(usage, old_versions_count)
{
    put_many("k/%d", 5000, 100);
    put_many("status", 3000, 1000);
    put_many("jobs/queue/%d", 500, 1000);
    cr_assert_eq(find_top(), 3);
    expect_about(0, "status", 70);
    expect_about(1, "k/", 19);
    expect_about(2, "jobs/queue/", 13);
}

Test(usage, deleted_keys_count_until_they_are_compacted)
{
    put_many("new/%d", 100, 1000);
    put_many("old/%d", 900, 1000);
    remove_keys(&fx, "old/", "old0");
    cr_assert_eq(find_top(), 2);
    expect_about(0, "old/", 90);
    compact_fully(&fx, kv_revision(fx.kv));
    put(&fx, "x", "1");
    compact_fully(&fx, kv_revision(fx.kv));
    find_top();
    expect_about(0, "new/", 99);
}

Test(usage, long_and_binary_names_are_truncated)
{
    char name[200];

    memset(name, 'n', sizeof(name) - 1);
    name[sizeof(name) - 1] = '\0';
    put(&fx, name, "1");
    cr_assert_eq(find_top(), 1);
    cr_expect_eq(strlen(top[0].name), 64);
}
