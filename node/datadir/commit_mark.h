/* DIR/COMMITTED: the last entry that this member may have applied.
 *
 * Entries are answered when they are applied, and reach the database a moment later. A
 * killed member still has them in its Raft log, but without a leader it could not tell
 * that they are committed, and would serve an older revision than it has acknowledged. So
 * an entry is applied only after this file names it, and a start applies the log that
 * far.
 *
 * The file is never synced: it outlives the process, but not always a power cut. One that
 * is missing, old or damaged only means that the member waits for a leader to learn more.
 */
#ifndef KVD_NODE_COMMIT_MARK_H
#define KVD_NODE_COMMIT_MARK_H

#include <stdbool.h>
#include <stdint.h>

#include "base/env.h"
#include "base/err.h"
#include "node/datadir/datadir.h"
#include "raftlog/raftlog.h"

struct commit_mark {
    uint64_t index;    /* entries up to here may be applied */
    uint64_t recalled; /* the same before this start; 0: not known */
    bool busy;         /* a write is under way */
    struct env *env;   /* private, as all below */
    const struct datadir *dir;
    struct disk_file *file;
    struct env_job job;
    uint64_t next_index; /* being written */
    uint64_t next_term;
    int rc;
};

/* Reads the file, or creates it, and tells the log what is committed. */
int commit_mark_open(struct commit_mark *mark, struct env *env, const struct datadir *dir,
                     struct raftlog *log, struct err *err);

/* The mark of a member that does not run. False: there is none that can be used. */
bool commit_mark_read(struct disk *disk, const char *dir, uint64_t *index,
                      uint64_t *term);

/* Once a turn, after the log's: writes the file if more entries could be applied. */
void commit_mark_turn(struct commit_mark *mark, const struct raftlog *log);

/* Not while busy. */
void commit_mark_close(struct commit_mark *mark);

#endif
