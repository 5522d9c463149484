/* Random commands and reads, answered by the store and by the model. */
#include "kv/rewrite.h"
#include "kv/sqlite/history.h"
#include "tests/unit/kv/model.h"
#include "tests/unit/kv/workload.h"

static struct fixture fx;
static struct model m;

static void open_store(void)
{
    fixture_open(&fx);
    model_init(&m);
    draw_seed();
}

static void close_store(void)
{
    fixture_close(&fx);
}

TestSuite(model, .init = open_store, .fini = close_store);

/* Nobody, a user or a certificate, with a name of any allowed length. */
static void draw_client(void)
{
    static Kvd__Command__Client client = KVD__COMMAND__CLIENT__INIT;
    static char name[LIMIT_AUTH_NAME + 1];
    size_t len = draw(4) == 0 ? LIMIT_AUTH_NAME : draw(LIMIT_AUTH_NAME);
    bool is_user = draw(2) == 0;

    memset(name, 'u', len);
    name[len] = '\0';
    if (len >= 2) {
        memcpy(name, "\xc3\xa9", 2); /* SQLite's length() counts characters */
    }
    client.user = is_user ? name : name + len;
    client.certificate = is_user ? name + len : name;
    fx.client = draw(5) == 0 ? NULL : &client;
}

struct recount {
    struct row_space stored;
    int64_t all_bytes;
    int64_t live_bytes;
    uint64_t n_live;
    uint64_t n_rows;
};

/* Reads every row, from the database and from the tail. */
static struct recount recount_rows(void)
{
    struct history_cursor cursor = history_follow(fx.kv, 0, true);
    int64_t newest[MODEL_KEYS] = {0};
    struct recount count = {0};
    struct row row;

    while (history_next(&cursor, &row)) {
        size_t variable = row.key.len + row.value.len + row.author.user.len;
        int64_t bytes = ROW_SPACE_OVERHEAD + (int64_t)variable;
        int key = 10 * (row.key.ptr[1] - '0') + row.key.ptr[2] - '0';

        if (row.seq <= fx.kv->storage->state.stored.meta.seq) {
            row_space_count(&count.stored, variable, 1);
        }
        newest[key] = row.number != 0 ? bytes : 0;
        count.all_bytes += bytes;
        count.n_rows++;
    }
    history_end(&cursor);
    history_unpin(fx.kv);
    for (int i = 0; i < MODEL_KEYS; i++) {
        count.live_bytes += newest[i];
        count.n_live += newest[i] != 0;
    }
    return count;
}

static int64_t sum_of(const char *sql)
{
    sqlite3_stmt *stmt;
    int64_t sum;

    cr_assert_eq(sqlite3_prepare_v2(fx.kv->db.conn, sql, -1, &stmt, NULL), SQLITE_OK);
    cr_assert_eq(sqlite3_step(stmt), SQLITE_ROW);
    sum = sqlite3_column_int64(stmt, 0);
    sqlite3_finalize(stmt);
    return sum;
}

/* Every account that is kept incrementally equals a recount. */
static void expect_accounts(void)
{
    const struct recount count = recount_rows();
    const struct storage *storage = fx.kv->storage;
    const struct kv_footprint size = kv_footprint(fx.kv);
    struct kv_stats stats;

    kv_get_stats(fx.kv, &stats);
    cr_assert_eq(storage->state.stored.history.charged, count.stored.charged);
    cr_assert_eq(storage->state.stored.history.packed, count.stored.packed);
    cr_assert_eq(size.old_bytes, count.all_bytes - count.live_bytes);
    cr_assert_eq(stats.keys, count.n_live);
    cr_assert_eq(fx.kv->meta.row_count, count.n_rows);
    if (kv_compaction_done(fx.kv)) {
        cr_assert_eq(stats.versions, count.n_rows);
    }
    if (storage->tail.first == NULL) {
        int64_t leases = sum_of("SELECT total(length(records) + 24) FROM lease");
        int64_t settings = sum_of("SELECT total(length(publish) + 24) FROM member");
        int64_t pages = sum_of("PRAGMA page_count");
        int64_t occupied = (pages - sum_of("PRAGMA freelist_count")) * DB_PAGE_BYTES;
        int64_t rows = ROW_SPACE_EMPTY + count.all_bytes + leases + settings;

        cr_assert_eq(size.file_bytes, pages * DB_PAGE_BYTES);
        cr_assert_eq(stats.db_bytes_in_use, rows < occupied ? rows : occupied);
    }
}

Test(model, store_answers_as_the_model_does, .timeout = 300)
{
    for (int i = 0; i < 4000; i++) {
        fx.passed_ms += draw(100) == 0 ? draw(3000) : 0;
        draw_client();
        workload_step(&fx, &m);
        workload_expect_reads(&fx, &m, 3);
        if (draw(3) == 0) {
            kv_upkeep(fx.kv);
        }
        if (draw(200) == 0) {
            fixture_reopen(&fx);
            cr_assert(kv_rescan_step(fx.kv));
            cr_assert(kv_rescan_step(fx.kv));
        }
        if (draw(4) == 0) {
            expect_accounts();
        }
        arena_reset(&fx.arena);
    }
}
