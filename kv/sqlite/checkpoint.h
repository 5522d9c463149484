/* Checkpoints: moving what is in the WAL into the database file, in the background. */
#ifndef KVD_KV_SQLITE_CHECKPOINT_H
#define KVD_KV_SQLITE_CHECKPOINT_H

#include <sqlite3.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/env.h"
#include "base/err.h"
#include "kv/sqlite/holes.h"

struct kv;

/*   IDLE ---much is in the WAL---> PASSING --over--> PASSED ---little came meanwhile--+
 *    ^                               ^                | |                            |
 *    |                               +---much came----+ |                            v
 *    +--------- all was moved, or something is in the way ---- ENDED <--over---- ENDING
 *    +--over-- CLEARING <-- all was moved, and much of the file is free ---+
 */
enum checkpoint_state {
    CHECKPOINT_IDLE,
    CHECKPOINT_PASSING, /* on the work lane, while the writer goes on */
    CHECKPOINT_PASSED,
    CHECKPOINT_ENDING, /* the same, while the writer rests */
    CHECKPOINT_ENDED,
    CHECKPOINT_CLEARING, /* free pages are given back, while the writer goes on */
    CHECKPOINT_NSTATES,
};

struct checkpoint {
    struct env_job job;
    struct holes holes;
    enum checkpoint_state state;
    sqlite3 *conn;      /* the work lane's own connection */
    sqlite3_file *file; /* the database, as that has it open */
    struct wal_writer *wal;
    struct pace *pace;
    int rc;             /* of the job */
    int frames;         /* that the WAL had when it began, then ... */
    int frames_done;    /* ... and those of them that are in the database file */
    int frames_before;  /* that were there already */
    bool shortens;      /* it has the file of the WAL made short, too */
    int frames_moved;   /* of the WAL, by all passes */
    uint32_t serial;    /* of the WAL in which these were counted */
    bool whole;         /* the last pass moved all that it saw: the WAL may begin anew */
    int frames_longest; /* the WAL's file is as long as that */
    int patience;       /* frames that may be left for the last pass */
    bool again;         /* this is not its first pass: it is about to end */
    bool wanted;        /* a copy waits until all is in the database file */
    bool hindered;      /* a reader elsewhere, another process's checkpoint, no room */
    bool pinned;        /* it is a reader */
    uint64_t n;         /* finished */
};

/* Opens the second connection. */
int checkpoint_open(struct kv *kv, const char *path, const char *vfs, struct err *err);

/* Writes what is queued for the WAL. After an error see wal_writer_close. */
int checkpoint_close(struct kv *kv, struct err *err);

/* Starts one when the WAL is long, goes on with one that ran. Not inside a batch. */
void checkpoint_step(struct kv *kv);

/* Something is under way on the work lane that may write to the database file. */
bool checkpoint_is_busy(const struct kv *kv);

/* The last pass is: what is written now keeps the WAL from beginning anew. */
bool checkpoint_is_ending(const struct kv *kv);

/* The last pass is near: who can wait writes nothing now, so that little is left for it.
 * Not for long, where others write so much that it does not come. */
bool checkpoint_is_near(const struct kv *kv);

/* Much is to be moved, and can be: who can wait adds nothing to it. */
bool checkpoint_is_behind(struct kv *kv);

/* Frames that are in the WAL alone; 1 when they were not counted yet. */
int checkpoint_pending(struct kv *kv);

/* Has the room of all free pages given back as soon as that can be. */
void checkpoint_clear(struct kv *kv);

/* All that was committed is in the database file, and no pass is under way. False: that
 * is being brought about; call again in a later turn. Not inside a batch. */
bool checkpoint_all(struct kv *kv);

#endif
