/* The tables of the state machine and the format of its file.
 *
 * Happy path: the file says that it is ours (application id) and of our format (user
 * version), or it is empty and gets the tables and the first meta row in one transaction;
 * a file from before cluster versions is moved up to the first in one transaction, too.
 * What can fail: a file of another program, a newer format, or an error of SQLite; then
 * the file is left as it was.
 *
 * history holds every change of a key in order; seq counts them without gaps, prev is the
 * seq of the key's version before. The value comes last, so that rows can be read without
 * fetching the pages of a long one. lease is a log of the leases (lease_store.c);
 * auth has a row for each user and role (auth_store.c) and, from format 8 on, negative
 * rows for the trust state (trust_store.c). meta has one row: how far the log
 * was applied, what the store counts, and a checksum over it. request is created on first
 * use (request_table.c). */
#include "kv/sqlite/schema.h"

#include <inttypes.h>
#include <stdio.h>

#include "kv/sqlite/meta.h"

#define APPLICATION_ID 0x6b766431 /* "kvd1" */

#define LEASE_TABLE                                                                      \
    "CREATE TABLE lease (row INTEGER PRIMARY KEY, checksum INTEGER NOT NULL,"            \
    " records BLOB NOT NULL);"

#define AUTH_TABLE                                                                       \
    "CREATE TABLE auth (row INTEGER PRIMARY KEY, kind INTEGER NOT NULL,"                 \
    " checksum INTEGER NOT NULL, record BLOB NOT NULL);"

static const char tables[] =
    "CREATE TABLE history (seq INTEGER PRIMARY KEY, rev INTEGER NOT NULL,"
    " prev INTEGER NOT NULL, created INTEGER NOT NULL, number INTEGER NOT NULL,"
    " lease INTEGER NOT NULL, checksum INTEGER NOT NULL, at_ms INTEGER, user TEXT,"
    " address TEXT, key BLOB NOT NULL, value BLOB);"
    "CREATE TABLE meta (id INTEGER PRIMARY KEY, applied_index INTEGER NOT NULL,"
    " applied_term INTEGER NOT NULL, cluster_ms INTEGER NOT NULL,"
    " revision INTEGER NOT NULL, compact_revision INTEGER NOT NULL, seq INTEGER NOT NULL,"
    " row_count INTEGER NOT NULL, state_sum INTEGER NOT NULL,"
    " removed_sum INTEGER NOT NULL, compact_seq INTEGER NOT NULL,"
    " lease_sum INTEGER NOT NULL, auth_enabled INTEGER NOT NULL,"
    " auth_revision INTEGER NOT NULL, auth_sum INTEGER NOT NULL,"
    " checksum INTEGER NOT NULL);"
    "CREATE TABLE member (id INTEGER PRIMARY KEY, publish BLOB NOT NULL);" LEASE_TABLE
        AUTH_TABLE
    "INSERT INTO meta VALUES (1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0);";

int schema_mark(struct db *db, uint32_t version, struct err *err)
{
    char marks[96];

    snprintf(marks, sizeof(marks),
             "PRAGMA application_id = %d; PRAGMA user_version = %" PRIu32, APPLICATION_ID,
             version);
    return db_exec(db, marks, "mark the format of the file", err);
}

static int create(struct db *db, struct err *err)
{
    static const char what[] = "create the tables";
    struct meta first = META_INIT;
    int rc;

    if ((rc = db_exec(db, "BEGIN IMMEDIATE", what, err)) != 0 ||
        (rc = db_exec(db, tables, what, err)) != 0 ||
        (rc = schema_mark(db, SCHEMA_FIRST, err)) != 0 ||
        (rc = db_prepare(db, err)) != 0) {
        return rc;
    }
    if (!meta_store(db, &first)) {
        return db_error(db, err, what);
    }
    return db_exec(db, "COMMIT", what, err);
}

/* What older formats lack. */
#define TO_FORMAT_2                                                                      \
    "ALTER TABLE meta ADD COLUMN lease_sum INTEGER NOT NULL DEFAULT 0;" LEASE_TABLE
#define TO_FORMAT_3                                                                      \
    "ALTER TABLE meta ADD COLUMN auth_enabled INTEGER NOT NULL DEFAULT 0;"               \
    "ALTER TABLE meta ADD COLUMN auth_revision INTEGER NOT NULL DEFAULT 1;"              \
    "ALTER TABLE meta ADD COLUMN auth_sum INTEGER NOT NULL DEFAULT 0;" AUTH_TABLE
#define TO_FORMAT_4                                                                      \
    "ALTER TABLE history ADD COLUMN at_ms INTEGER;"                                      \
    "ALTER TABLE history ADD COLUMN user TEXT;"                                          \
    "ALTER TABLE history ADD COLUMN address TEXT;"                                       \
    "PRAGMA user_version = 4"

static int upgrade(struct db *db, int format, const char *steps, struct err *err)
{
    static const char what[] = "upgrade the file format";
    int rc;

    if ((rc = db_exec(db, "BEGIN IMMEDIATE", what, err)) != 0 ||
        (rc = db_exec(db, steps, what, err)) != 0 || (rc = db_prepare(db, err)) != 0 ||
        (rc = meta_upgrade(db, format, err)) != 0) {
        return rc;
    }
    return db_exec(db, "COMMIT", what, err);
}

/* Format 1 knew no leases. */
static int upgrade_1(struct db *db, struct err *err)
{
    return upgrade(db, 1, TO_FORMAT_2 TO_FORMAT_3 TO_FORMAT_4, err);
}

/* Format 2 knew no users and roles. */
static int upgrade_2(struct db *db, struct err *err)
{
    return upgrade(db, 2, TO_FORMAT_3 TO_FORMAT_4, err);
}

/* Format 3 did not know whose doing a change was. */
static int upgrade_3(struct db *db, struct err *err)
{
    return upgrade(db, 3, TO_FORMAT_4, err);
}

/* Whose file is it? *format: 0 when it is nobody's yet. */
static int identify(struct db *db, int64_t *format_out, struct err *err)
{
    int64_t n_tables = 0;
    int64_t application = 0;
    int64_t format = 0;
    int rc;

    if ((rc = db_int(db, "SELECT count(*) FROM sqlite_schema", &n_tables, err)) != 0 ||
        (rc = db_int(db, "PRAGMA application_id", &application, err)) != 0 ||
        (rc = db_int(db, "PRAGMA user_version", &format, err)) != 0) {
        return rc;
    }
    if (n_tables == 0 && application == 0) {
        *format_out = 0;
        return 0;
    }
    if (application != APPLICATION_ID) {
        return err_set(err, ERR_INVALID, "this database belongs to another program");
    }
    if (format > CLUSTER_VERSION_MAX) {
        return err_set(err, ERR_VERSION,
                       "written in format %" PRId64
                       ", but this kvd supports up to %d; install the newer kvd",
                       format, CLUSTER_VERSION_MAX);
    }
    if (format < 1) {
        return err_set(err, ERR_CORRUPT, "invalid format %" PRId64, format);
    }
    *format_out = format;
    return 0;
}

static int (*const openers[SCHEMA_FIRST])(struct db *db, struct err *err) = {
    [0] = create,
    [1] = upgrade_1,
    [2] = upgrade_2,
    [3] = upgrade_3,
};

int schema_open(struct db *db, const char *path, const char *vfs, uint32_t *version,
                struct err *err)
{
    int64_t format = 0;
    int rc = db_open(db, path, vfs, err);

    if (rc != 0) {
        return rc;
    }
    if ((rc = identify(db, &format, err)) != 0 || (rc = db_keep(db, err)) != 0 ||
        (rc = format < SCHEMA_FIRST ? openers[format](db, err) : db_prepare(db, err)) !=
            0) {
        db_close(db);
        return rc;
    }
    *version = format < SCHEMA_FIRST ? SCHEMA_FIRST : (uint32_t)format;
    return 0;
}

int schema_raise(struct db *db, uint32_t version, struct err *err)
{
    char mark[48];

    snprintf(mark, sizeof(mark), "PRAGMA user_version = %" PRIu32, version);
    return db_exec(db, mark, "raise the version of the state", err);
}

int schema_identify(struct db *db, uint32_t *version, struct err *err)
{
    int64_t format = 0;
    int rc = identify(db, &format, err);

    *version = (uint32_t)format;
    if (rc == 0 && format == 0) {
        rc = err_set(err, ERR_CORRUPT, "the database is empty");
    } else if (rc == 0 && format < SCHEMA_FIRST) {
        rc = err_set(err, ERR_VERSION,
                     "written in format %" PRId64
                     " by an earlier kvd: start this version once to upgrade the format",
                     format);
    }
    return rc;
}
