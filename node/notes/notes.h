/* The diagnostic journal: leader changes, stalls, unreachable members, and why locks and
 * leases ended.
 *
 * notes_add encodes a note. Once per second the worker queue appends new notes to their
 * journal; notes_ask reads them back on the same queue. After a disk error notes are
 * buffered up to a limit and then dropped, and the next note records how many. A power
 * failure loses the last NOTES_SYNC_MS, a process crash the last second. Each kind has
 * its own journal, so busy locks cannot displace member events. Loop thread only. */
#ifndef KVD_NODE_NOTES_NOTES_H
#define KVD_NODE_NOTES_NOTES_H

#include "base/arena.h"
#include "base/list.h"
#include "diagnosis.pb-c.h"
#include "node/notes/journal.h"

#define NOTES_SYNC_MS 10000
#define NOTES_KEY_MAX 1024 /* longer names and keys are truncated */

enum notes_kind {
    NOTES_MEMBER, /* what happened to the member */
    NOTES_LOST,   /* locks and leases that ended without being released */
    NOTES_GOT,    /* locks that were acquired and released */
    NOTES_NKINDS,
};

struct notes {
    struct env *env;                       /* private from here on; NULL: not open */
    struct journal journals[NOTES_NKINDS]; /* owned by the job while it runs */
    struct buf writing[NOTES_NKINDS];      /* likewise */
    struct list reading;                   /* likewise: queries */
    struct buf waiting[NOTES_NKINDS];      /* for the next job */
    struct list asked;
    uint64_t left_out[NOTES_NKINDS]; /* dropped since the last accepted */
    uint64_t second;                 /* the current rate-limit window */
    uint64_t taken[NOTES_NKINDS];
    uint64_t write_ms; /* when the next job is due; UINT64_MAX: nothing waits */
    uint64_t sync_ms;  /* likewise, to sync what is written */
    bool syncs;        /* the job also syncs */
    bool busy;
    bool ending;
    bool failed; /* an error was logged and persists */
    int rc;      /* of the job */
    struct env_job job;
};

void notes_open(struct notes *notes, struct env *env, const char *dir);

/* Returns false if this kind has exceeded its rate for the current second; the caller
 * then skips the note, and the next one records the omission. */
bool notes_take(struct notes *notes, enum notes_kind kind);
void notes_add(struct notes *notes, enum notes_kind kind, Kvd__V1__Note *note);

/* A query. The caller keeps it alive until done is called. */
struct notes_query {
    struct slice name; /* lock or key, truncated by notes_cut */
    bool sees_lock;    /* notes of the lock of that name */
    bool sees_key;     /* notes of that key */
    int64_t since_ms;
    void (*done)(struct notes_query *query); /* on the loop */
    struct arena arena;                      /* holds the result; the caller closes it */
    Kvd__V1__Note **found;
    size_t n;
    size_t capacity;  /* private */
    int64_t reach_ms; /* 0: there are no notes */
    struct list link; /* private */
};
void notes_ask(struct notes *notes, struct notes_query *query);

struct slice notes_cut(struct slice name);

/* Call once per loop iteration. If rests is true, the disk is full and nothing is
 * written. */
void notes_turn(struct notes *notes, uint64_t now_ms, bool rests);
uint64_t notes_deadline_ms(const struct notes *notes);

/* Writes all pending notes at shutdown. */
void notes_end(struct notes *notes);
bool notes_idle(const struct notes *notes);
void notes_close(struct notes *notes);

#endif
