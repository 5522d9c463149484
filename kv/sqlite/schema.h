/* The tables, and whether a file is ours. */
#ifndef KVD_KV_SQLITE_SCHEMA_H
#define KVD_KV_SQLITE_SCHEMA_H

#include <stdint.h>

#include "api/cluster_version.h"
#include "base/err.h"
#include "kv/sqlite/db.h"

/* The format of a file is the cluster version of the state in it: a file is made in the
 * first, moved up to it when it is older still, and refused when it is newer than any
 * that is known. */
#define SCHEMA_FIRST CLUSTER_VERSION_FIRST

/* Opens the database at path: makes the tables in an empty file, refuses a file of
 * another program or of a newer format and leaves it untouched. */
int schema_open(struct db *db, const char *path, const char *vfs, uint32_t *version,
                struct err *err);

/* Of a file that is only read. ERR_VERSION: a start of kvd would first move it up. */
int schema_identify(struct db *db, uint32_t *version, struct err *err);

/* Inside the caller's transaction: the file is of that version from now on. */
int schema_raise(struct db *db, uint32_t version, struct err *err);

/* Inside the caller's transaction: marks a new file as ours and of this version. */
int schema_mark(struct db *db, uint32_t version, struct err *err);

#endif
