/* What this member knows of the others' past, by which an old copy of a data directory is
 * found when it comes back: a machine that was rolled back, a folder that was restored.
 *
 * Happy path: a member shows the list of its starts and how far its log reaches; both
 * must hold what is known here. When it then says something, having asked all others, its
 * new start is written to DIR/PEER_STARTS by a worker thread, and only when that is
 * durable does what it says count (witness_trusts).
 * What a member has said to have stored is noted while it says it, and written when its
 * link ends. What can fail: the disk; it is tried again, and the member waits. */
#ifndef KVD_NODE_PEER_WITNESS_H
#define KVD_NODE_PEER_WITNESS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/env.h"
#include "base/limits.h"
#include "node/datadir/identity.h"
#include "node/datadir/starts.h"
#include "peer.pb-c.h"
#include "raftlog/link.h"
#include "raftlog/raftlog.h"

#define WITNESS_MAX (2 * LIMIT_MEMBERS) /* some of them may be gone */

struct witness_entry {
    uint64_t member;
    struct start shown; /* in its last hello; number 0: it shows none */
    struct start start; /* the last that counted */
    uint64_t term;      /* it has said that it stored this term */
    uint64_t stored;    /* ... and all that was committed up to this index */
    uint64_t change;    /* the number of the last change that must be durable */
    uint64_t met;       /* a higher one was met later; 0: not since this one started */
    bool advanced;      /* term or stored, since they were last written */
    uint64_t refused;   /* id of the start that was refused last */
};

/* What was known of each member when a connection was opened. A hello describes its
 * sender as of some moment after that, and may arrive long afterwards: what has been
 * learned meanwhile through other connections proves nothing against it. */
struct witness_baseline {
    struct witness_record {
        uint64_t member;
        struct start start;
        uint64_t term;
        uint64_t stored;
    } records[WITNESS_MAX];
    size_t n;
};

struct witness {
    struct env *env;
    struct identity *identity;
    const char *dir;
    struct witness_entry entries[WITNESS_MAX]; /* private, as all below */
    size_t n;
    uint64_t meetings;
    uint64_t changes;      /* so far */
    uint64_t store_change; /* the last that DIR/PEERS must have, too */
    uint64_t durable;      /* changes up to this one are on the disk */
    uint64_t retry_ms;
    struct env_job job;
    bool writing;
    uint64_t job_changes;
    int job_rc;
    struct err job_err;
    char job_peers[SMALLFILE_MAX];
    char job_starts[SMALLFILE_MAX];
    unsigned plants; /* injected bugs: enum raftlog_plant */
};

/* Reads DIR/PEER_STARTS. Identity and dir must outlive it. */
int witness_open(struct witness *witness, struct env *env, struct identity *identity,
                 const char *dir, struct err *err);

void witness_get_baseline(const struct witness *witness, struct witness_baseline *out);

/* A member of this cluster says hello; baseline is NULL for what is known now. 0: it may
 * go on. ERR_STALE: its data directory is an old copy; ERR_INVALID: it has another store
 * than before; ERR_BUSY: the hello is from before the member's last restart. */
int witness_meet(struct witness *witness, const Kvd__Peer__Hello *hello,
                 const struct witness_baseline *baseline, struct err *err);

/* A member that was met says something: true once its start is durable here, so that its
 * votes and acknowledgements count. */
bool witness_trusts(struct witness *witness, uint64_t member);

/* What a member says. */
void witness_hear(struct witness *witness, uint64_t member,
                  const struct link_frame *frame);

/* What members have stored for this one, if it leads. Each turn. */
void witness_turn(struct witness *witness, const struct raftlog *log,
                  const struct raftlog_status *status, uint64_t now_ms);

/* The link with the member has ended. */
void witness_part(struct witness *witness, uint64_t member);

/* No job is under way. */
bool witness_idle(const struct witness *witness);

#endif
