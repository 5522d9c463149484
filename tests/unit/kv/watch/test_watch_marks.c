/* Watches with thousands of changed keys receive exactly the events of a full history,
 * whatever happens to the store while they catch up. */
/* STAGE = 2 */
#define N_KEYS 2400

#include "base/log.h"
#include "base/minmax.h"
#include "kv/rewrite.h"
#include "kv/watch/watch_marks.h"
#include "tests/unit/kv/copying.h"
#include "tests/unit/kv/watching.h"

#define N_SPIES 4

static size_t n_pulls_with[WATCH_MARKS_ABANDONED]; /* by the state of the marks */
static char next_path[sizeof(s.fx.path)];

static void drop_line(void *owner, const char *line)
{
}

static void open_store(void)
{
    log_redirect(drop_line, NULL);
    seen_open();
    watch_set_mark_bytes(s.fx.kv, MIB);
}

TestSuite(watch_marks, .init = open_store, .fini = seen_close, .timeout = 300);

/* ---- writes ---- */

/* Puts n keys that no spy watches, in one revision. */
static void write_unrelated(int n)
{
    void **ops = arena_zero(&s.fx.arena, ((size_t)n + 1) * sizeof(*ops));

    for (int i = 0; i < n; i++) {
        char name[16];

        snprintf(name, sizeof(name), "busy%05d", i);
        ops[i] = op_put(&s.fx, name, "x");
    }
    cr_assert_eq(run_txn(&s.fx, txn_new(&s.fx, NULL, ops, NULL)), API_OK);
    arena_reset(&s.fx.arena);
}

static void write_randomly(void)
{
    int first = (int)draw(N_KEYS - 2);
    int n = 1 + (int)draw(draw(30) == 0 ? N_KEYS : 60);

    switch (draw(5)) {
    case 0:
        write_delete(first, (int)i64_min(first + n, N_KEYS));
        break;
    case 1:
        write_unrelated(n);
        break;
    case 2:
        write_put(N_KEYS / 2);
        break;
    default:
        write_txn(first, n, draw(2) == 0);
        break;
    }
    arena_reset(&s.fx.arena);
}

/* Changes every key, in an order that differs from that of their names. */
static void write_history(void)
{
    for (int i = 0; i < N_KEYS / 40; i++) {
        write_txn(i * 7 * 40 % N_KEYS, 40, true);
        write_randomly();
        write_unrelated(10);
    }
}

/* ---- rewrites and snapshots ---- */

static const char *new_path(void)
{
    static int n;

    snprintf(next_path, sizeof(next_path), "%s/other-%d.db", s.fx.dir, ++n);
    return next_path;
}

static int activate(void *owner, struct err *err)
{
    memcpy(s.fx.path, next_path, sizeof(s.fx.path));
    return 0;
}

static void remove_database(struct disk *disk, const char *path)
{
    copy_remove(path);
}

static void on_rewritten(void *owner, const struct err *result)
{
    cr_assert_eq(result->code, 0, "%s", result->text);
}

static void finish_rewrite(void)
{
    while (kv_rewrite_in_progress(s.fx.kv)) {
        fixture_turn(&s.fx, 100);
    }
}

static void begin_rewrite(void)
{
    finish_rewrite();
    kv_rewrite_begin(s.fx.kv, &(struct kv_rewrite){.path = new_path(),
                                                   .activate = activate,
                                                   .remove = remove_database,
                                                   .done = on_rewritten,
                                                   .slice_bytes = 128 * KIB});
}

static struct kv *copy_store(void)
{
    struct kv *other = NULL;
    struct kv_copy copy;

    finish_rewrite();
    copy_make(&s.fx, new_path(), &copy);
    cr_assert_eq(copy_open(&s.fx, next_path, &other), 0, "%s", s.fx.err.text);
    return other;
}

/* Applies further writes to the copy, which then replaces the store. */
static void install_snapshot(struct kv *copy, void (*write)(void))
{
    struct kv *member = s.fx.kv;

    s.fx.kv = copy;
    write();
    fixture_write(&s.fx);
    s.fx.kv = member;
    kv_replace(member, copy);
    kv_close(copy);
    copy_remove(s.fx.path);
    activate(NULL, NULL);
}

/* ---- the randomized comparison ---- */

/* Usually as far as possible without canceling a watch. */
static void compact_behind(const struct spy *spies)
{
    int64_t rev = kv_revision(s.fx.kv);
    int64_t beyond = draw(8) == 0;

    for (int i = 0; i < N_SPIES; i++) {
        rev = spies[i].compacted ? rev : i64_min(rev, spies[i].watch.next + beyond);
    }
    if (rev > kv_compact_revision(s.fx.kv)) {
        cr_assert_eq(run_compact(&s.fx, rev), API_OK);
    }
}

/* Any pull can end after a few rows, be deferred, or find a revision too large. */
static void pull_randomly(struct spy *spy)
{
    fixture_turn(&s.fx, 100);
    watch_begin_turn(s.fx.kv);
    s.fx.kv->watches.reading.rows_left = 1 + draw(draw(3) == 0 ? LIMIT_WATCH_ROWS : 30);
    s.fx.kv->cold_every = draw(8) == 0 ? 1 + draw(40) : 0;
    s.is_short_of_memory = draw(16) == 0;
    watch_set_batch_max(s.fx.kv, s.is_short_of_memory ? KIB + draw(4000) : 0);
    spy_pull(spy);
    s.fx.kv->cold_every = 0;
    cr_assert_leq(s.fx.kv->watches.mark_bytes, s.fx.kv->watches.mark_bytes_max);
    if (spy->watch.marks != NULL) {
        n_pulls_with[spy->watch.marks->state]++;
    }
}

static bool all_are_done(const struct spy *spies)
{
    for (int i = 0; i < N_SPIES; i++) {
        if (!spies[i].compacted && !watch_waits(&spies[i].watch)) {
            return false;
        }
    }
    return true;
}

/* Returns the number of events that were compared. */
static size_t compare_round(void)
{
    int64_t first = kv_revision(s.fx.kv) + 1;
    uint64_t rewrite_at = draw(80);
    uint64_t snapshot_at = draw(160);
    struct spy spies[N_SPIES];
    size_t n_events = 0;

    write_history();
    for (int i = 0; i < N_SPIES; i++) {
        spy_open(&spies[i], (int)draw(400), N_KEYS - (int)(draw(2) * draw(400)),
                 first + (int64_t)draw(10), i == 0 ? WATCH_PREV_KV : (unsigned)draw(8));
    }
    for (uint64_t pulls = 0; !all_are_done(spies); pulls++) {
        cr_assert_lt(pulls, 100000);
        if (pulls == rewrite_at) {
            begin_rewrite();
        } else if (pulls == snapshot_at) {
            install_snapshot(copy_store(), write_randomly);
        } else if (draw(20) == 0) {
            compact_behind(spies);
        } else if (draw(20) == 0) {
            write_randomly();
        }
        pull_randomly(&spies[draw(N_SPIES)]);
    }
    for (int i = 0; i < N_SPIES; i++) {
        if (spies[i].compacted) {
            cr_assert_lt(spies[i].upto + 1, kv_compact_revision(s.fx.kv));
        } else {
            spy_caught_up(&spies[i]);
        }
        spy_close(&spies[i]);
        n_events += spies[i].n_told;
    }
    finish_rewrite();
    return n_events;
}

Test(watch_marks, events_equal_the_full_history)
{
    size_t n_events = 0;

    draw_seed();
    for (int round = 0; round < 8; round++) {
        /* Every other round has short windows, and too little memory for all watches. */
        watch_set_mark_bytes(s.fx.kv, round % 2 == 0 ? MIB : 150 + draw(400));
        watch_set_merged_keys(s.fx.kv, round % 2 == 0 ? 0 : 10 + draw(200));
        n_events += compare_round();
    }
    cr_assert_gt(n_events, 8 * N_KEYS);
    cr_assert_gt(n_pulls_with[WATCH_MARKS_FILLING], 0);
    cr_assert_gt(n_pulls_with[WATCH_MARKS_COMPLETE], 0);
    cr_assert_eq(s.fx.n_fatal, 0, "%s", s.fx.fatal);
}

/* ---- single cases ---- */

/* Returns the number of turns that a watch of all keys takes. */
static int catch_up(void)
{
    struct spy spy;
    int turns = 0;

    spy_open(&spy, 0, N_KEYS, 2, 0);
    do {
        watch_begin_turn(s.fx.kv);
        cr_assert_lt(turns++, 1000);
    } while (spy_pull(&spy));
    cr_assert_eq(spy.n_told, s.n);
    cr_assert_eq(s.fx.kv->watches.mark_bytes, 0);
    spy_close(&spy);
    return turns;
}

/* Pulls until the bitmap is complete, but reads no row. Returns the number of turns. */
static int open_and_mark(struct spy *spy)
{
    int turns = 0;

    spy_open(spy, 0, N_KEYS, 2, 0);
    do {
        watch_begin_turn(s.fx.kv);
        s.fx.kv->watches.reading.rows_left = 1;
        spy_pull(spy);
        cr_assert_not_null(spy->watch.marks);
        cr_assert_lt(turns++, 1000);
    } while (spy->watch.marks->state == WATCH_MARKS_FILLING);
    return turns;
}

static void write_all_twice(void)
{
    write_txn(0, N_KEYS, true);
    write_txn(0, N_KEYS, false);
}

Test(watch_marks, unrelated_rows_are_read_only_without_memory)
{
    for (int first = 0; first < N_KEYS; first += 100) {
        write_txn(first, 100, false);
        write_unrelated(1500);
    }

    cr_expect_leq(catch_up(), 4);
    watch_set_mark_bytes(s.fx.kv, 8 * KIB); /* several windows */
    cr_expect_leq(catch_up(), 6);
    watch_set_mark_bytes(s.fx.kv, 0);
    cr_expect_gt(catch_up(), 16);
}

Test(watch_marks, the_versions_of_one_key_are_marked_over_several_turns)
{
    struct spy spy;

    s.fx.keeps_tail = true;
    watch_set_merged_keys(s.fx.kv, 1);
    for (int i = 0; i < 2500; i++) {
        write_put(i % 100 != 0);
    }

    cr_assert_eq(open_and_mark(&spy), 3);
    spy_drain(&spy);
    spy_close(&spy);
}

Test(watch_marks, stalled_watches_neither_exceed_the_memory_nor_block_another)
{
    struct spy spies[10];

    write_txn(0, 10, false);
    write_all_twice();
    watch_set_mark_bytes(s.fx.kv, 2 * KIB);
    for (size_t i = 0; i < ARRAY_LEN(spies); i++) {
        spy_open(&spies[i], 0, N_KEYS, 2, 0);
        watch_begin_turn(s.fx.kv);
        spy_pull(&spies[i]);
        cr_assert_leq(s.fx.kv->watches.mark_bytes, 2 * KIB);
    }
    cr_assert_not_null(spies[0].watch.marks);
    cr_assert_null(spies[9].watch.marks);
    cr_assert_null(watch_marks_new(s.fx.kv, 0, 4096));

    spy_drain(&spies[9]);

    cr_assert_eq(spies[9].n_told, s.n);
    for (size_t i = 0; i < ARRAY_LEN(spies); i++) {
        spy_close(&spies[i]);
    }
}

Test(watch_marks, a_discarded_revision_is_read_again_from_an_earlier_window)
{
    struct spy spy;

    write_all_twice();
    watch_set_merged_keys(s.fx.kv, 100);
    watch_set_mark_bytes(s.fx.kv, 500);
    watch_set_batch_max(s.fx.kv, 20 * KIB);
    s.is_short_of_memory = true;
    open_and_mark(&spy);
    while (s.n_too_large == 0) {
        watch_begin_turn(s.fx.kv);
        cr_assert(spy_pull(&spy));
    }
    cr_assert_gt(spy.watch.marks->after, 0);

    watch_set_batch_max(s.fx.kv, 0);
    spy_drain(&spy);

    cr_assert_eq(spy.n_told, s.n);
    spy_close(&spy);
}

Test(watch_marks, compaction_may_remove_a_marked_row_of_its_own_revision)
{
    struct spy spy;

    write_all_twice();
    open_and_mark(&spy);

    compact_fully(&s.fx, 2);
    spy_drain(&spy);

    cr_assert_eq(spy.n_told, s.n - 2);
    spy_close(&spy);
}

Test(watch_marks, any_other_missing_row_is_damage)
{
    struct spy spy;
    struct db db;

    write_all_twice();
    fixture_write(&s.fx);
    cr_assert_eq(db_open(&db, s.fx.path, s.fx.env.disk->sqlite_vfs, NULL), 0);
    cr_assert_eq(db_exec(&db, "DELETE FROM history WHERE seq = 7", "delete", NULL), 0);
    db_close(&db);
    open_and_mark(&spy);

    watch_begin_turn(s.fx.kv);
    spy_pull(&spy);

    cr_assert_eq(s.fx.n_fatal, 1);
    cr_assert_eq(spy.n_told, 0);
    spy_close(&spy);
}

static void write_another_history(void)
{
    s.n = 0;
    memset(s.pairs, 0, sizeof(s.pairs));
    write_unrelated(100);
    write_all_twice();
}

Test(watch_marks, marks_of_a_diverged_state_are_discarded)
{
    struct kv *copy;
    struct spy spy;

    remove_keys(&s.fx, "none", NULL);
    copy = copy_store();
    write_all_twice();
    open_and_mark(&spy);

    install_snapshot(copy, write_another_history);
    spy_drain(&spy);

    cr_assert_eq(spy.n_told, s.n);
    spy_close(&spy);
}
