/* Plans and validates a switch between releases, and builds its transaction. The pointers
 * and a record of the switch are written together, provided that no other client has
 * switched since the pointers were read. */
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
    struct release_switch record;
    struct slice key; /* of the record; ends with TIME-RANDOM */
    const struct release_switch *dropped[SWITCHING_DROPPED]; /* records that it deletes */
    size_t n_dropped;
    bool brief;      /* the record is that of release_rollback_text */
    bool unrecorded; /* no record is written */
};

/* Returns a unique name that sorts by time: "20261218T170511Z-1a2b3c4d". Also used for
 * release IDs. */
struct slice switching_name(struct arena *arena);

/* Returns ERR_INVALID if the message is too long or not UTF-8. */
int switching_check_message(const char *message, struct err *err);

/* Returns ERR_INVALID unless who is a valid host name, label or percentage. */
int switching_check_who(const char *who, struct err *err);

/* Plans a switch for who (len 0: all hosts). If to.id is empty, the pointer is deleted
 * and its hosts follow the default pointer. Returns ERR_UNSAFE for a switch of all hosts
 * while some are testing another release. */
int switching_plan(struct switching *out, const struct release_pointers *before,
                   struct slice who, struct release_name to, struct slice message,
                   struct arena *arena, struct err *err);

/* Plans the rollback of a release on all its hosts. If it is the default release, the
 * default pointer returns to `to`. */
void switching_plan_rollback(struct switching *out, const struct release_pointers *before,
                             struct release_name back, struct release_name to,
                             struct slice message, struct arena *arena);

/* Changes the plan so that it takes less space under a quota, at the cost of the switch
 * log. Returns false if there is nothing left to give up. */
bool switching_shrink(struct switching *switching);

/* Does the pointer of these hosts exist after the switch? */
bool switching_keeps(const struct switching *switching, struct slice who);

/* Adds the switch to a transaction that has room for SWITCHING_OPS. */
void switching_add(const struct switching *switching, struct txn_build *txn);

/* Adds the condition that a release is unchanged since rev. file is one of its keys. */
void switching_add_release(struct txn_build *txn, struct slice release, struct slice file,
                           int64_t rev);

/* Sends a transaction that contains the switch. Returns ERR_CONFLICT, with nothing
 * changed, if another client switched first or a comparison of the caller failed. Returns
 * ERR_UNKNOWN if the outcome could not be determined. */
int switching_send(const struct switching *switching, struct session *session,
                   struct txn_build *txn, int64_t *revision, struct err *err);

/* Explains a conflict by naming the client that switched first. Returns ERR_CONFLICT. */
int switching_explain(const struct switching *switching, struct session *session,
                      struct err *err);

/* Returns whether the switch failed for lack of permission. */
bool switching_denied(int rc, struct client *client);

/* Returns the allocated ID, quoted if necessary, or "none". */
char *switching_id_text(struct slice id);

#endif
