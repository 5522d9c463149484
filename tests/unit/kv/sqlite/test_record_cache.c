/* What the cache admits and evicts. */
#include "kv/sqlite/record_cache.h"

#include <criterion/criterion.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/limits.h"
#include "tests/unit/kv/draw.h"

#define N_FIT 900 /* rows of row_at that fit into the cache, approximately */

static struct record_cache cache = {.max = MIB};

static void close_cache(void)
{
    record_cache_clear(&cache);
}

TestSuite(record_cache, .fini = close_cache);

static struct row row_at(int64_t seq)
{
    static const uint8_t value[1024];

    return (struct row){.seq = seq,
                        .rev = seq,
                        .created = 1,
                        .number = 1,
                        .key = slice_str("key"),
                        .value = slice_of(value, sizeof(value))};
}

/* Returns the number of hits. */
static int read_rows(int64_t first, int n, enum record_use use)
{
    int n_hits = 0;

    for (int64_t seq = first; seq < first + n; seq++) {
        const struct row row = row_at(seq);

        if (record_cache_find(&cache, seq, use) != NULL) {
            n_hits++;
        } else {
            record_cache_offer(&cache, &row, use);
        }
        cr_assert_leq(cache.bytes, cache.max);
    }
    return n_hits;
}

Test(record_cache, one_large_scan_evicts_nothing)
{
    read_rows(1, N_FIT, RECORD_SCAN);

    read_rows(10000, 10 * N_FIT, RECORD_SCAN);

    cr_expect_eq(read_rows(1, N_FIT, RECORD_SCAN), N_FIT);
    cr_expect_eq(cache.n_evictions, 0);
}

Test(record_cache, repeated_and_overlapping_scans_spare_the_hot_keys)
{
    draw_seed();
    read_rows(1, N_FIT / 5, RECORD_GET);

    for (int i = 0; i < 200; i++) {
        read_rows(10000 + (int64_t)draw(3 * N_FIT), (int)draw(N_FIT), RECORD_SCAN);
    }

    cr_expect_gt(cache.n_evictions, 0);
    cr_expect_eq(read_rows(1, N_FIT / 5, RECORD_GET), N_FIT / 5);
}

Test(record_cache, hot_keys_get_in_when_scans_have_filled_it)
{
    read_rows(10000, 2 * N_FIT, RECORD_SCAN);

    read_rows(1, N_FIT / 5, RECORD_GET);

    cr_expect_eq(read_rows(1, N_FIT / 5, RECORD_GET), N_FIT / 5);
}

Test(record_cache, a_repeated_scan_that_does_not_fit_keeps_its_part)
{
    for (int i = 0; i < 5; i++) {
        read_rows(1, 2 * N_FIT, RECORD_SCAN);
    }

    cr_expect_geq(read_rows(1, 2 * N_FIT, RECORD_SCAN), N_FIT);
    cr_expect_eq(cache.n_evictions, 0);
}

Test(record_cache, a_new_working_set_moves_in_on_its_second_pass)
{
    read_rows(1, N_FIT, RECORD_SCAN);

    read_rows(10000, N_FIT, RECORD_SCAN);
    read_rows(10000, N_FIT, RECORD_SCAN);

    cr_expect_eq(read_rows(10000, N_FIT, RECORD_SCAN), N_FIT);
}

Test(record_cache, a_new_version_replaces_only_one_that_was_read)
{
    struct row row = row_at(2);

    read_rows(1, 1, RECORD_GET);
    row.prev = 1;
    record_cache_succeed(&cache, &row);
    cr_expect_null(record_cache_peek(&cache, 1));
    cr_expect_not_null(record_cache_peek(&cache, 2));

    row = row_at(3);
    row.prev = 2;
    record_cache_succeed(&cache, &row);
    cr_expect_null(record_cache_peek(&cache, 2));
    cr_expect_null(record_cache_peek(&cache, 3));
}

Test(record_cache, a_held_record_outlives_the_cache)
{
    struct record *record;
    struct row row;

    read_rows(7, 1, RECORD_GET);
    record = record_cache_find(&cache, 7, RECORD_GET);
    shared_hold(&record->shared);

    record_cache_clear(&cache);

    record_unpack(record_bytes(record), 7, &row);
    cr_expect(slice_eq(row.key, slice_str("key")));
    cr_expect_eq(row.rev, 7);
    cr_expect_eq(row.value.len, 1024);
    shared_drop(&record->shared);
}

Test(record_cache, a_limit_of_zero_keeps_nothing)
{
    cache.max = 0;

    read_rows(1, 10, RECORD_GET);

    cr_expect_eq(read_rows(1, 10, RECORD_GET), 0);
    cr_expect_eq(cache.bytes, 0);
}
