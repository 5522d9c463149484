/* Facts about the member that the HTTP/1.1 pages and the metrics show. The node fills
 * them, health.c and metrics.c render them. */
#ifndef KVD_NODE_PAGES_HEALTH_H
#define KVD_NODE_PAGES_HEALTH_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/limits.h"
#include "base/slice.h"
#include "kv/kv.h"
#include "kv/watch/watch.h"
#include "node/backup/backup_status.h"
#include "raftlog/raftlog.h"
#include "wire/wire.h"

struct node;

struct health {
    struct raftlog_status log;
    struct kv_stats kv;
    int64_t revision;
    int64_t compact_revision;
    uint64_t history_ms; /* see compactor_history_ms */
    uint64_t applied_index;
    bool has_leader;
    bool diverged; /* its state hash differs from the others': it has stopped serving */
    bool no_state; /* it does not serve clients yet */
    bool needs_state;                 /* it fetches the state from another member */
    char waits_for[LIMIT_WAITS_TEXT]; /* see readiness_describe; or "" */
    bool lagging; /* it has a leader, but has stopped applying: see availability.h */
    bool stopping;
    int64_t quota_bytes;
    bool read_only;      /* the cluster is the source of a cutover */
    bool quota_exceeded; /* writes were refused, and there is little room still */
    const struct kv_quota *const *quotas; /* on prefixes; borrowed from the store */
    size_t n_quotas;
    bool disk_full;     /* less room than the reserve */
    bool disk_stalled;  /* a write of the log takes too long */
    bool write_hangs;   /* that, or a database write; the member may still be serving */
    bool rewrites;      /* its database, to reclaim disk space */
    bool learner;       /* it has no vote */
    bool quorum_full;   /* see voters_lack_space */
    bool quorum_stores; /* see voters_can_store */
    uint64_t n_members;
    uint64_t n_voters_disconnected;
    int64_t disk_space;
    uint64_t pending_calls;
    uint64_t n_connections;
    uint64_t n_connections_max;
    struct wire_memory memory; /* that clients make this member hold */
    uint64_t n_calls;          /* open */
    uint64_t oversized_bytes;  /* of replies, beside that */
    uint64_t n_watch_streams;
    struct watch_stats watches;
    uint64_t cluster_id;
    uint64_t cluster_version; /* see api/cluster_version.h */
    uint64_t member_id;
    const char *name;
    const char *api_version;    /* --etcd-api-version */
    uint64_t n_issuers_failing; /* see issuers_reload.h */
    uint64_t n_key_commands;
    bool renewal_fails; /* of a managed certificate */
    const char *renewal_error;
    struct backup_summary backups;
    int64_t wall_ms; /* since 1970: now */
    bool standby;
    int64_t standby_lag_ms;
};

/* Implemented by node.c. */
void node_get_health(struct node *node, struct health *out);

/* A linearizable read gate for /readyz: done(owner, ok) later, exactly once (node.c). */
struct health_probe;
struct health_probe *node_probe(struct node *node, void (*done)(void *owner, bool ok),
                                void *owner);
void node_probe_cancel(struct health_probe *probe);

/* ---- health.c: the answers ---- */

#define HEALTH_EXCLUDED_MAX 8

struct health_query {
    struct slice check;    /* of /livez/CHECK and /readyz/CHECK; empty: all of them */
    bool serializable;     /* of /health: ask this member only */
    bool verbose;          /* of /livez and /readyz */
    struct slice included; /* an optional check */
    struct slice excluded[HEALTH_EXCLUDED_MAX]; /* checks, or alarms of /health */
    size_t n_excluded;
};

enum health_page { HEALTH_PAGE_HEALTH, HEALTH_PAGE_LIVEZ, HEALTH_PAGE_READYZ };

/* The check of that name belongs to the page. */
bool health_has_check(enum health_page page, struct slice check);

/* The answer depends on a linearizable read that this member may try. */
bool health_needs_probe(enum health_page page, const struct health_query *query,
                        const struct health *health);

/* Appends the answer; read_ok is the outcome of the probe. Returns whether all is well.
 */
bool health_render(enum health_page page, const struct health_query *query,
                   const struct health *health, bool read_ok, struct buf *out);

#endif
