/* Catching up: its three ways of finding rows agree, and its cost follows the events. */
/* STAGE = 2 */
#include <time.h>

#include "base/limits.h"
#include "tests/unit/kv/watching.h"

TestSuite(watch_catchup, .init = seen_open, .fini = seen_close);

/* Puts n keys, from PREFIX<first> on, in one revision. */
static void put_keys(const char *prefix, int first, int n)
{
    void *ops[101] = {NULL};

    for (int i = 0; i < n; i++) {
        char name[16];

        snprintf(name, sizeof(name), "%s%05d", prefix, first + i);
        ops[i] = op_put(&s.fx, name, "x");
    }
    cr_assert_eq(run_txn(&s.fx, txn_new(&s.fx, NULL, ops, NULL)), API_OK);
    arena_reset(&s.fx.arena);
}

static void ignore_woken(struct watch *watch)
{
}

static void watch_range(struct watch *watch, const char *from, const char *to,
                        int64_t start)
{
    const struct watch_options options = {
        .key = slice_str(from), .range_end = slice_str(to), .start = start};

    *watch = (struct watch){.woken = ignore_woken};
    cr_assert(watch_add(s.fx.kv, watch, &options));
}

/* Returns the number of turns that it takes. */
static int catch_up(const char *from, const char *to, size_t n_events)
{
    struct watch watch;
    int turns = 0;
    size_t n = 0;

    watch_range(&watch, from, to, 2);
    for (; !watch_waits(&watch); turns++) {
        struct watch_batch batch;

        cr_assert_lt(turns, 1000);
        watch_begin_turn(s.fx.kv);
        n += watch_pull(s.fx.kv, &watch, &batch) == WATCH_EVENTS ? batch.n : 0;
    }
    watch_remove(s.fx.kv, &watch);
    cr_assert_eq(n, n_events);
    return turns;
}

Test(watch_catchup, unrelated_rows_cost_nothing_if_few_keys_have_changed)
{
    put_keys("one", 0, 1);
    for (int i = 0; i < 50; i++) {
        put_keys("busy", 100 * i, 100);
        put_keys("few", 10 * i, 10);
    }
    put_keys("one", 0, 1);

    cr_expect_eq(catch_up("one", "onf", 2), 1);
    cr_expect_eq(catch_up("few", "fex", 500), 1);
    cr_expect_leq(catch_up("busy", "busz", 5000), 7);
}

Test(watch_catchup, a_short_read_waits_for_no_backlog_and_no_long_revision)
{
    struct watch backlog;
    struct watch_batch batch;
    struct spy key;
    struct spy range;

    for (int i = 0; i < 30; i++) {
        put_keys("busy", 100 * i, 100);
    }
    remove_keys(&s.fx, "busy", "busz");
    watch_range(&backlog, "busy", "busz", kv_revision(s.fx.kv));
    write_put(1);
    write_delete(1, 2);
    spy_open(&key, 1, 2, 2, 0);
    spy_open(&range, 0, 5, 2, 0);
    watch_begin_turn(s.fx.kv);
    cr_assert_eq(watch_pull(s.fx.kv, &backlog, &batch), WATCH_AGAIN);
    cr_assert(watch_budget_is_spent(s.fx.kv));
    cr_assert_eq(watch_unfinished(s.fx.kv), &backlog);

    spy_pull(&key);
    spy_pull(&range);

    cr_assert_eq(key.n_told, 2);
    cr_assert_eq(range.n_told, 2);
    do {
        watch_begin_turn(s.fx.kv);
    } while (watch_pull(s.fx.kv, &backlog, &batch) == WATCH_AGAIN);
    cr_assert_eq(batch.n, 3000);
    watch_remove(s.fx.kv, &backlog);
    spy_close(&key);
    spy_close(&range);
}

Test(watch_catchup, short_reads_of_a_turn_are_bounded)
{
    static struct spy spies[100];
    size_t n = 0;

    write_txn(0, 20, false);
    watch_begin_turn(s.fx.kv);
    for (size_t i = 0; i < ARRAY_LEN(spies); i++) {
        spy_open(&spies[i], 0, N_KEYS, 2, 0);
        spy_pull(&spies[i]);
        n += spies[i].n_told;
    }

    cr_assert_leq(n, LIMIT_WATCH_ROWS + 20);
    for (size_t i = 0; i < ARRAY_LEN(spies); i++) {
        spy_drain(&spies[i]);
        cr_assert_eq(spies[i].n_told, 20);
        spy_close(&spies[i]);
    }
}

/* The CPU time of replaying the first key from that revision. */
static clock_t replay_time(int64_t start)
{
    clock_t began = clock();
    struct spy spy;

    spy_open(&spy, 0, 1, start, WATCH_PREV_KV);
    spy_drain(&spy);
    spy_close(&spy);
    return clock() - began;
}

Test(watch_catchup, prev_kv_of_a_deleted_key_costs_as_much_as_of_a_live_one,
     .timeout = 300)
{
    clock_t live;

    s.fx.keeps_tail = true;
    for (int i = 0; i < 30000; i++) {
        write_put(0);
        arena_reset(&s.fx.arena);
    }
    live = replay_time(20000);
    write_delete(0, 1);

    cr_assert_lt(replay_time(20000), 3 * live);
}

/* ---- at random ---- */

enum way { WAY_WALK, WAY_MERGE, WAY_MARKS, WAY_ANY, WAY_NWAYS };

static void write_history(void)
{
    for (uint64_t n = 1 + draw(40); n > 0; n--) {
        int first = (int)draw(N_KEYS);

        switch (draw(5)) {
        case 0:
            write_delete(first, first + 1 + (int)draw((uint64_t)(N_KEYS - first)));
            break;
        case 1:
            write_txn(first, 1 + (int)draw(8), draw(2) == 0 && first + 2 < N_KEYS);
            break;
        case 2:
            put_keys("busy", (int)draw(300), 1 + (int)draw(5));
            break;
        default:
            write_put(first);
            break;
        }
        arena_reset(&s.fx.arena);
    }
    if (draw(2) == 0) {
        fixture_write(&s.fx);
    }
}

/* Any pull can end after a few rows, be deferred, or find a revision too large. */
static void pull_by(struct spy *spy, enum way way)
{
    struct watch *watch = &spy->watch;

    if (way != WAY_ANY || draw(2) == 0) {
        watch->has_backlog = true;
        watch->n_walks = way == WAY_ANY ? draw(2) : way == WAY_WALK;
    } else if (watch_unfinished(s.fx.kv) == NULL) {
        watch->has_backlog = false;
    }
    watch_set_merged_keys(s.fx.kv, way == WAY_MARKS ? 1 : way == WAY_ANY ? draw(3) : 0);
    watch_set_mark_bytes(s.fx.kv, 64 + draw(64));
    fixture_work(&s.fx);
    watch_begin_turn(s.fx.kv);
    s.fx.kv->watches.reading.rows_left = 1 + draw(draw(4) == 0 ? 200 : 8);
    s.fx.kv->cold_every = draw(8) == 0 ? 1 + draw(4) : 0;
    s.is_short_of_memory = draw(8) == 0;
    watch_set_batch_max(s.fx.kv, s.is_short_of_memory ? KIB + draw(100) : 0);
    spy_pull(spy);
    s.fx.kv->cold_every = 0;
}

/* Each spy compares its events with the list of all writes. */
static size_t compare_ways(void)
{
    int from = (int)draw(N_KEYS);
    int to = from + 1 + (int)draw((uint64_t)(N_KEYS - from));
    int64_t oldest = kv_compact_revision(s.fx.kv) > 0 ? kv_compact_revision(s.fx.kv) : 1;
    int64_t start = oldest + (int64_t)draw((uint64_t)(kv_revision(s.fx.kv) - oldest + 1));
    unsigned flags = (unsigned)draw(8);
    struct spy spies[WAY_NWAYS];

    start = draw(4) == 0 ? oldest : start;
    for (int way = 0; way < WAY_NWAYS; way++) {
        spy_open(&spies[way], from, to, start, flags);
        for (int pulls = 0; !watch_waits(&spies[way].watch); pulls++) {
            cr_assert_lt(pulls, 100000);
            pull_by(&spies[way], (enum way)way);
        }
        spy_caught_up(&spies[way]);
        spy_close(&spies[way]);
        cr_assert_eq(spies[way].n_told, spies[WAY_WALK].n_told);
    }
    return spies[WAY_WALK].n_told;
}

Test(watch_catchup, merging_marking_and_walking_give_the_same_events, .timeout = 300)
{
    size_t n_events = 0;

    draw_seed();
    for (int round = 0; round < 100; round++) {
        write_history();
        if (draw(4) == 0) {
            int64_t rev = kv_revision(s.fx.kv) - (int64_t)draw(20);

            if (rev > kv_compact_revision(s.fx.kv) && rev > 0) {
                compact_fully(&s.fx, rev);
            }
        }
        if (draw(20) == 0) {
            fixture_reopen(&s.fx);
        }
        for (int i = 0; i < 8; i++) {
            n_events += compare_ways();
        }
    }
    cr_assert_gt(n_events, 1000);
    cr_assert_gt(s.n_too_large, 0);
}
