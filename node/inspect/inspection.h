/* Describes a data directory without changing it. Startup, --force-new-cluster, kvd
 * verify, kvd init and kvd join all decide from this description (decision.h).
 *
 * Every part is read, even after another has failed; an error's code is 0 if its part is
 * intact. The whole Raft log is read, but not the database's keys, so opening or
 * verifying the database can still find damage. */
#ifndef KVD_NODE_INSPECT_INSPECTION_H
#define KVD_NODE_INSPECT_INSPECTION_H

#include <stdbool.h>

#include "node/datadir/database.h"
#include "node/datadir/identity.h"
#include "node/inspect/decision.h"
#include "node/peer/membership.h"
#include "raftlog/raftlog.h"
#include "trust.pb-c.h"

/* How the Raft log continues the database. */
enum fit {
    FIT_CONTINUES,
    FIT_RESTARTS, /* after a snapshot that the log does not know of yet */
    FIT_GAP,      /* the log begins after the database's end */
    FIT_SHORT,    /* the log ends before it */
    FIT_OTHER_TERM,
};

struct inspection {
    bool is_empty;
    bool is_retired;
    struct err retired_err; /* ERR_NOT_FOUND: the member was removed */
    bool has_identity;      /* even a damaged one */
    struct identity identity;
    struct err identity_err;
    struct err starts_err;
    struct current current; /* names a database that was put back, if there is one */
    struct err current_err;
    bool is_put_back;
    struct database database;
    struct database_numbers all_databases;
    struct raftlog_contents log; /* asked_term is that of the database's last entry */
    struct raftlog_configuration configuration; /* the log's latest */
    struct err log_err;                         /* includes the vote */
    uint64_t missing_mark;                      /* COMMITTED, if beyond the log; or 0 */
    enum fit fit;
    struct err fit_err;        /* FIT_SHORT and FIT_OTHER_TERM */
    struct membership members; /* empty: unknown */
    struct err members_err;    /* why it is unknown, or not that of these options */
    bool is_listed;            /* by its own database or Raft log, now or formerly */
};

/* Further sources of the member list. Either may be NULL. */
struct inspection_hints {
    const struct config *config; /* must also match the directory's member */
    const Kvd__V1__PeerTrust *trust;
};

/* Takes the lock of a running member, without creating it: *lock stays NULL if no member
 * has run here. Returns ERR_BUSY or ERR_IO. */
int inspection_lock(struct disk *disk, const char *dir, struct disk_file **lock,
                    struct err *err);

/* The result is reliable only while the caller holds that lock. */
struct inspection *inspection_new(struct disk *disk, const char *dir,
                                  struct inspection_hints hints);

/* Reads only the parts up to starts_err, so the member may be running. */
struct inspection *inspection_of_identity(struct disk *disk, const char *dir);

bool inspection_is_alone(const struct inspection *found);

/* No I/O. Sets `why` to the problem and its remedy, or to code 0 if the directory is
 * intact. */
enum condition inspection_condition(const struct inspection *found, const char *dir,
                                    struct err *why);

void inspection_free(struct inspection *found);

#endif
