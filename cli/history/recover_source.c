#include "cli/history/recover_source.h"

#include <inttypes.h>

#include "base/log.h"
#include "base/minmax.h"
#include "cli/history/at_option.h"
#include "cli/history/member_backup.h"
#include "cli/history/moment.h"
#include "cli/history/scratch_dir.h"
#include "cli/lib/refusal.h"
#include "node/backup/backup_read.h"

#define BACKUP_PAGE_KEYS 256 /* of the largest values, these still fit in an arena */

static int open_file(struct recover_source *source, const char *path, const char *pipe,
                     struct err *err)
{
    const char *directory;
    int rc = scratch_dir_open(&directory, err);

    log_setup(LOG_WARN, LOG_CONSOLE);
    if (rc == 0) {
        rc = backup_read_open(&source->file, path, pipe, directory, err);
    }
    if (rc == 0 && source->revision == 0) {
        source->revision = backup_read_revision(source->file);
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
        struct err why = *err;

        return err_set(err, KVD_COMPACTED,
                       "%s, and %s. Use --from to read a backup yourself, also one from "
                       "before a disaster recovery",
                       lacking.text, why.text);
    }
    source->revision = member_backup_revision(source->member);
    return 0;
}

enum exit_code recover_source_open(struct recover_source *source, const char *at,
                                   const char *from, const char *pipe, struct err *err)
{
    int64_t now_ms = moment_now_ms();
    enum exit_code code;
    int64_t at_ms;

    if (from != NULL) {
        return session_kvd_exit_code(open_file(source, from, pipe, err));
    }
    code = at_option_resolve(source->session, at, &source->revision, err);
    if (code != EXIT_COMPACTED || moment_parse_past(at, now_ms, &at_ms, err) != 0) {
        return code;
    }
    return session_kvd_exit_code(open_member(source, at_ms, err));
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
        if (rc == 0 || refusal_in(err->text) != REFUSAL_COMPACTED) {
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
