/* Turns a data directory that no member is using into one database file with its last
 * state. The directory is only read; it may be one that was set aside, and needs nothing
 * but its database. Blocks. */
#ifndef KVD_NODE_BACKUP_DATA_COPY_H
#define KVD_NODE_BACKUP_DATA_COPY_H

#include <stdbool.h>

#include "api/backup.h"
#include "api/timeline.h"
#include "base/err.h"
#include "kv/apply_point.h"

enum data_copy_extent {
    DATA_COPY_COMMITTED, /* the entries that the member knew to be committed */
    DATA_COPY_STORED,    /* all of its Raft log: the leader may have acknowledged them */
    DATA_COPY_READABLE,  /* likewise, but only up to any damage */
};

struct data_copy {
    struct backup_about about; /* taken_ms is the time of the last entry; size is 0 */
    struct timelines timelines;
    bool is_member; /* false if the member had not received the cluster's data yet */
    bool is_test_copy;
    bool is_in_use;   /* the reason for a failure */
    struct err doubt; /* why later entries may be missing; code 0: none are */
};

/* Whether the directory has a member's database. */
bool data_copy_is_source(const char *dir);

/* The approximate size of the result. */
uint64_t data_copy_bytes(const char *dir);

/* Creates `target`, which the caller removes, also after a failure. Returns ERR_INVALID
 * or ERR_CORRUPT for a directory that is unusable or in use, or ERR_IO. After a
 * failure, about.index is the last entry that the member is known to have had, or 0.
 * If `stop` names a place, the result has exactly what precedes it; the Raft log must
 * hold that place, and only DATA_COPY_READABLE accepts one that may be uncommitted. */
int data_copy_make(struct data_copy *out, const char *dir, enum data_copy_extent extent,
                   struct apply_point stop, const char *target, struct err *err);

#endif
