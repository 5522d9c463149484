#include "cli/history/recover_source.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/log.h"
#include "base/minmax.h"
#include "cli/command.h"
#include "cli/history/at_option.h"
#include "cli/history/member_backup.h"
#include "cli/history/moment.h"
#include "cli/history/restore_files.h"
#include "cli/history/scratch_dir.h"
#include "cli/lib/refusal.h"
#include "history.pb-c.h"
#include "node/backup/backup_read.h"
#include "node/backup/data_copy.h"
#include "node/offline/member_dir.h"

#define BACKUP_PAGE_KEYS 256 /* of the largest values, these still fit in an arena */

static void on_restored(void *owner, const struct restore_outcome *outcome)
{
    (void)owner;
    fputs(outcome->plan->notes != NULL ? outcome->plan->notes : "", stderr);
}

static int open_tree(struct recover_source *source, const char *path, const char *pipe,
                     const char *directory, struct err *err)
{
    struct backup_goal goal = {
        .revision = source->revision, .at_ms = source->at_ms, .short_options = true};
    struct backup_locks locks = {0};
    const struct restore_files how = {.restore = {.data_dir = directory},
                                      .pipe = pipe,
                                      .stays = true,
                                      .is_scratch = true,
                                      .locks = &locks,
                                      .sources = stderr,
                                      .report = on_restored};
    char *database = NULL;
    int rc;

    log_setup(LOG_ERROR, LOG_CONSOLE); /* replayed entries log what happened long ago */
    rc = restore_files_run(&how, path, &goal, err);
    backup_locks_close(&locks); /* a prompt or a pager can hold up the rest for days */
    if (rc == ERR_FULL) {
        err_prefix(err, rc, "set TMPDIR to a directory with more space");
    }
    if (rc != 0) {
        if (err->cause == BACKUP_CAUSE_GAP) {
            err_prefix(err, rc,
                       "only kvctl snapshot restore has --allow-gap; pass the "
                       "directory that it creates to --from");
        }
        return rc == ERR_NOT_FOUND ? ERR_INVALID : rc;
    }
    rc = member_dir_database(directory, &database, err);
    rc = rc == 0 ? backup_read_open_own(&source->file, database, err) : rc;
    free(database);
    return rc;
}

bool recover_source_is_tree(const char *from)
{
    struct stat file;

    return stat(from, &file) == 0 && S_ISDIR(file.st_mode) && !data_copy_is_source(from);
}

static int open_file(struct recover_source *source, const char *path, const char *pipe,
                     struct err *err)
{
    const char *directory;
    int rc = scratch_dir_open(&directory, err);

    log_setup(LOG_WARN, LOG_CONSOLE);
    if (rc == 0) {
        rc = source->stop.entry == 0 && recover_source_is_tree(path)
                 ? open_tree(source, path, pipe, directory, err)
                 : backup_read_open(&source->file, path, pipe, source->stop, directory,
                                    err);
    }
    if (rc == 0 && source->revision == 0) {
        source->revision = backup_read_revision(source->file);
    }
    if (rc == 0 && source->at_ms == 0 &&
        source->revision == backup_read_revision(source->file)) {
        source->at_ms = backup_read_time_ms(source->file);
    }
    return rc;
}

/* On entry, err says what the history lacks. Whatever fails, the result is KVD_COMPACTED,
 * as in releases that could not ask the members. */
static int open_member(struct recover_source *source, int64_t at_ms, struct err *err)
{
    const char *directory;
    struct err lacking = *err;
    int rc = scratch_dir_open(&directory, err);

    if (rc != 0) {
        return err_prefix(err, KVD_COMPACTED, "%s", lacking.text);
    }
    rc = member_backup_open(&source->member, source->session, source->prefix,
                            source->revision, at_ms, directory, err);
    if (rc != 0) {
        return err_set_cause(
            err, KVD_COMPACTED, err->cause,
            "%s, and %s. Use --from to read a backup yourself, also one from "
            "before a disaster recovery",
            lacking.text, err->text);
    }
    source->revision = member_backup_revision(source->member);
    return 0;
}

enum exit_code recover_source_open(struct recover_source *source, const char *at,
                                   const char *from, const char *pipe, struct err *err)
{
    enum exit_code code;

    if (at != NULL && source->revision != 0) {
        return command_fail(err, EXIT_ARGUMENTS, "--at and --rev are mutually exclusive");
    }
    if (at != NULL && moment_parse_past(at, moment_now_ms(), &source->at_ms, err) != 0) {
        err_prefix(err, ERR_INVALID, "--at");
        return EXIT_ARGUMENTS;
    }
    if (from != NULL) {
        return session_kvd_exit_code(open_file(source, from, pipe, err));
    }
    code = at_option_resolve(source->session, at, &source->revision, err);
    return code == EXIT_COMPACTED
               ? session_kvd_exit_code(open_member(source, source->at_ms, err))
               : code;
}

/* The revision can have changed any key. The user may lack the permission to ask. */
void recover_source_find_time(struct recover_source *source)
{
    Kvd__V1__ChangesRequest request = KVD__V1__CHANGES_REQUEST__INIT;
    struct key_range all = key_range_of_prefix(slice_str(""), &source->session->arena);
    Kvd__V1__ChangesResponse *reply;

    if (source->at_ms != 0 || source->file != NULL || source->member != NULL) {
        return;
    }
    request.key = all.key;
    request.range_end = all.range_end;
    request.revision = source->revision;
    request.limit = 1;
    request.keys_only = true;
    if (client_call(session_client(source->session), &client_changes, &request.base,
                    &source->session->arena, &reply, &(struct err){0}) == 0 &&
        reply->n_changes > 0 && reply->changes[0]->kv != NULL &&
        reply->changes[0]->kv->mod_revision == source->revision) {
        source->at_ms = reply->changes[0]->at_ms;
    }
}

static int read_page(void *owner, Etcdserverpb__RangeRequest request, struct arena *arena,
                     Etcdserverpb__RangeResponse **out, struct err *err)
{
    struct recover_source *source = owner;
    int rc;

    request.revision = source->revision;
    if (source->file == NULL && source->member == NULL) {
        rc = client_call(session_client(source->session), &client_range, &request.base,
                         arena, out, err);
        if (rc == 0 || refusal_in(err) != REFUSAL_COMPACTED) {
            return rc;
        }
        err_set(err, KVD_COMPACTED, "revision %" PRId64 " is compacted",
                source->revision);
        rc = open_member(source, 0, err);
        if (rc != 0) {
            return rc;
        }
    }
    request.limit = i64_min(request.limit, BACKUP_PAGE_KEYS);
    if (source->member != NULL) {
        return member_backup_range(source->member, &request, arena, out, err);
    }
    rc = backup_read_range(source->file, &request, arena, out, err);
    return rc == ERR_STALE ? KVD_COMPACTED : rc;
}

void recover_source_cursor(struct recover_source *source, struct key_range range,
                           size_t page_bytes, struct key_cursor *cursor)
{
    if (source->read != NULL) {
        key_cursor_open(cursor, source->read, source->owner, range, page_bytes);
    } else {
        key_cursor_open(cursor, read_page, source, range, page_bytes);
    }
}

void recover_source_close(struct recover_source *source)
{
    backup_read_close(source->file);
    member_backup_close(source->member);
    scratch_dir_close();
    source->file = NULL;
    source->member = NULL;
}
