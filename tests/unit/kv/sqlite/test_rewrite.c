/* Rewrites on a simulated disk, beside random writes and compaction. At each switch both
 * databases must hold the same rows; after each power cut or error the live one must
 * open with everything that was durable. */
/* STAGE = 3 */
#include "kv/rewrite.h"

#include <errno.h>
#include <sqlite3.h>
#include <xxhash.h>

#include "base/log.h"
#include "tests/sim/world/sim_disk.h"
#include "tests/sim/world/sim_vfs.h"
#include "tests/unit/kv/auths.h"
#include "tests/unit/kv/draw.h"
#include "tests/unit/kv/leases.h"

static struct fixture fx; /* its path stands for CURRENT */
static struct sim_disk *sim;
static char next_path[sizeof(fx.path)];
static unsigned n_paths;
static unsigned n_switches;
static uint64_t durable;
static bool has_faults;
static struct err result;
static Kvd__Command__Client client = KVD__COMMAND__CLIENT__INIT;

static void drop_line(void *owner, const char *line)
{
}

static void open_store(uint64_t seed)
{
    log_redirect(drop_line, NULL);
    memset(&fx, 0, sizeof(fx));
    sim = sim_disk_new(seed);
    draw_rng.state = seed;
    durable = 0;
    client.address = (char *)"10.0.0.1:50000";
    fx.client = &client;
    fx.wall_ms = 1700000000000;
    fx.env.ops = &fixture_env_ops;
    fx.env.disk = sim_disk_as_disk(sim);
    sim_vfs_attach(fx.env.disk);
    sim_vfs_seed(seed);
    arena_init(&fx.arena, 1 * GIB);
    (void)snprintf(fx.path, sizeof(fx.path), "/state-%u.db", ++n_paths);
    cr_assert_eq(fixture_try_open(&fx), 0, "%s", fx.err.text);
}

static void close_store(void)
{
    fixture_stop(&fx);
    sim_vfs_detach(fx.env.disk);
    sim_disk_free(sim);
    arena_close(&fx.arena);
}

TestSuite(rewrite, .timeout = 120);

/* ---- what the files hold ---- */

/* Of the types and values in the result. */
static uint64_t digest(const char *path, const char *sql)
{
    sqlite3_stmt *stmt = NULL;
    uint64_t hash = 0;
    struct db db;

    cr_assert_eq(db_open(&db, path, fx.env.disk->sqlite_vfs, NULL), 0);
    cr_assert_eq(sqlite3_prepare_v2(db.conn, sql, -1, &stmt, NULL), SQLITE_OK, "%s", sql);
    while (sqlite3_step(stmt) == SQLITE_ROW) {
        for (int i = 0; i < sqlite3_column_count(stmt); i++) {
            uint64_t type = (uint64_t)sqlite3_column_type(stmt, i);
            struct slice bytes = db_blob(stmt, i);

            hash = XXH3_64bits_withSeed(bytes.ptr, bytes.len, hash + type);
        }
    }
    cr_assert_eq(sqlite3_finalize(stmt), SQLITE_OK);
    db_close(&db);
    return hash;
}

static void expect_equal_databases(void)
{
    static const char *const queries[] = {
        "SELECT * FROM history",  "SELECT * FROM meta",
        "SELECT * FROM lease",    "SELECT * FROM auth",
        "SELECT * FROM member",   "PRAGMA user_version",
        "PRAGMA application_id",  "PRAGMA journal_mode",
        "PRAGMA integrity_check", "SELECT sql FROM sqlite_schema ORDER BY name",
    };

    for (size_t i = 0; i < ARRAY_LEN(queries); i++) {
        cr_assert_eq(digest(fx.path, queries[i]), digest(next_path, queries[i]), "%s",
                     queries[i]);
    }
}

static bool count_file(void *owner, const char *name)
{
    ++*(int *)owner;
    return true;
}

static int n_files(void)
{
    int n = 0;

    cr_assert_eq(fx.env.disk->ops->list(fx.env.disk, "/", count_file, &n), 0);
    return n;
}

/* ---- the owner of the store ---- */

static int activate(void *owner, struct err *err)
{
    bool fails = fx.env.disk->ops->sync_dir(fx.env.disk, "/") != 0;

    if (!has_faults) {
        expect_equal_databases();
    }
    if (!fails || draw(2) == 0) {
        memcpy(fx.path, next_path, sizeof(fx.path));
        n_switches++;
    }
    return fails ? err_set(err, ERR_IO, "the disk failed") : 0;
}

static void remove_database(struct disk *disk, const char *path)
{
    static const char *const endings[] = {"", "-wal", "-journal"};

    cr_assert_str_neq(path, fx.path);
    for (size_t i = 0; i < ARRAY_LEN(endings); i++) {
        char *name = mem_printf("%s%s", path, endings[i]);

        (void)disk->ops->unlink(disk, name);
        free(name);
    }
}

static void on_done(void *owner, const struct err *outcome)
{
    result = *outcome;
}

static void begin(int64_t slice_bytes)
{
    (void)snprintf(next_path, sizeof(next_path), "/state-%u.db", ++n_paths);
    kv_rewrite_begin(fx.kv, &(struct kv_rewrite){.path = next_path,
                                                 .activate = activate,
                                                 .remove = remove_database,
                                                 .done = on_done,
                                                 .slice_bytes = slice_bytes});
}

static int finish(void)
{
    for (int i = 0; kv_rewrite_in_progress(fx.kv); i++) {
        cr_assert_lt(i, 10000);
        fixture_turn(&fx, 10);
    }
    return result.code;
}

static void on_durable(void *owner, uint64_t applied)
{
    durable = applied;
}

/* ---- work ---- */

static Etcdserverpb__PutRequest *put_of(uint64_t number, size_t len)
{
    Etcdserverpb__PutRequest *req;
    char key[32];

    (void)snprintf(key, sizeof(key), "%c%06" PRIu64, number % 2 == 0 ? 'a' : 'b', number);
    req = put_new(&fx, key, "");
    req->value = (ProtobufCBinaryData){len, arena_zero(&fx.arena, len + 1)};
    return req;
}

static void fill(uint64_t n, size_t len)
{
    for (uint64_t i = 0; i < n; i++) {
        cr_assert_eq(run_put(&fx, put_of(i, len)), API_OK);
    }
    fixture_write(&fx);
}

static Kvd__Command__Command *draw_change(uint64_t index)
{
    static const size_t sizes[] = {1, 100, 3000, 9000};
    Etcdserverpb__CompactionRequest *compaction;
    Etcdserverpb__PutRequest *req;

    if (draw(12) == 0) {
        compaction = message_new(&fx, &etcdserverpb__compaction_request__descriptor);
        compaction->revision = kv_revision(fx.kv) - (int64_t)draw(5);
        return command_new(&fx, KVD__COMMAND__COMMAND__REQUEST_COMPACT, compaction);
    }
    if (draw(60) == 0) {
        return command_new(&fx, KVD__COMMAND__COMMAND__REQUEST_DELETE_RANGE,
                           delete_new(&fx, "a", "b"));
    }
    req = put_of(draw(60), draw(sizes[draw(ARRAY_LEN(sizes))]));
    req->lease = draw(4) == 0 ? churned_lease(&fx, index) : 0;
    return command_new(&fx, KVD__COMMAND__COMMAND__REQUEST_PUT, req);
}

/* The rewrite continues between the pages of the read. */
static void read_all(void)
{
    Etcdserverpb__RangeResponse *res = NULL;
    struct kv_scan *scan = NULL;
    enum api_status status =
        kv_range(fx.kv, range_new(&fx, "a", "c"), &fx.arena, &res, &scan);

    if (status == API_OK && scan != NULL) {
        while (kv_scan_step(scan, &status, (ProtobufCMessage **)&res) == 0) {
            fixture_turn(&fx, 1);
        }
        kv_scan_close(scan);
    }
    cr_assert(status == API_OK || fx.n_fatal > 0);
}

static void random_turn(void)
{
    kv_begin(fx.kv);
    for (uint64_t n = 1 + draw(4); n > 0; n--) {
        uint64_t index = kv_applied_index(fx.kv) + 1;
        Kvd__Command__Command *commands[] = {draw_change(index), churn_leases(&fx, index),
                                             churn_auth(&fx, index)};

        fixture_entry(&fx, batch_of(&fx, commands, ARRAY_LEN(commands)));
    }
    kv_commit(fx.kv);
    if (draw(4) == 0) {
        (void)kv_make_durable(fx.kv, on_durable, NULL);
    }
    if (!kv_rewrite_in_progress(fx.kv) && draw(3) == 0) {
        begin(1 + (int64_t)draw(20000));
    }
    fx.now_ns += draw(100) * 1000000;
    kv_upkeep(fx.kv);
    if (draw(2) == 0) {
        fixture_work(&fx);
    }
    if (draw(8) == 0) {
        read_all();
    }
    arena_reset(&fx.arena);
}

/* ---- tests ---- */

Test(rewrite, keeps_every_row_and_finishes_while_writes_and_compaction_continue)
{
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct row_space counted;

        open_store(seed);
        kv_set_cold_reads(fx.kv, seed % 3);
        n_switches = 0;
        for (int i = 0; i < 300; i++) {
            random_turn();
        }
        cr_assert_eq(fx.n_fatal, 0, "%s", fx.fatal);
        cr_assert_geq(n_switches, 3, "seed %" PRIu64, seed);
        cr_assert_eq(finish(), 0, "%s", result.text);
        fixture_write(&fx);
        counted = fx.kv->storage->state.stored.history;

        fixture_reopen(&fx);
        cr_assert_eq(counted.charged, fx.kv->loaded_history.charged);
        cr_assert_eq(counted.packed, fx.kv->loaded_history.packed);
        cr_assert_eq(n_files(), 2, "the database and its WAL");
        close_store();
    }
}

Test(rewrite, power_cuts_and_disk_errors_lose_nothing_durable)
{
    has_faults = true;
    for (uint64_t seed = 1; seed <= 30; seed++) {
        open_store(seed);
        for (int life = 0; life < 8; life++) {
            if (draw(2) == 0) {
                sim_disk_die_after(sim, draw(1500));
            } else {
                sim_disk_fail_after(sim, draw(1500), draw(2) == 0 ? -EIO : -ENOSPC);
            }
            for (int i = 0; i < 60 && fx.n_fatal == 0; i++) {
                random_turn();
                cr_assert_neq(result.code, ERR_CORRUPT, "%s", result.text);
            }
            sim_disk_set_dead(sim, true);
            fixture_stop(&fx);
            sim_disk_crash(sim);
            sim_disk_fail_after(sim, UINT64_MAX / 2, -EIO);
            fx.n_fatal = 0;

            cr_assert_eq(fixture_try_open(&fx), 0, "seed %" PRIu64 ": %s", seed,
                         fx.err.text);
            cr_assert_geq(kv_applied_index(fx.kv), durable);
        }
        close_store();
    }
    cr_assert_gt(n_switches, 100);
}

static const struct disk_ops *real_ops;
static struct disk_file *new_file; /* the rewrite's own handle */

static int open_noting_new_file(struct disk *disk, const char *path, int flags,
                                struct disk_file **out)
{
    int rc = real_ops->open(disk, path, flags, out);

    if (rc == 0 && new_file == NULL && strcmp(path, next_path) == 0) {
        new_file = *out;
    }
    return rc;
}

static int sync_only_new_file(struct disk_file *file)
{
    return file == new_file ? real_ops->sync(file) : 0;
}

/* Whether SQLite syncs while it changes the journal mode depends on its build options. */
Test(rewrite, the_new_database_is_durable_without_any_sync_by_sqlite)
{
    for (uint64_t seed = 1; seed <= 3; seed++) {
        struct disk_ops ops;
        uint64_t hash;

        open_store(seed);
        fill(50, 3000);
        hash = kv_state_hash(fx.kv);
        real_ops = fx.env.disk->ops;
        ops = *real_ops;
        ops.open = open_noting_new_file;
        ops.sync = sync_only_new_file;
        new_file = NULL;
        fx.env.disk->ops = &ops;
        begin(MIB);
        cr_assert_eq(finish(), 0, "%s", result.text);
        fx.env.disk->ops = real_ops;

        sim_disk_set_dead(sim, true);
        fixture_stop(&fx);
        sim_disk_crash(sim);

        cr_assert_eq(fixture_try_open(&fx), 0, "%s", fx.err.text);
        cr_assert_eq(kv_state_hash(fx.kv), hash);
        close_store();
    }
}

Test(rewrite, deleting_every_other_row_halves_usage_and_then_the_file)
{
    static const size_t sizes[] = {10, 300, 1500, 2100, 4500, 20000};

    for (size_t i = 0; i < ARRAY_LEN(sizes); i++) {
        struct kv_footprint full;
        struct kv_footprint half;

        open_store(1);
        fill(MIB / (sizes[i] + 200), sizes[i]);
        full = kv_footprint(fx.kv);

        remove_keys(&fx, "a", "b");
        put(&fx, "last", "");
        compact_fully(&fx, kv_revision(fx.kv));
        half = kv_footprint(fx.kv);
        begin(64 * KIB);
        cr_assert_eq(finish(), 0, "%s", result.text);

        cr_expect_lt(half.row_bytes - ROW_SPACE_EMPTY,
                     (full.row_bytes - ROW_SPACE_EMPTY) * 55 / 100, "size %zu", sizes[i]);
        cr_expect_lt(kv_footprint(fx.kv).file_bytes, full.file_bytes * 56 / 100);
        cr_expect_lt(llabs(kv_footprint(fx.kv).file_bytes - half.packed_bytes),
                     half.packed_bytes / 5, "estimate for size %zu", sizes[i]);
        close_store();
    }
}

Test(rewrite, rows_that_pack_badly_do_not_look_reclaimable_afterwards)
{
    struct kv_footprint size;

    open_store(1);
    for (uint64_t i = 0; i < 3000; i++) {
        cr_assert_eq(run_put(&fx, put_of(i, i % 2 == 0 ? 3950 : 100)), API_OK);
    }

    begin(MIB);
    cr_assert_eq(finish(), 0, "%s", result.text);

    size = kv_footprint(fx.kv);
    cr_expect_gt(size.file_bytes, size.row_bytes * 3 / 2);
    cr_expect_lt(size.file_bytes - size.packed_bytes, size.file_bytes / 8);
    close_store();
}

Test(rewrite, does_not_switch_while_the_file_is_being_copied)
{
    struct kv_copy copy;

    open_store(1);
    fill(10, 100);
    while (!kv_copy_begin(fx.kv, UINT64_MAX, &copy)) {
        fixture_turn(&fx, 10);
    }

    begin(MIB);
    for (int i = 0; i < 10; i++) {
        fill(3, 100);
        fixture_turn(&fx, 200);
    }
    cr_expect_eq(n_switches, 0);
    kv_copy_end(fx.kv);

    cr_expect_eq(finish(), 0);
    cr_expect_eq(n_switches, 1);
    close_store();
}

Test(rewrite, a_full_disk_or_a_cancellation_leaves_only_the_old_database)
{
    struct err why;

    open_store(1);
    fill(200, 3000);
    err_set(&why, ERR_REFUSED, "canceled");

    begin(KIB);
    fixture_turn(&fx, 10);
    kv_rewrite_cancel(fx.kv, &why);
    cr_expect_eq(finish(), ERR_REFUSED);
    sim_disk_set_capacity(sim, sim_disk_used(sim) + 100 * KIB);
    begin(KIB);
    cr_expect_eq(finish(), ERR_FULL);

    cr_expect_eq(n_files(), 2);
    cr_expect_eq(fx.n_fatal, 0);
    sim_disk_set_capacity(sim, SIM_DISK_CAPACITY);
    close_store();
}

Test(rewrite, reports_a_damaged_or_missing_row_and_keeps_the_old_database)
{
    static const char *const harm[] = {"UPDATE history SET value = x'01' WHERE seq = 5",
                                       "DELETE FROM history WHERE seq = 5"};

    for (size_t i = 0; i < ARRAY_LEN(harm); i++) {
        open_store(1);
        fill(10, 100);
        cr_assert_eq(db_exec(&fx.kv->storage->writer.db, harm[i], "harm", NULL), 0);

        begin(MIB);

        cr_expect_eq(finish(), ERR_CORRUPT);
        cr_expect_eq(n_switches, 0);
        close_store();
    }
}
