/* An earlier state of a prefix, which a member restores from its own backups and log
 * archive (docs/adr/0042-online-restore.md). */
#ifndef KVD_CLI_HISTORY_MEMBER_BACKUP_H
#define KVD_CLI_HISTORY_MEMBER_BACKUP_H

#include <stdint.h>

#include "base/arena.h"
#include "base/err.h"
#include "base/slice.h"
#include "rpc.pb-c.h"

struct member_backup;
struct session;

/* Asks the members for the keys of `prefix` at `revision`, or at `at_ms` (Unix time) if
 * revision is 0, and stores them in `directory` (scratch_dir.h). Shows progress on
 * stderr. Returns a libkvd error code: KVD_COMPACTED if no member can restore that state,
 * the caller is not root, or the servers are too old. Each member's reason is then on
 * stderr. */
int member_backup_open(struct member_backup **out, struct session *session,
                       struct slice prefix, int64_t revision, int64_t at_ms,
                       const char *directory, struct err *err);

/* The revision of the restored state. */
int64_t member_backup_revision(const struct member_backup *backup);

/* Like backup_read_range, for the request's key, range_end and limit. */
int member_backup_range(struct member_backup *backup,
                        const Etcdserverpb__RangeRequest *request, struct arena *arena,
                        Etcdserverpb__RangeResponse **out, struct err *err);

/* Safe with NULL. */
void member_backup_close(struct member_backup *backup);

#endif
