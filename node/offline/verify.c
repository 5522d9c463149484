/* Checks, in order: that no kvd is using the directory, the member's identity, which
 * database is current, the vote and Raft log, the database, and that log and database are
 * consistent. Each check prints one line, even after an earlier one found damage. The
 * result is the exit code. */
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
#include "node/datadir/current.h"
#include "node/datadir/identity.h"
#include "node/datadir/replaced.h"
#include "node/datadir/twin_file.h"
#include "node/peer/rollback_check.h"
#include "node/peer/roster.h"
#include "raftlog/raftlog.h"

/* With several failures, the last of these applies. */
enum remedy {
    REMEDY_NONE,
    REMEDY_START,  /* the member rebuilds its database */
    REMEDY_REMOVE, /* a file that the member recreates */
    REMEDY_REJOIN,
    REMEDY_STATED, /* by the line of a retired or unfinished directory */
};

struct verify {
    struct env env; /* only its disk is set */
    const char *dir;
    enum verify_result result;
    enum remedy remedy;
    struct identity identity;
    struct current current;
    struct kv_contents state;
    struct raftlog_contents log;
    bool has_state;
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

static void print_failure(struct verify *verify, const char *part, const struct err *err,
                          enum remedy remedy)
{
    bool damaged =
        err->code == ERR_CORRUPT || err->code == ERR_STALE || err->code == ERR_NOT_FOUND;

    clear_progress(verify);
    printf("%-9s %s %s\n", part, damaged ? "DAMAGED" : "NOT READ", err->text);
    verify->result =
        damaged || verify->result == VERIFY_DAMAGED ? VERIFY_DAMAGED : VERIFY_IMPOSSIBLE;
    if (damaged && remedy > verify->remedy) {
        verify->remedy = remedy;
    }
}

/* ---- checks ---- */

/* Takes the lock that a running kvd holds, without creating the lock file. */
static int take_lock(struct verify *verify, struct disk_file **lock, struct err *err)
{
    struct disk *disk = verify->env.disk;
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
    struct disk *disk = verify->env.disk;
    struct err err = {0};

    if (replaced_check(disk, verify->dir, &err) != 0) {
        print_failure(verify, "identity", &err, REMEDY_STATED);
        return;
    }
    if (identity_is_damaged(disk, verify->dir, &err)) {
        bool restoring = contents_check_restored(disk, verify->dir, &err) != 0;

        err.code = ERR_CORRUPT;
        print_failure(verify, "identity", &err,
                      restoring ? REMEDY_STATED : REMEDY_REJOIN);
        return;
    }
    if (identity_load(&verify->identity, disk, verify->dir, &err) != 0) {
        print_failure(verify, "identity", &err, REMEDY_REMOVE);
        return;
    }
    printf("%-9s ok: member %016" PRIx64 " of cluster %016" PRIx64 "\n", "identity",
           verify->identity.member_id, verify->identity.cluster_id);
}

static bool is_only_member(const struct verify *verify)
{
    struct membership members = {0};
    bool alone =
        roster_read(&members, verify->env.disk, verify->dir, NULL) == 0 && members.n == 1;

    membership_close(&members);
    return alone;
}

/* Prints only failures. Both files may be missing, but kvd writes STARTS first. */
static void check_starts(struct verify *verify)
{
    struct rollback_check peers;
    char text[SMALLFILE_MAX];
    struct err err = {0};
    int rc = twin_file_read(verify->env.disk, verify->dir, "STARTS", text, &err);

    if (rc == ERR_CORRUPT) {
        starts_explain_damage(verify->dir, &err);
    } else if (rc == ERR_NOT_FOUND && !is_only_member(verify) &&
               twin_file_read(verify->env.disk, verify->dir, "PEER_STARTS", text, &err) ==
                   0) {
        rc = err_set(&err, ERR_CORRUPT,
                     "%s/STARTS is missing; the other members will reject this data "
                     "directory as an old copy, so the next start exits even with "
                     "--rejoin; then start with --rejoin again",
                     verify->dir);
    }
    if (rc != 0 && rc != ERR_NOT_FOUND) {
        print_failure(verify, "starts", &err, REMEDY_REJOIN);
    }
    if (rollback_check_open(&peers, &verify->env, &verify->identity, verify->dir, &err) !=
        0) {
        print_failure(verify, "starts", &err, REMEDY_REMOVE);
    }
}

static bool find_database(void *owner, const char *name)
{
    bool *found = owner;
    int end = 0;

    *found = *found ||
             (sscanf(name, "state-%*u.db%n", &end) == 0 && end > 0 && name[end] == '\0');
    return !*found;
}

/* Prints the repair that kvd prints, if there is a database to name. */
static void explain_missing_current(const struct verify *verify, struct err *err)
{
    struct disk *disk = verify->env.disk;
    bool found = false;

    disk->ops->list(disk, verify->dir, find_database, &found);
    if (found) {
        err_set(err, ERR_CORRUPT,
                "%s/CURRENT is missing; write the name of the existing "
                "state-<n>.db into it, followed by a newline",
                verify->dir);
    }
}

static void check_state(struct verify *verify)
{
    struct kv_verify how = {
        .disk = verify->env.disk, .progress = on_progress, .owner = verify};
    struct err err = {0};
    char *path;

    if (current_load(&verify->current, verify->env.disk, verify->dir, &err) != 0) {
        if (err.code == ERR_NOT_FOUND) {
            explain_missing_current(verify, &err);
        }
        print_failure(verify, "database", &err, REMEDY_REJOIN);
        return;
    }
    path = mem_printf("%s/state-%u.db", verify->dir, verify->current.number);
    how.path = path;
    if (kv_verify(&how, &verify->state, &err) != 0) {
        err_prefix(&err, err.code, "%s", path);
        /* A CURRENT that was written manually may name the wrong file. */
        print_failure(verify, "database", &err,
                      err.code == ERR_NOT_FOUND && !verify->current.sealed
                          ? REMEDY_REJOIN
                          : REMEDY_START);
    } else {
        clear_progress(verify);
        verify->has_state = true;
        printf("%-9s ok: %s, %" PRIu64 " rows, revision %" PRId64
               ", applied up to entry %" PRIu64 ", state hash %016" PRIx64 "\n",
               "database", path, verify->state.rows, verify->state.revision,
               verify->state.applied_index, verify->state.hash);
    }
    free(path);
}

/* A received snapshot may be ahead of the log, which then restarts after it. */
static void check_consistency(struct verify *verify)
{
    const struct raftlog_contents *log = &verify->log;
    const struct kv_contents *state = &verify->state;
    struct err err = {.code = ERR_CORRUPT};

    if (verify->current.seed_index > log->begin &&
        verify->current.seed_index >= state->applied_index &&
        log->asked_term != state->applied_term) {
        printf("%-9s ok: the next start resumes the log after the received snapshot\n",
               "together");
        return;
    }
    if (log->begin > state->applied_index) {
        err_set(&err, ERR_CORRUPT,
                "the log begins after entry %" PRIu64
                ", but the database ends at %" PRIu64
                ": the next start fetches a snapshot from another member",
                log->begin, state->applied_index);
    } else if (state->applied_index > log->last) {
        err_set(&err, ERR_CORRUPT,
                "the log ends at entry %" PRIu64 ", but the database has applied %" PRIu64
                ": the log lost entries",
                log->last, state->applied_index);
    } else if (state->applied_index > 0 && log->asked_term != state->applied_term) {
        err_set(&err, ERR_CORRUPT,
                "entry %" PRIu64 " has term %" PRIu64 " in the log and %" PRIu64
                " in the database: they come from different points in time or different "
                "members",
                state->applied_index, log->asked_term, state->applied_term);
    } else {
        printf("%-9s ok: log and database are consistent\n", "together");
        return;
    }
    print_failure(verify, "together", &err,
                  log->begin > state->applied_index ? REMEDY_START : REMEDY_REJOIN);
}

static void check_log(struct verify *verify)
{
    struct raftlog_contents *log = &verify->log;
    struct err err = {0};

    if (raftlog_verify(&verify->env, verify->dir, verify->state.applied_index, log,
                       &err) != 0) {
        print_failure(verify, "log", &err, REMEDY_REJOIN);
        return;
    }
    printf("%-9s ok: entries %" PRIu64 " to %" PRIu64 " in %zu files, term %" PRIu64
           "%s\n",
           "log", log->begin + 1, log->last, log->n_segments, log->term,
           log->torn ? "; an incomplete write at the end, which the next start discards"
                     : "");
    if (verify->has_state) {
        check_consistency(verify);
    }
}

/* ---- the command ---- */

static void print_remedy(const struct verify *verify)
{
    static const char *const texts[] = {
        [REMEDY_REMOVE] = "Remove the file as described above, then verify again.",
        [REMEDY_REJOIN] =
            ("If the other members have a quorum, start this member with --rejoin, "
             "which\n"
             "moves these files aside. Otherwise see kvctl member survivors --help. If "
             "this\n"
             "is the only member, restore a backup (kvctl snapshot restore)."),
        [REMEDY_STATED] = "Follow the advice in the identity line.",
    };

    if ((verify->remedy == REMEDY_START || verify->remedy == REMEDY_REJOIN) &&
        is_only_member(verify)) {
        puts("\nThis is the only member. Unless a line above describes a repair, move "
             "the data\n"
             "directory away and restore a backup (kvctl snapshot restore).");
    } else if (verify->remedy == REMEDY_START) {
        printf("\nIf the other members are healthy, move %s/state-*.db* elsewhere\n"
               "and start this member: it rebuilds its database. If this is the only "
               "member,\n"
               "restore a backup (kvctl snapshot restore).\n",
               verify->dir);
    } else if (verify->remedy != REMEDY_NONE) {
        printf("\n%s\n", texts[verify->remedy]);
    }
}

enum verify_result verify_run(struct disk *disk, const char *dir)
{
    struct verify verify = {
        .env = {.disk = disk}, .dir = dir, .shows_progress = isatty(STDERR_FILENO) != 0};
    struct disk_file *lock = NULL;
    struct err err;

    if (take_lock(&verify, &lock, &err) != 0) {
        fprintf(stderr, "kvd verify: %s\n", err.text);
        return VERIFY_IMPOSSIBLE;
    }
    check_identity(&verify);
    check_starts(&verify);
    check_state(&verify);
    check_log(&verify);
    print_remedy(&verify);
    disk->ops->close(lock);
    return verify.result;
}
