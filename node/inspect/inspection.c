#include "node/inspect/inspection.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/remedy.h"
#include "node/datadir/commit_mark.h"
#include "node/datadir/contents.h"
#include "node/datadir/datadir.h"
#include "node/datadir/replaced.h"
#include "node/datadir/twin_file.h"
#include "node/inspect/member_list.h"
#include "raftlog/inspect.h"

#define MISSING "%s/%s is missing: part of the data directory was removed; " DAMAGE_REMEDY

#define OTHER_SOURCE "use another survivor, or restore a backup"

/* ---- reading ---- */

static int look(struct disk *disk, const char *dir, const char *name)
{
    char *path = mem_printf("%s/%s", dir, name);
    struct disk_file *file;
    int rc = disk->ops->open(disk, path, DISK_READ_ONLY, &file);

    if (rc == 0) {
        disk->ops->close(file);
    }
    free(path);
    return rc;
}

int inspection_lock(struct disk *disk, const char *dir, struct disk_file **lock,
                    struct err *err)
{
    *lock = NULL;
    return look(disk, dir, "LOCK") == 0 ? datadir_lock(disk, dir, lock, err) : 0;
}

static void read_identity(struct inspection *found, struct disk *disk, const char *dir)
{
    char text[SMALLFILE_MAX];
    struct err err;
    int rc = replaced_check(disk, dir, &err);

    if (rc != 0) {
        found->retired_err = err;
        found->is_retired = rc == ERR_STALE || rc == ERR_NOT_FOUND || rc == ERR_CORRUPT;
    }
    rc = identity_load(&found->identity, disk, dir, &err);
    found->has_identity = rc != ERR_NOT_FOUND;
    if (rc == ERR_NOT_FOUND) {
        found->is_empty = !contents_has_run(disk, dir);
        err_set(&err, ERR_CORRUPT, "%s/IDENTITY is missing; " DAMAGE_REMEDY, dir);
    }
    if (rc != 0) {
        found->identity_err = err;
    }
    rc = twin_file_read(disk, dir, "STARTS", text, &err);
    if (rc == ERR_CORRUPT) {
        starts_explain_damage(dir, &found->starts_err);
    } else if (rc != 0 && rc != ERR_NOT_FOUND) {
        found->starts_err = err;
    }
}

static void read_database(struct inspection *found, struct env *env, const char *dir)
{
    struct err err;
    int rc = current_load(&found->current, env->disk, dir, &err);
    unsigned put_back;

    database_list(&found->all_databases, env->disk, dir, "state-");
    if (rc == ERR_NOT_FOUND && found->identity.complete && found->all_databases.n > 0) {
        rc = err_set(&err, ERR_CORRUPT,
                     "%s/CURRENT is missing; write the name of the existing "
                     "state-<n>.db into it, followed by a newline",
                     dir);
    }
    if (rc == ERR_NOT_FOUND) {
        err_set(&found->database.err, rc, MISSING, dir, "CURRENT");
        return;
    }
    if (rc != 0) {
        found->current_err = found->database.err = err;
        return;
    }
    put_back =
        database_find_put_back(env, dir, &found->current, found->identity.member_id, 0);
    if (put_back != 0) {
        found->is_put_back = true;
        found->current = (struct current){.number = put_back, .sealed = true};
    }
    database_read(&found->database, env->disk, dir, found->current.number);
    if (found->database.err.code == ERR_NOT_FOUND) {
        char *name = mem_printf("state-%u.db", found->current.number);

        err_set(&found->database.err, ERR_NOT_FOUND, MISSING, dir, name);
        if (!found->current.sealed &&
            found->identity.complete) { /* the operator's typo */
            err_set(&found->current_err, ERR_CORRUPT, MISSING, dir, name);
        }
        free(name);
    }
}

static void compare_log(struct inspection *found, const char *dir)
{
    const struct raftlog_contents *log = &found->log;
    const struct database *database = &found->database;
    uint64_t applied = database->applied_index;
    uint64_t seed = found->current.seed_index;

    if (seed > log->begin && seed >= applied && database->err.code == 0 &&
        (applied > log->last || log->asked_term != database->applied_term)) {
        found->fit = FIT_RESTARTS;
    } else if (log->begin > applied) {
        found->fit = FIT_GAP;
    } else if (applied > log->last) {
        found->fit = FIT_SHORT;
        err_set(&found->fit_err, ERR_CORRUPT,
                "%s/log ends at index %" PRIu64 ", but the database has applied %" PRIu64
                ": the log lost entries; " DAMAGE_REMEDY,
                dir, log->last, applied);
    } else if (database->applied_term != 0 && log->asked_term != database->applied_term) {
        found->fit = FIT_OTHER_TERM;
        err_set(&found->fit_err, ERR_CORRUPT,
                "%s/log has term %" PRIu64 " at index %" PRIu64
                ", but the database has term %" PRIu64
                " there: they do not belong together; " DAMAGE_REMEDY,
                dir, log->asked_term, applied, database->applied_term);
    }
}

/* COMMITTED names only synced entries, so no crash tears one of them. A log that merely
 * ends early is accepted, because copying a running member's files has that result. */
static void compare_mark(struct inspection *found, struct disk *disk, const char *dir)
{
    uint64_t index;
    uint64_t term;

    if (found->fit_err.code != 0 || !commit_mark_read(disk, dir, &index, &term) ||
        index <= found->log.last || index <= found->current.seed_index) {
        return;
    }
    found->missing_mark = index;
    if (found->log.torn) {
        err_set(&found->log_err, ERR_CORRUPT,
                "entry %" PRIu64 " of the Raft log was committed, but is damaged or half "
                "copied; if the others have a quorum, start this member with --rejoin; "
                "to open a copy or the only member without the writes from there on, "
                "stop lock users until kvctl revision advance has run, and delete "
                "%s/COMMITTED",
                found->log.last + 1, dir);
    }
}

static void read_log(struct inspection *found, struct env *env, const char *dir)
{
    struct err err;

    if (found->identity.complete && look(env->disk, dir, "vote") == -ENOENT) {
        err_set(&found->log_err, ERR_CORRUPT, MISSING, dir, "vote");
    } else if (raftlog_inspect(env, dir, found->database.applied_index, &found->log,
                               &found->configuration, &err) != 0) {
        found->log_err = err;
    } else {
        compare_log(found, dir);
        compare_mark(found, env->disk, dir);
    }
}

struct inspection *inspection_of_identity(struct disk *disk, const char *dir)
{
    struct inspection *found = mem_zero(sizeof(*found));

    read_identity(found, disk, dir);
    return found;
}

struct inspection *inspection_new(struct disk *disk, const char *dir,
                                  struct inspection_hints hints)
{
    struct inspection *found = inspection_of_identity(disk, dir);
    struct env env = {.disk = disk};

    read_database(found, &env, dir);
    read_log(found, &env, dir);
    member_list_read(found, disk, dir, hints);
    return found;
}

/* ---- judging ---- */

bool inspection_is_alone(const struct inspection *found)
{
    return found->members.n == 1;
}

static enum condition damaged(const struct inspection *found)
{
    return inspection_is_alone(found) ? CONDITION_LOST : CONDITION_DAMAGED;
}

/* A file that cannot be read takes precedence, because the damage may be its effect. */
static enum condition judge_files(const struct inspection *found, struct err *why)
{
    const struct err *const parts[] = {&found->retired_err, &found->identity_err,
                                       &found->starts_err,  &found->current_err,
                                       &found->log_err,     &found->fit_err,
                                       &found->members_err};

    for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
        if (parts[i]->code != 0 && parts[i]->code != ERR_CORRUPT) {
            *why = *parts[i];
            return CONDITION_UNUSABLE;
        }
        if (why->code == 0) {
            *why = *parts[i];
        }
    }
    return why->code != 0 ? damaged(found) : CONDITION_INTACT;
}

/* A founding member's first entry lists it before it has received anything. */
static bool has_data(const struct inspection *found)
{
    return found->identity.complete && found->is_listed &&
           (found->log.last > 1 || found->database.revision > 1 ||
            found->fit == FIT_RESTARTS || inspection_is_alone(found));
}

static enum condition judge_data(const struct inspection *found, const char *dir,
                                 struct err *why)
{
    const struct err *database = &found->database.err;
    bool is_missing = database->code == ERR_NOT_FOUND && found->identity.complete;

    if (is_missing && inspection_is_alone(found)) {
        err_set(why, ERR_CORRUPT, "%s", database->text);
        return CONDITION_LOST;
    }
    if (database->code == ERR_CORRUPT) {
        err_set(why, ERR_CORRUPT, "%s; " OTHER_SOURCE, database->text);
        return CONDITION_INCOMPLETE;
    }
    if (database->code != 0 && database->code != ERR_NOT_FOUND) {
        *why = *database;
        return CONDITION_INCOMPLETE;
    }
    if (found->fit == FIT_GAP) {
        err_set(why, ERR_INVALID,
                "%s has incomplete data and was waiting for a snapshot; put its database "
                "back if you moved it, " OTHER_SOURCE,
                dir);
        return CONDITION_INCOMPLETE;
    }
    if (is_missing && has_data(found)) {
        *why = *database;
        return CONDITION_REPLAYABLE;
    }
    if (!has_data(found)) {
        err_set(why, ERR_INVALID,
                "%s has no data: its member had not yet received any from the "
                "cluster; " OTHER_SOURCE,
                dir);
        return CONDITION_UNFILLED;
    }
    return CONDITION_INTACT;
}

enum condition inspection_condition(const struct inspection *found, const char *dir,
                                    struct err *why)
{
    enum condition condition;

    *why = (struct err){0};
    if (found->is_retired) {
        *why = found->retired_err;
        return CONDITION_RETIRED;
    }
    if (found->is_empty && found->retired_err.code == 0) {
        err_set(why, ERR_INVALID,
                "%s has no data; specify the data directory of a surviving member", dir);
        return CONDITION_EMPTY;
    }
    condition = judge_files(found, why);
    return condition != CONDITION_INTACT ? condition : judge_data(found, dir, why);
}

void inspection_free(struct inspection *found)
{
    if (found != NULL) {
        membership_close(&found->members);
        free(found);
    }
}
