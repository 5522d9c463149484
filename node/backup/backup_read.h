/* Reads keys from a backup file, or from a data directory that no member is using.
 * Blocks; do not call on an event loop. */
#ifndef KVD_NODE_BACKUP_BACKUP_READ_H
#define KVD_NODE_BACKUP_BACKUP_READ_H

#include <stdint.h>

#include "base/arena.h"
#include "base/err.h"
#include "kv/apply_point.h"
#include "rpc.pb-c.h"

struct backup_read;

/* Works on a verified copy in the given private directory, which the caller empties
 * afterward; path is not changed. pipe is a shell command that decodes a backup file, or
 * NULL. `stop` is for a data directory (data_copy.h). Returns ERR_INVALID or ERR_CORRUPT
 * for unusable input, or ERR_IO. */
int backup_read_open(struct backup_read **out, const char *path, const char *pipe,
                     struct apply_point stop, const char *directory, struct err *err);

/* Opens a database that the caller has made for this purpose, without a copy. */
int backup_read_open_own(struct backup_read **out, const char *database, struct err *err);

/* The Unix time of the last entry; 0 if it is unknown. */
int64_t backup_read_time_ms(const struct backup_read *read);
int64_t backup_read_revision(const struct backup_read *read);

/* The first keys of a range, at most request->limit. If `more` is set, continue after
 * the last one. Returns ERR_STALE for a compacted revision, and ERR_INVALID for a
 * future one. */
int backup_read_range(struct backup_read *read, const Etcdserverpb__RangeRequest *request,
                      struct arena *arena, Etcdserverpb__RangeResponse **out,
                      struct err *err);

void backup_read_close(struct backup_read *read);

#endif
