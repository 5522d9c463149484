/* Free pages go back to the file system, and nothing else does. */
#include "kv/sqlite/holes.h"

#include "kv/sqlite/db.h"
#include "tests/unit/kv/fixture.h"

#define VALUE_BYTES 100000
#define N_KEYS      60

static struct fixture fx;

static void open_store(void)
{
    fixture_open(&fx);
}

static void close_store(void)
{
    fixture_close(&fx);
}

TestSuite(holes, .init = open_store, .fini = close_store, .timeout = 60);

static struct kv_stats stats(void)
{
    struct kv_stats out;

    kv_get_stats(fx.kv, &out);
    return out;
}

static void turns(void)
{
    for (int i = 0; i < 200; i++) {
        kv_upkeep(fx.kv);
        fixture_work(&fx);
    }
}

static void put_big(int i)
{
    static char value[VALUE_BYTES + 1];
    char key[16];

    memset(value, 'a' + i % 26, VALUE_BYTES);
    snprintf(key, sizeof(key), "k%02d", i);
    put(&fx, key, value);
    arena_reset(&fx.arena);
}

/* Values of some megabytes, of which a fifth lives on. */
static void fill_and_compact(void)
{
    for (int i = 0; i < N_KEYS; i++) {
        put_big(i);
    }
    for (int i = 0; i < N_KEYS; i++) {
        char key[16];

        snprintf(key, sizeof(key), "k%02d", i);
        if (i % 5 != 0) {
            put(&fx, key, "");
        }
    }
    cr_assert_eq(run_compact(&fx, kv_revision(fx.kv)), API_OK);
    turns();
}

static void expect_values(void)
{
    for (int i = 0; i < N_KEYS; i += 5) {
        Etcdserverpb__RangeResponse *response = NULL;
        char key[16];

        snprintf(key, sizeof(key), "k%02d", i);
        cr_assert_eq(run_range(&fx, range_new(&fx, key, NULL), &response), API_OK);
        cr_assert_eq(response->n_kvs, 1);
        cr_assert_eq(response->kvs[0]->value.len, VALUE_BYTES);
        cr_assert_eq(response->kvs[0]->value.data[VALUE_BYTES / 2], 'a' + i % 26);
        arena_reset(&fx.arena);
    }
}

Test(holes, are_made_when_asked_for)
{
    struct kv_stats before;

    fill_and_compact();
    before = stats();
    cr_assert_gt(before.db_bytes_held - before.db_bytes_in_use, 4000000);
    kv_defragment(fx.kv);
    turns();
    cr_expect_eq(stats().db_bytes, before.db_bytes, "its length stays");
    cr_expect_lt(stats().db_bytes_held - stats().db_bytes_in_use, 400000);
    expect_values();
    fixture_reopen(&fx);
    expect_values();
    cr_expect_lt(stats().db_bytes_held - stats().db_bytes_in_use, 400000);
}

Test(holes, are_filled_again)
{
    int64_t length;

    fill_and_compact();
    kv_defragment(fx.kv);
    turns();
    length = stats().db_bytes;
    fx.keeps_tail = true;
    for (int i = 0; i < N_KEYS; i++) {
        put_big(i);
    }
    fixture_write(&fx); /* to the WAL only */
    cr_expect_gt(stats().db_bytes_due, 3000000, "a checkpoint needs room for them");
    kv_defragment(fx.kv);
    turns();
    cr_expect_lt(stats().db_bytes, length + length / 4);
    expect_values();
    cr_expect(kv_rescan_step(fx.kv));
}

Test(holes, are_due_when_much_is_free_since_the_last_ones)
{
    struct holes holes = {0};

    cr_expect_not(holes_due(&holes, 100000, 10000, false));
    cr_expect(holes_due(&holes, 100000, 30000, false));
    cr_expect_not(holes_due(&holes, 100000, 40000, false),
                  "most of these are holes already");
    cr_expect_not(holes_due(&holes, 100000, 1000, false), "they were used again");
    cr_expect(holes_due(&holes, 100000, 30000, false));
    cr_expect(holes_due(&holes, 100000, 30000, true));
    cr_expect_not(holes_due(&holes, 100000, 30000, false));
    cr_expect_not(holes_due(&holes, 1000, 900, false), "too little to matter");
    holes.unknown = true;
    cr_expect_not(holes_due(&holes, 100000, 90000, true));
}
