/* Prints the inspection of a stopped member's data directory, one line for each part, and
 * also reads every row of its database. The advice is the decision for that result. */
#include "node/offline/verify.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "kv/kv.h"
#include "node/datadir/contents.h"
#include "node/datadir/twin_file.h"
#include "node/inspect/inspection.h"

struct verify {
    struct disk *disk;
    const char *dir;
    enum verify_result result;
    struct inspection *found;
    bool is_restoring;
    bool shows_progress; /* print progress: stderr is a terminal */
    unsigned shown_percent;
};

/* ---- output ---- */

static void clear_progress(struct verify *verify)
{
    if (verify->shows_progress && verify->shown_percent != 0) {
        fputs("\r\033[K", stderr);
        verify->shown_percent = 0;
    }
}

static void on_progress(void *owner, unsigned percent)
{
    struct verify *verify = owner;

    if (verify->shows_progress && percent != verify->shown_percent) {
        verify->shown_percent = percent;
        fprintf(stderr, "\rreading the database: %u%%", percent);
        fflush(stderr);
    }
}

static void print_failure(struct verify *verify, const char *part, const struct err *err)
{
    bool damaged =
        err->code == ERR_CORRUPT || err->code == ERR_STALE || err->code == ERR_NOT_FOUND;

    clear_progress(verify);
    printf("%-9s %s %s\n", part, damaged ? "DAMAGED" : "NOT READ", err->text);
    verify->result =
        damaged || verify->result == VERIFY_DAMAGED ? VERIFY_DAMAGED : VERIFY_IMPOSSIBLE;
}

/* ---- checks ---- */

/* Takes the lock that a running kvd holds, without creating the lock file. */
static int take_lock(struct verify *verify, struct disk_file **lock, struct err *err)
{
    struct disk *disk = verify->disk;
    char *path = mem_printf("%s/LOCK", verify->dir);
    struct disk_file *file;
    int rc = disk->ops->open(disk, path, DISK_READ_ONLY, &file);

    if (rc == 0) {
        disk->ops->close(file);
        rc = disk->ops->lock(disk, path, lock);
    }
    free(path);
    if (rc == -EWOULDBLOCK) {
        return err_set(err, ERR_BUSY,
                       "%s is in use by a running kvd: stop it first, or compare running "
                       "members with kvctl endpoint hashkv --cluster",
                       verify->dir);
    }
    return rc == 0 ? 0
                   : err_set(err, ERR_NOT_FOUND, "%s is not a kvd data directory: %s",
                             verify->dir, strerror(-rc));
}

static void check_identity(struct verify *verify)
{
    const struct inspection *found = verify->found;
    struct err err = found->identity_err;

    if (found->retired_err.code != 0) {
        print_failure(verify, "identity", &found->retired_err);
    } else if (err.code == ERR_CORRUPT) {
        verify->is_restoring =
            contents_check_restored(verify->disk, verify->dir, &err) != 0;
        err.code = ERR_CORRUPT;
        print_failure(verify, "identity", &err);
    } else if (err.code != 0) {
        print_failure(verify, "identity", &err);
    } else {
        printf("%-9s ok: member %016" PRIx64 " of cluster %016" PRIx64 "\n", "identity",
               found->identity.member_id, found->identity.cluster_id);
    }
}

static void check_records(struct verify *verify, const char *name, int rc,
                          struct err *err)
{
    if (rc == ERR_CORRUPT) {
        err_set(err, rc, "%s/%s is damaged; the next start recreates it", verify->dir,
                name);
    }
    if (rc != 0 && rc != ERR_NOT_FOUND) {
        print_failure(verify, "starts", err);
    }
}

/* Prints only failures. All three files may be missing, but kvd writes STARTS first. */
static void check_starts(struct verify *verify)
{
    struct inspection *found = verify->found;
    char text[SMALLFILE_MAX];
    struct err err = {0};
    int rc = atomic_file_read(verify->disk, verify->dir, "PEERS", text, &err);

    check_records(verify, "PEERS",
                  rc == 0 && !atomic_file_is_sealed(text) ? ERR_CORRUPT : rc, &err);
    rc = twin_file_read(verify->disk, verify->dir, "PEER_STARTS", text, &err);
    check_records(verify, "PEER_STARTS", rc, &err);
    if (rc == 0 && !inspection_is_alone(found) &&
        twin_file_read(verify->disk, verify->dir, "STARTS", text, &err) ==
            ERR_NOT_FOUND) {
        err_set(&found->starts_err, ERR_CORRUPT,
                "%s/STARTS is missing; the other members will reject this data "
                "directory as an old copy, so the next start exits even with "
                "--rejoin; then start with --rejoin again",
                verify->dir);
    }
    if (found->starts_err.code != 0) {
        print_failure(verify, "starts", &found->starts_err);
    }
}

/* Damage in the rows becomes part of the inspection. */
static bool check_state(struct verify *verify)
{
    struct inspection *found = verify->found;
    struct kv_verify how = {
        .disk = verify->disk, .progress = on_progress, .owner = verify};
    struct kv_contents state;
    struct err err = {0};
    char *path;

    if (found->current.number == 0) {
        err_set(&err, ERR_NOT_FOUND, "%s/CURRENT is missing", verify->dir);
        print_failure(verify, "database",
                      found->current_err.code != 0 ? &found->current_err : &err);
        return false;
    }
    path = mem_printf("%s/state-%u.db", verify->dir, found->current.number);
    how.path = path;
    if (kv_verify(&how, &state, &err) != 0) {
        err_prefix(&err, err.code, "%s", path);
        print_failure(verify, "database", &err);
        found->database.err = err;
        found->fit_err.code = 0;
    } else {
        clear_progress(verify);
        printf("%-9s ok: %s, %" PRIu64 " rows, revision %" PRId64
               ", applied up to entry %" PRIu64 ", state hash %016" PRIx64 "%s\n",
               "database", path, state.rows, state.revision, state.applied_index,
               state.hash,
               found->is_put_back ? "; it was put back, and the next start uses it" : "");
    }
    free(path);
    return err.code == 0;
}

static void check_consistency(struct verify *verify)
{
    const struct raftlog_contents *log = &verify->found->log;
    const struct database *state = &verify->found->database;
    struct err err = {.code = ERR_CORRUPT};

    switch (verify->found->fit) {
    case FIT_CONTINUES:
        printf("%-9s ok: log and database are consistent\n", "together");
        return;
    case FIT_RESTARTS:
        printf("%-9s ok: the next start resumes the log after the received snapshot\n",
               "together");
        return;
    case FIT_GAP:
        err_set(&err, ERR_CORRUPT,
                "the log begins after entry %" PRIu64
                ", but the database ends at %" PRIu64
                ": the next start fetches a snapshot from another member",
                log->begin, state->applied_index);
        break;
    case FIT_SHORT:
        err_set(&err, ERR_CORRUPT,
                "the log ends at entry %" PRIu64 ", but the database has applied %" PRIu64
                ": the log lost entries",
                log->last, state->applied_index);
        break;
    case FIT_OTHER_TERM:
        err_set(&err, ERR_CORRUPT,
                "entry %" PRIu64 " has term %" PRIu64 " in the log and %" PRIu64
                " in the database: they come from different points in time or different "
                "members",
                state->applied_index, log->asked_term, state->applied_term);
        break;
    }
    print_failure(verify, "together", &err);
}

static bool check_log(struct verify *verify)
{
    const struct raftlog_contents *log = &verify->found->log;

    if (verify->found->log_err.code != 0) {
        print_failure(verify, "log", &verify->found->log_err);
        return false;
    }
    printf("%-9s ok: entries %" PRIu64 " to %" PRIu64 " in %zu files, term %" PRIu64
           "%s\n",
           "log", log->begin + 1, log->last, log->n_segments, log->term,
           log->torn ? "; an incomplete write at the end, which the next start discards"
                     : "");
    if (verify->found->missing_mark != 0) {
        printf("%-9s warning: it ends before the committed entry %" PRIu64
               ", as in a copy of a running member\n",
               "log", verify->found->missing_mark);
    }
    return true;
}

/* ---- the command ---- */

/* kvd verify reads only the data directory, so its advice covers both setups. */
#define RESTORE_COMMANDS                                                                 \
    "with kvd init --from or, in the manual setup, kvctl snapshot restore."

static void print_remedy(const struct verify *verify)
{
    struct err why;
    enum condition condition = inspection_condition(verify->found, verify->dir, &why);
    enum action action = decision_for(condition, GOAL_VERIFY);

    if (verify->result != VERIFY_DAMAGED) {
        return;
    }
    if (condition == CONDITION_RETIRED || verify->is_restoring) {
        puts("\nFollow the advice in the identity line.");
    } else if (action == ACTION_ADVISE_RESTORE ||
               (action == ACTION_ADVISE_START && inspection_is_alone(verify->found))) {
        puts("\nThis is the only member. Unless a line above describes a repair, move "
             "the data\n"
             "directory away and restore a backup\n" RESTORE_COMMANDS);
    } else if (action == ACTION_ADVISE_START) {
        printf("\nIf the other members are healthy, move %s/state-*.db* elsewhere\n"
               "and start this member: it rebuilds its database. If this is the only "
               "member,\n"
               "restore a backup\n" RESTORE_COMMANDS "\n",
               verify->dir);
    } else if (action == ACTION_ADVISE_REJOIN) {
        puts("\nIf the other members have a quorum, start this member with --rejoin, "
             "which\n"
             "moves these files aside; kvd init and kvd join have set it in kvd.yaml.\n"
             "Otherwise see kvctl member survivors --help.\n"
             "If this is the only member, restore a backup\n" RESTORE_COMMANDS);
    } else if (action == ACTION_PASS) {
        puts("\nStart this member: it repairs this itself.");
    }
}

enum verify_result verify_run(struct disk *disk, const char *dir)
{
    struct verify verify = {
        .disk = disk, .dir = dir, .shows_progress = isatty(STDERR_FILENO) != 0};
    struct disk_file *lock = NULL;
    struct err err;
    bool has_state;

    if (take_lock(&verify, &lock, &err) != 0) {
        fprintf(stderr, "kvd verify: %s\n", err.text);
        return VERIFY_IMPOSSIBLE;
    }
    verify.found = inspection_new(disk, dir, (struct inspection_hints){0});
    check_identity(&verify);
    check_starts(&verify);
    has_state = check_state(&verify);
    if (check_log(&verify) && has_state) {
        check_consistency(&verify);
    }
    print_remedy(&verify);
    inspection_free(verify.found);
    disk->ops->close(lock);
    return verify.result;
}
