/* What a member is made of. For the files of this folder that work on several parts at
 * once: node.c, turn.c, upkeep.c and the handlers; everybody else takes what he needs as
 * an argument. */
#ifndef KVD_NODE_NODE_PARTS_H
#define KVD_NODE_NODE_PARTS_H

#include "node/auth/audit.h"
#include "node/auth/authn.h"
#include "node/datadir/commit_mark.h"
#include "node/datadir/datadir.h"
#include "node/disk_health.h"
#include "node/health/alarms.h"
#include "node/health/availability.h"
#include "node/health/quota_notice.h"
#include "node/health/readiness.h"
#include "node/health/self_notes.h"
#include "node/health/vitals.h"
#include "node/health/voters.h"
#include "node/http/conn.h"
#include "node/lock/lock_waiters.h"
#include "node/maintenance/backups.h"
#include "node/maintenance/compactor.h"
#include "node/maintenance/defrag.h"
#include "node/maintenance/upgrade.h"
#include "node/membership/admission.h"
#include "node/membership/members.h"
#include "node/membership/reconfigure.h"
#include "node/membership/yield.h"
#include "node/metrics/metrics.h"
#include "node/node.h"
#include "node/pages/probe.h"
#include "node/peer/join.h"
#include "node/peer/membership.h"
#include "node/peer/peer.h"
#include "node/peer/rollback_check.h"
#include "node/peer/state_check.h"
#include "node/pki/trust_view.h"
#include "node/propose/proposals.h"
#include "node/publish.h"
#include "node/reseed.h"
#include "node/rpc/calls.h"
#include "node/rpc/quota.h"
#include "node/rpc/renewal_cover.h"
#include "node/rpc/renewals.h"
#include "node/snapshot_install.h"
#include "node/upkeep.h"
#include "node/watch/watch_scheduler.h"

/*   STARTING --readiness.h--> SERVING --node_stop--> STOPPING --> STOPPED
 *      +---------------- node_stop -----------------^             */
enum node_state {
    NODE_STARTING,
    NODE_SERVING,
    NODE_STOPPING,
    NODE_STOPPED,
    NODE_NSTATES
};

struct node {
    struct env *env;
    const struct config *config;
    enum node_state state;
    bool dead;            /* a fatal error was told: nothing is done any more */
    uint64_t stop_by_ms;  /* while stopping */
    uint64_t let_go_term; /* the last one in which it led then ... */
    unsigned n_let_go;    /* ... and how many these were */
    uint64_t epoch;       /* random, of this start */
    uint64_t next_lease;  /* id for a lease whose client chose none; 0: draw one */
    struct membership members;
    struct members_view members_view;
    bool retired; /* the data directory: it is set aside, since --rejoin was given */
    bool damaged; /* its data cannot be opened: rejoin.h */
    bool joins;   /* it asks who it is, before there is an identity */
    bool joined;  /* it was told, in this start */
    _Atomic(unsigned) read_percent; /* of the state, at the start */
    struct join join;
    struct quorum_probe *quorum_probe; /* while --force-new-cluster checks the quorum */
    struct err force_err;              /* why it did not proceed after that check */
    struct admission admission;
    struct yield yield;
    struct hello_versions versions;
    unsigned put_back; /* the database that the inspection found and verified, or 0 */
    struct datadir dir;
    struct kv *kv;
    struct raftlog *log;
    struct raftlog_status status; /* of the log, as of the last raftlog_turn */
    uint64_t leaderless_since_ms; /* since when there is none; UINT64_MAX: there is one */
    uint64_t turn_ms;             /* when this turn began */
    uint64_t turned_ms;           /* when the last turn ended */
    uint64_t woke_ms;             /* when it began to turn again after it was stopped */
    bool slept;                   /* before the last turn */
    unsigned plants;              /* injected bugs: enum raftlog_plant */
    struct peers *peers;
    struct rollback_check rollback;
    struct commit_mark commit_mark;
    struct proposals *proposals;
    struct state_check state_check;
    struct reseed reseed;
    struct readiness readiness;
    struct availability availability;
    struct disk_health disk_health;
    struct vitals vitals;
    struct quota quota;
    struct alarms alarms;
    struct publisher publisher;
    struct upgrade upgrade;
    struct compactor compactor;
    struct defrag defrag;
    struct quota_notice quota_notice;
    struct reconfigure reconfigure;
    struct trust_view trust;
    struct trust_keeper *keeper; /* NULL without TLS */
    struct authn authn;
    struct audit audit;
    struct calls calls;
    struct watch_scheduler watching;
    struct lock_waiters waits;
    struct renewals renewals;
    struct renewal_cover cover;
    struct probes probes;
    struct upkeep upkeep;
    struct snapshot_install snapshot_install;
    struct backups backups;
    size_t n_backups;      /* under way: rpc_snapshot.c */
    size_t n_backup_jobs;  /* of them */
    struct replay *replay; /* in progress, or NULL: rpc_replay.c */
    size_t n_dial_backs;   /* in progress: dial_back.c */
    struct conns *conns;
    struct metrics metrics;
    struct self_notes self_notes;
};

/* It shall have no vote, as the state says. */
bool node_is_learner(const struct node *node);

/* The only place that changes the state. */
void node_move(struct node *node, enum node_state to);

#endif
