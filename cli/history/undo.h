/* Reverts the changes of one revision, provided that the keys have not changed since.
 *
 *     undo_open    finds the changed keys and the author of the change
 *     undo_check   verifies that all keys are unchanged, before anything is written
 *     undo_do      restores the keys, in as many transactions as needed
 *
 * Keys that already have their previous state are skipped, so a partial undo can be
 * repeated. A key that had a lease is restored only if the lease still exists.
 * The state of locks is skipped (lock_state.h). */
#ifndef KVD_CLI_HISTORY_UNDO_H
#define KVD_CLI_HISTORY_UNDO_H

#include "cli/release/last_writer.h"
#include "cli/release/lock_state.h"
#include "cli/release/preflight.h"
#include "cli/session.h"

struct undo_key {
    struct kvd_bytes key;
    bool deleted; /* by the revision */
    enum preflight_stage stage;
};

struct undo {
    struct session *session; /* private, as are the next three */
    struct last_writer_source source;
    struct kvd_client *client;
    struct kvd_keys range;
    int64_t revision;
    struct last_writer by; /* author of the change; empty if a lease expired */
    bool ignore_releases;  /* may be set before undo_check */
    struct lock_skips locks; /* set by undo_check */
    struct undo_key *keys;
    size_t n;
    size_t done;     /* keys restored or deleted by undo_do */
    size_t deleted;  /* those of them that were deleted */
    size_t ended;    /* keys skipped because their lease no longer exists */
    int64_t done_at; /* revision of the last transaction, or 0 */
    bool quiet;      /* private from here on; the range is unchanged since the revision */
    size_t ops_max;  /* operations per transaction */
    int64_t lease;   /* most recently checked lease */
    bool lease_exists;
    struct arena arena; /* holds the keys */
};

/* Called for each key to restore. `now` or `was` is NULL if the key is or was absent. */
typedef int (*undo_cb)(void *owner, const struct kvd_kv *now, const struct kvd_kv *was,
                       struct err *err);

/* These functions return libkvd error codes and set err. KVD_NOT_FOUND: the revision
 * changed no key in the range. KVD_COMPACTED: the previous state has been compacted. */
int undo_open(struct undo *undo, struct session *session, const struct key_range *range,
              int64_t revision, struct err *err);
void undo_close(struct undo *undo);

/* `each` may be NULL. Returns ERR_CONFLICT, naming the user, if a key has changed since,
 * or an error of preflight_check. */
int undo_check(struct undo *undo, undo_cb each, void *owner, struct err *err);
int undo_do(struct undo *undo, struct err *err);

#endif
