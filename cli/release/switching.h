/* A switch: what it changes, refused where it must be before anything is written, and the
 * transaction that does it. Pointers and a note of the switch are written together, on
 * the condition that nobody switched since the pointers were read. */
#ifndef KVD_CLI_RELEASE_SWITCHING_H
#define KVD_CLI_RELEASE_SWITCHING_H

#include "cli/files/pointers.h"
#include "cli/session.h"
#include "cli/txn/txn_build.h"

#define SWITCHING_OPS      16 /* at most, in a transaction */
#define SWITCHING_DROPPED  8  /* old records that one switch deletes */
#define SWITCHING_COMPARES 1
#define MESSAGE_MAX        1024 /* bytes */

struct switching {
    const struct release_pointers *before;
    struct release_switch note;
    struct slice key; /* of the note: TIME-RANDOM at its end */
    const struct release_switch *dropped[SWITCHING_DROPPED]; /* records that it deletes */
    size_t n_dropped;
    bool brief;      /* the record is that of release_rollback_text */
    bool unrecorded; /* no record is written */
};

/* Sorts by time, and differs when made twice in a second: "20261218T170511Z-1a2b3c4d".
 * For releases, too. */
struct slice switching_name(struct arena *arena);

/* ERR_INVALID: too long, or no text. */
int switching_check_message(const char *message, struct err *err);

/* Can it be a host's name, a label or N%? ERR_INVALID with a sentence. */
int switching_check_who(const char *who, struct err *err);

/* who: len 0 for all. to.id.len 0: the pointer goes, and these hosts follow the one that
 * is for all. ERR_EXISTS: some hosts try another release than all would get. */
int switching_plan(struct switching *out, const struct release_pointers *before,
                   struct slice who, struct release_name to, struct slice message,
                   struct arena *arena, struct err *err);

/* Takes a release away from all who run it; what all ran returns to `to`. */
void switching_plan_back(struct switching *out, const struct release_pointers *before,
                         struct release_name back, struct release_name to,
                         struct slice message, struct arena *arena);

/* Changes the plan so that it takes less space under a quota, at the cost of the switch
 * log. Returns false if there is nothing left to give up. */
bool switching_shrink(struct switching *switching);

/* Does the pointer of these hosts exist after the switch? */
bool switching_keeps(const struct switching *switching, struct slice who);

/* Adds it to a transaction that has room for SWITCHING_OPS. */
void switching_add(const struct switching *switching, struct txn_build *txn);

/* And that the files of a release, of which this is one, are as they were at rev. */
void switching_add_release(struct txn_build *txn, struct slice release, struct slice file,
                           int64_t rev);

/* Sends a transaction with it. ERR_EXISTS: somebody else switched meanwhile, or a
 * condition of the caller does not hold; nothing was changed. ERR_UNKNOWN: and it could
 * not be found out. */
int switching_send(const struct switching *switching, struct session *session,
                   struct txn_build *txn, int64_t *revision, struct err *err);

/* After ERR_EXISTS: who was first. The same code. */
int switching_explain(const struct switching *switching, struct session *session,
                      struct err *err);

/* Was it refused since this user may not do it? */
bool switching_denied(int rc, struct client *client);

/* "none" for no release; quoted if it must be. To be freed. */
char *switching_id_text(struct slice id);

#endif
