/* Random transactions, some larger than the page cache and some rolled back, as a second
 * connection sees them. */
#include "kv/sqlite/wal_buffer.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "kv/sqlite/db.h"

#define ROUNDS 60

static void run(struct db *db, const char *sql)
{
    cr_assert_eq(db_exec(db, sql, sql, NULL), 0, "%s: %s", sql, sqlite3_errmsg(db->conn));
}

static int64_t ask(struct db *db, const char *sql)
{
    int64_t number = -1;

    cr_assert_eq(db_int(db, sql, &number, NULL), 0, "%s", sqlite3_errmsg(db->conn));
    return number;
}

static long count_writes(void)
{
    FILE *file = fopen("/proc/self/io", "re");
    char line[64];
    long n = -1;

    cr_assert_not_null(file);
    while (fgets(line, sizeof(line), file) != NULL) {
        n = strncmp(line, "syscw:", 6) == 0 ? strtol(line + 6, NULL, 10) : n;
    }
    (void)fclose(file);
    return n;
}

static char folder[] = "/tmp/kvd-wal-XXXXXX";
static char path[sizeof(folder) + 8];
static struct db writer;
static struct db reader;

static void open_both(void)
{
    cr_assert_not_null(mkdtemp(folder));
    (void)snprintf(path, sizeof(path), "%s/db", folder);
    cr_assert_eq(db_open(&writer, path, wal_buffer_vfs(), NULL), 0);
    cr_assert_eq(db_keep(&writer, NULL), 0);
    run(&writer, "CREATE TABLE t (value BLOB)");
    cr_assert_eq(db_open(&reader, path, wal_buffer_vfs(), NULL), 0);
}

static void close_both(void)
{
    db_close(&reader);
    db_close(&writer);
    unlink(path);
    rmdir(folder);
}

TestSuite(wal_buffer, .init = open_both, .fini = close_both);

Test(wal_buffer, a_large_value_takes_few_writes)
{
    long before = count_writes();

    run(&writer, "INSERT INTO t VALUES (randomblob(1000000))");

    cr_assert_lt(count_writes() - before, 30);
}

Test(wal_buffer, another_connection_sees_exactly_what_was_committed)
{
    static const char sum[] = "SELECT total(length(hex(value))) FROM t";
    uint64_t random = 1;
    int64_t committed = 0;

    run(&writer, "PRAGMA cache_size = 10");
    for (int round = 0; round < ROUNDS; round++) {
        random = random * 6364136223846793005u + 1;
        run(&writer, "BEGIN");
        for (uint64_t n = random >> 61; n > 0; n--) {
            run(&writer, "INSERT INTO t VALUES (randomblob(abs(random() % 90000)));"
                         "DELETE FROM t WHERE random() % 8 = 0");
        }
        cr_assert_eq(ask(&reader, sum), committed);
        run(&writer, (random >> 40) % 4 == 0 ? "ROLLBACK" : "COMMIT");
        committed = ask(&reader, sum);

        cr_assert_eq(ask(&writer, sum), committed);
        cr_assert_eq(
            ask(&reader, "SELECT integrity_check = 'ok' FROM pragma_integrity_check"), 1);
        if ((random >> 50) % 8 == 0) {
            run(&writer, "PRAGMA wal_checkpoint(RESTART)");
        }
    }
}
