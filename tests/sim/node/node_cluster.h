/* Whole simulated members: the real node, state machine and log of each, on a simulated
 * host with a simulated disk. */
#ifndef KVD_SIM_NODE_NODE_CLUSTER_H
#define KVD_SIM_NODE_NODE_CLUSTER_H

#include <stdbool.h>
#include <stdint.h>

#include <sqlite3.h>

#include "node/node.h"
#include "tests/checkers/cluster_track.h"
#include "tests/sim/node/lease_promises.h"
#include "tests/sim/world/sim_disk.h"
#include "tests/sim/world/sim_io.h"
#include "tests/sim/world/sim_world.h"

#define CLUSTER_MEMBERS_MAX  5 /* in the random seeds */
#define CLUSTER_MACHINES_MAX 8
#define CLUSTER_LEAVING_MAX 256

struct node_member {
    struct node_cluster *cluster;
    uint32_t number; /* from 1; also its host's */
    struct sim_host *host;
    struct sim_disk *disk;
    struct config config;
    struct node *node; /* NULL while it is down */
    bool stopping;     /* node_stop was called */
    bool doomed;       /* it said that it cannot go on */
    bool disk_fails;   /* its disk was told to: it may end by itself */
    bool disk_full;    /* likewise; a kill does not make room */
    uint32_t n_old;    /* so many starts are still of the earlier release */
    bool harmed;       /* its state was taken away or damaged, and is not whole again */
    bool rotten;       /* ... damaged: it may end by itself when it finds that out */
    bool diverged;     /* its state hash was falsified: the others may outvote it */
    uint64_t stalled_until;     /* it applies no entries before then */
    bool needs_state;           /* as it said after its last turn */
    bool fetching;              /* likewise: bytes of it come */
    struct sim_disk_copy *copy; /* of its disk; while rolled back, its disk; or NULL */
    bool rolled_back;           /* it runs with the copy */
    bool absent; /* nobody takes part from this machine: nothing starts there */
    bool asking; /* it joins, and has neither log nor state before it knows who it is */
    bool expendable; /* the others have all of its state: it may be harmed */
    bool has_rival;  /* another voter runs, so --force-new-cluster may refuse */
    bool lacks_urls; /* it has refused, because it cannot ask the other voters */
    uint32_t port;   /* of other members */
    sqlite3 *reader; /* another process that reads its live database; or NULL */
    unsigned liveness_bugs; /* enum liveness_bug */
    unsigned lease_bugs;    /* enum lease_bug */
    bool is_silent;         /* it was killed without resetting its connections */
    char client_address[32];
    struct sim_io io;
};

/* What the process of a managed member does around its node; see managed_member.h. */
struct node_process {
    int (*prepare)(struct node_member *member, struct err *err); /* before node_begin */
    void (*begun)(struct node_member *member);                   /* after it */
    void (*turned)(struct node_member *member);
    void (*ended)(struct node_member *member); /* also after a failed start */
};

struct node_cluster {
    struct sim_world *world;
    uint32_t n_members;
    struct node_member members[CLUSTER_MACHINES_MAX];
    unsigned log_plants;    /* see raftlog_set_plants */
    unsigned kv_plants;     /* see kv_set_plants */
    size_t watch_ring;      /* bytes; see watch_set_ring */
    size_t lock_steps;      /* see kv_set_lock_steps */
    size_t request_bytes;   /* see kv_set_request_bytes */
    size_t pause;           /* steps; see proposals_set_pause */
    size_t state_chunk;     /* bytes; see snapshot_send_set_chunk; 0: as it is */
    uint64_t wal_start;     /* bytes; see kv_set_wal_start; 0: as it is */
    bool forgets_sync;      /* a planted bug: see sim_disk_forget_sync */
    uint64_t drift_ppm;     /* no member's clock gains or loses more */
    bool tls;               /* see node_cluster_use_tls */
    bool changes;           /* members come and go */
    uint64_t apply_lag;     /* entries, and ... */
    uint64_t waiting_bytes; /* ... bytes: see raftlog_set_limits; 0: as they are */
    uint32_t process_kills; /* per million kills: the power stays on */
    bool io_threads;        /* members serve clients through sim_io.h ... */
    struct sim_rng io_rng;  /* ... with these delays */
    bool history_lost;      /* revisions have jumped: the track ends */
    struct cluster_track track;
    struct lease_promises promises;
    uint64_t rolled_back;                  /* members that were told so */
    uint64_t leaving[CLUSTER_LEAVING_MAX]; /* ids of members that may end by themselves */
    size_t n_leaving;
    uint64_t joins;      /* members that were told who they are */
    uint64_t dismissals; /* that ended since they were removed */
    uint64_t old_starts; /* with an old copy of the disk */
    uint64_t starts;
    uint64_t kills;
    uint64_t disk_ends; /* members that ended because their disk failed, or was damaged */
    uint64_t needs;     /* times that a member needed the state of another one */
    uint64_t streams;   /* begun, to fetch one */
    uint64_t resumed;   /* of these, in the middle */
    uint64_t installs;  /* states that members went on with */
    /* A member finds that it needs a state, begins to get bytes of one, or goes on with
     * one. */
    void (*changed)(void *owner, struct node_member *member);
    void *owner;
    /* After each event-loop iteration of a member. May be NULL. */
    void (*turned)(void *observer, struct node_member *member);
    void *observer;
    const struct node_process *process; /* NULL: the members are not managed */
    char failure[512];                  /* what no member may do or say; "" */
};

void node_cluster_open(struct node_cluster *cluster, struct sim_world *world,
                       uint32_t n_members);
void node_cluster_close(struct node_cluster *cluster);

/* Before the members are started: there are so many machines, from which some may join
 * one day, while others leave. */
void node_cluster_add_machines(struct node_cluster *cluster, uint32_t n_machines);

/* Before the members are started: from now on all URLs are https. */
void node_cluster_use_tls(struct node_cluster *cluster);

/* Before the members are started: cut the log as soon as so many entries are durable in
 * the state; keep so many, and so many for a member that lacks them. */
void node_cluster_shorten_logs(struct node_cluster *cluster, uint64_t count,
                               uint64_t keep, uint64_t hold);

/* Before the members are started: they know but the first cluster version at their first
 * few starts, and the cluster is raised so long after all know the latest. */
void node_cluster_begin_old(struct node_cluster *cluster, struct sim_rng *rng,
                            uint32_t hold_ms);
/* A member knows less than the others. */
bool node_member_is_old(const struct node_member *member);
/* Its state is of the latest version; or it is down. */
bool node_member_is_raised(const struct node_member *member);

/* Reads and writes that end early, at this chance in a million. */
void node_cluster_shorten_io(struct node_cluster *cluster, uint32_t per_million);

/* Before the members are started: clocks that gain or lose so much. */
void node_cluster_drift(struct node_cluster *cluster, uint64_t ppm);

/* Somebody is about to remove that member: it may end by itself from now on. */
void node_cluster_let_go(struct node_cluster *cluster, uint64_t id);
bool node_cluster_may_leave(const struct node_cluster *cluster, uint64_t id);

/* A member whose disk fails may stay down. Nothing happens on a machine without one. */
void node_member_start(struct node_member *member);
/* It runs and knows who it is. */
bool node_member_is_up(const struct node_member *member);
/* False if the other has moved and the member must keep its first --initial-cluster. */
bool node_member_can_locate(const struct node_member *member,
                            const struct node_member *other);
/* half: the log write under way has happened in part. */
void node_member_kill(struct node_member *member, bool silent, bool half);
/* The disk call after so many fails, which may end the member; mended by a kill, or here.
 */
void node_member_fail_disk(struct node_member *member, uint64_t calls, int error);
void node_member_mend_disk(struct node_member *member);
/* So many bytes more fit on its disk, which may end it, until it is mended. */
void node_member_fill_disk(struct node_member *member, uint64_t spare);
void node_member_stop(struct node_member *member);
/* If it leads, to another one. */
void node_member_hand_over(struct node_member *member, const struct node_member *to);

/* Another process begins to read the live database, and ends that. Nothing happens while
 * the member is down, or is read already. */
void node_member_read(struct node_member *member);
void node_member_read_no_more(struct node_member *member);
bool node_member_needs_snapshot(const struct node_member *member);
/* Nothing holds its writers back: the disk has caught up with what was written. If it
 * leads, cluster time is not paused. */
bool node_member_is_relaxed(const struct node_member *member);

/* Of a member that is down: its disk is copied; and goes back to that copy, until the
 * member is told so: then it gets its own disk again. */
void node_member_copy_disk(struct node_member *member);
void node_member_roll_back(struct node_member *member);
/* Another member knows the start of this one that runs: an older copy will be found. */
bool node_member_knows(const struct node_member *member, const struct node_member *other);

/* Of a member that is down: its database is gone, or bytes of it are others. False: the
 * cluster might not get over it, for another member's state is not whole; nothing happens
 * then. */
bool node_member_lose_state(struct node_member *member);
bool node_member_rot(struct node_member *member, struct sim_rng *rng);

/* Falsifies the state hash of a running member, so that the others outvote it while its
 * clients still read correct data. At most once per cluster; false if it did not. */
bool node_member_diverge(struct node_member *member);

/* Acts as the operator if no majority can outvote the diverged member: deletes its
 * database, as docs/data-corruption.md says. Otherwise does nothing. */
void node_cluster_break_tie(struct node_cluster *cluster);

#endif
