#include "node/pages/metrics_page.h"

#include <inttypes.h>
#include <string.h>

#include "base/buf_printf.h"
#include "base/check.h"
#include "base/mem.h"
#include "diagnosis.pb-c.h"
#include "discovery.pb-c.h"
#include "health.pb-c.h"
#include "node/config/version.h"
#include "node/metrics/process.h"
#include "node/pages/metrics_head.h"
#include "node/pages/metrics_limits.h"
#include "node/rpc/rpc.h"
#include "reflection_alpha.pb-c.h"
#include "rpc.pb-c.h"
#include "upgrade.pb-c.h"
#include "v3election.pb-c.h"
#include "v3lock.pb-c.h"

#define NS_PER_SECOND 1e9

/* ---- rows ---- */

struct facts {
    const struct metrics *metrics;
    const struct health *health;
    struct process_facts process;
};

enum row_source {
    ROW_COUNTER, /* place: enum metric */
    ROW_BOOL,    /* place: offset in struct health */
    ROW_U64,
    ROW_I64,
    ROW_MS,          /* the same of milliseconds, shown as seconds */
    ROW_PROCESS_U64, /* place: offset in struct process_facts */
    ROW_PROCESS_DOUBLE,
    ROW_IS_LEADER, /* computed */
    ROW_FSYNC_MAX,
    ROW_RELOADS_FAILING,
    ROW_BACKUP_FAILING,
    ROW_TIME_MAX, /* place: enum metric_time */
};

struct row {
    const char *name;
    const char *type;
    const char *help;
    enum row_source source;
    size_t place;
};

#define HEALTH(field)  offsetof(struct health, field)
#define PROCESS(field) offsetof(struct process_facts, field)

/* After changing any metric in this file, run `make reference` for docs/metrics.md. */
static const struct row rows[] = {
    {"etcd_server_has_leader", "gauge", "Whether this member knows a leader (1 or 0).",
     ROW_BOOL, HEALTH(has_leader)},
    {"etcd_server_is_leader", "gauge", "Whether this member is the leader (1 or 0).",
     ROW_IS_LEADER, 0},
    {"etcd_server_is_learner", "gauge", "Whether this member is a learner (1 or 0).",
     ROW_BOOL, HEALTH(learner)},
    {"etcd_server_leader_changes_seen_total", "counter",
     "Leader changes seen by this member.", ROW_COUNTER, METRIC_LEADER_CHANGES},
    {"etcd_server_proposals_committed_total", "gauge",
     "Index of the last committed Raft log entry.", ROW_U64, HEALTH(log.commit_index)},
    {"kvd_leader_commit_index", "gauge",
     "Index of the leader's last committed Raft log entry, as this member last heard it.",
     ROW_U64, HEALTH(log.leader_commit)},
    {"etcd_server_proposals_applied_total", "gauge",
     "Index of the last applied Raft log entry.", ROW_U64, HEALTH(applied_index)},
    {"etcd_server_proposals_pending", "gauge", "Requests waiting for the Raft log.",
     ROW_U64, HEALTH(pending_calls)},
    {"etcd_server_proposals_failed_total", "counter", "Failed proposals.", ROW_COUNTER,
     METRIC_PROPOSALS_FAILED},
    {"etcd_server_health_success", "counter", "Successful /health checks.", ROW_COUNTER,
     METRIC_HEALTH_SUCCESS},
    {"etcd_server_health_failures", "counter", "Failed /health checks.", ROW_COUNTER,
     METRIC_HEALTH_FAILURES},
    {"etcd_mvcc_db_total_size_in_bytes", "gauge",
     "Disk space allocated to the database file.", ROW_I64, HEALTH(kv.db_bytes_held)},
    {"etcd_mvcc_db_total_size_in_use_in_bytes", "gauge",
     "Size of the rows in the database, which the quota limits.", ROW_I64,
     HEALTH(kv.db_bytes_in_use)},
    {"etcd_server_quota_backend_bytes", "gauge",
     "Storage quota (--quota-backend-bytes); 0 if there is none.", ROW_I64,
     HEALTH(quota_bytes)},
    {"kvd_quota_exceeded", "gauge",
     "Whether writes are rejected because the storage quota is exceeded (1 or 0).",
     ROW_BOOL, HEALTH(quota_exceeded)},
    {"kvd_read_only", "gauge",
     "Whether a cutover has made the cluster read-only (1 or 0).", ROW_BOOL,
     HEALTH(read_only)},
    {"kvd_standby", "gauge",
     "Whether the cluster is a standby, where only root can write (1 or 0).", ROW_BOOL,
     HEALTH(standby)},
    {"kvd_standby_seconds_behind", "gauge",
     "Time since a standby last caught up with its primary; 0 on other clusters.", ROW_MS,
     HEALTH(standby_lag_ms)},
    {"etcd_mvcc_range_total", "counter",
     "Range reads served by this member, including those in transactions.", ROW_U64,
     HEALTH(kv.ops.ranges)},
    {"etcd_mvcc_put_total", "counter", "Puts applied, whichever member received them.",
     ROW_U64, HEALTH(kv.ops.puts)},
    {"etcd_mvcc_delete_total", "counter",
     "Deletes applied, including keys deleted with their lease.", ROW_U64,
     HEALTH(kv.ops.deletes)},
    {"etcd_mvcc_txn_total", "counter", "Transactions with more than one operation.",
     ROW_U64, HEALTH(kv.ops.txns)},
    {"etcd_debugging_mvcc_keys_total", "gauge", "Live keys.", ROW_U64, HEALTH(kv.keys)},
    {"etcd_debugging_mvcc_current_revision", "gauge", "Current revision of the store.",
     ROW_I64, HEALTH(revision)},
    {"etcd_debugging_mvcc_compact_revision", "gauge", "Revision of the last compaction.",
     ROW_I64, HEALTH(compact_revision)},
    {"etcd_debugging_mvcc_watch_stream_total", "gauge", "Open watch streams.", ROW_U64,
     HEALTH(n_watch_streams)},
    {"etcd_debugging_mvcc_watcher_total", "gauge", "Watchers on this member.", ROW_U64,
     HEALTH(watches.watches)},
    {"etcd_debugging_mvcc_slow_watcher_total", "gauge",
     "Watchers that are catching up from history.", ROW_U64, HEALTH(watches.behind)},
    {"etcd_debugging_mvcc_events_total", "counter", "Events sent to watchers.",
     ROW_COUNTER, METRIC_WATCH_EVENTS},
    {"kvd_cluster_version", "gauge",
     "Cluster version agreed by all members; increases after a rolling upgrade.", ROW_U64,
     HEALTH(cluster_version)},
    {"kvd_member_lagging", "gauge",
     "Whether this member has a leader but has stopped applying its entries (1 or 0).",
     ROW_BOOL, HEALTH(lagging)},
    {"kvd_members", "gauge", "Members of the cluster, including learners.", ROW_U64,
     HEALTH(n_members)},
    {"kvd_voters_disconnected", "gauge",
     "Other voters to which this member has no connection.", ROW_U64,
     HEALTH(n_voters_disconnected)},
    {"kvd_disk_full", "gauge",
     "Whether this member rejects writes for lack of disk space (1 or 0).", ROW_BOOL,
     HEALTH(disk_full)},
    {"kvd_quorum_disk_full", "gauge",
     "Whether a quorum is connected to this member, but too few of its voters have disk "
     "space to commit a write (1 or 0).",
     ROW_BOOL, HEALTH(quorum_full)},
    {"kvd_disk_free_bytes", "gauge",
     "Free space on the file system of the data directory.", ROW_I64, HEALTH(disk_space)},
    {"kvd_disk_stalled", "gauge",
     "Whether Raft log or database writes are currently stalled (1 or 0).", ROW_BOOL,
     HEALTH(write_hangs)},
    {"kvd_disk_stalls_total", "counter",
     "Times that Raft log or database writes stalled.", ROW_COUNTER, METRIC_DISK_STALLS},
    {"kvd_slow_requests_total", "counter",
     "Requests that took longer than --warning-unary-request-duration.", ROW_COUNTER,
     METRIC_SLOW_REQUESTS},
    {"kvd_trace_spans_exported_total", "counter", "Spans that the collector accepted.",
     ROW_COUNTER, METRIC_SPANS_EXPORTED},
    {"kvd_trace_spans_dropped_total", "counter",
     "Sampled spans lost to a full queue, the limit on callers, or a failed export.",
     ROW_COUNTER, METRIC_SPANS_DROPPED},
    {"kvd_rate_limited_total", "counter",
     "Requests rejected by the per-address or per-user rate limit.", ROW_COUNTER,
     METRIC_RATE_LIMITED},
    {"kvd_auth_refused_total", "counter",
     "Requests denied by authentication or authorization.", ROW_COUNTER,
     METRIC_AUTH_REFUSED},
    {"kvd_audit_calls_total", "counter", "Requests recorded by the audit log.",
     ROW_COUNTER, METRIC_AUDIT_CALLS},
    {"kvd_audit_lost_total", "counter",
     "Requests missing from the audit log because of overload or a disk failure.",
     ROW_COUNTER, METRIC_AUDIT_LOST},
    {"kvd_watch_ranges", "gauge", "Distinct keys and ranges being watched.", ROW_U64,
     HEALTH(watches.ranges)},
    {"etcd_debugging_lease_granted_total", "counter", "Leases granted since start.",
     ROW_U64, HEALTH(kv.leases_granted)},
    {"etcd_debugging_lease_revoked_total", "counter",
     "Leases revoked or expired since start.", ROW_U64, HEALTH(kv.leases_revoked)},
    {"etcd_debugging_lease_renewed_total", "counter",
     "Keep-alives that renewed a lease since start.", ROW_U64, HEALTH(kv.leases_renewed)},
    {"kvd_leases", "gauge", "Active leases.", ROW_U64, HEALTH(kv.leases)},
    {"kvd_lock_holders", "gauge", "Lock holders and election leaders in the cluster.",
     ROW_U64, HEALTH(kv.lock_holders)},
    {"kvd_lock_waiters", "gauge",
     "Lock waiters and waiting election candidates in the cluster.", ROW_U64,
     HEALTH(kv.lock_waiters)},
    {"etcd_network_client_grpc_received_bytes_total", "counter",
     "Bytes received from clients.", ROW_COUNTER, METRIC_CLIENT_BYTES_RECEIVED},
    {"etcd_network_client_grpc_sent_bytes_total", "counter", "Bytes sent to clients.",
     ROW_COUNTER, METRIC_CLIENT_BYTES_SENT},
    {"kvd_client_connections", "gauge", "Open client connections.", ROW_U64,
     HEALTH(n_connections)},
    {"kvd_client_connections_max", "gauge",
     "Maximum number of client connections, derived from the open file limit.", ROW_U64,
     HEALTH(n_connections_max)},
    {"kvd_client_calls", "gauge", "Open calls and streams of clients.", ROW_U64,
     HEALTH(n_calls)},
    {"kvd_client_memory_received_bytes", "gauge",
     "Memory held by incomplete or unanswered requests.", ROW_U64,
     HEALTH(memory.received.held)},
    {"kvd_client_memory_unsent_bytes", "gauge",
     "Memory held by responses that clients have not read yet.", ROW_U64,
     HEALTH(memory.unsent.held)},
    {"kvd_client_memory_oversized_bytes", "gauge",
     "Memory held by responses that did not fit in the shared response memory.", ROW_U64,
     HEALTH(oversized_bytes)},
    {"kvd_client_memory_refused_total", "counter",
     "Requests rejected because client memory reached its limit.", ROW_U64,
     HEALTH(memory.refused)},
    {"kvd_client_connections_total", "counter", "Client connections accepted.",
     ROW_COUNTER, METRIC_CLIENT_CONNECTIONS},
    {"kvd_client_refused_total", "counter",
     "Client connections rejected at a limit or closed for a protocol violation.",
     ROW_COUNTER, METRIC_CLIENT_REFUSED},
    {"kvd_peer_received_bytes_total", "counter", "Bytes received from other members.",
     ROW_COUNTER, METRIC_PEER_BYTES_RECEIVED},
    {"kvd_peer_sent_bytes_total", "counter", "Bytes sent to other members.", ROW_COUNTER,
     METRIC_PEER_BYTES_SENT},
    {"kvd_peer_refused_total", "counter",
     "Connections to the peer port that were rejected or violated the protocol.",
     ROW_COUNTER, METRIC_PEER_REFUSED},
    {"kvd_commands_proposed_total", "counter",
     "Commands proposed to the Raft log, locally or by forwarding.", ROW_COUNTER,
     METRIC_PROPOSALS},
    {"kvd_commands_applied_total", "counter",
     "Commands applied, whichever member proposed them.", ROW_COUNTER,
     METRIC_PROPOSALS_APPLIED},
    {"kvd_commands_forwarded_total", "counter", "Commands forwarded to the leader.",
     ROW_COUNTER, METRIC_FORWARDED},
    {"kvd_read_rounds_total", "counter",
     "ReadIndex rounds for linearizable reads, including a follower's requests to the "
     "leader.",
     ROW_COUNTER, METRIC_READ_ROUNDS},
    {"kvd_turns_total", "counter", "Event-loop iterations.", ROW_COUNTER, METRIC_TURNS},
    {"kvd_long_turns_total", "counter", "Event-loop iterations longer than 10 ms.",
     ROW_COUNTER, METRIC_LONG_TURNS},
    {"kvd_turn_max_seconds", "gauge", "Longest event-loop iteration since start.",
     ROW_TIME_MAX, METRIC_TIME_TURN},
    {"kvd_turn_own_max_seconds", "gauge",
     "Longest event-loop iteration since start, excluding time spent waiting for a CPU.",
     ROW_TIME_MAX, METRIC_TIME_TURN_OWN},
    {"kvd_elections_total", "counter", "Elections in which this member was a candidate.",
     ROW_U64, HEALTH(log.elections)},
    {"kvd_term", "gauge", "Current Raft term.", ROW_U64, HEALTH(log.term)},
    {"kvd_log_first_index", "gauge", "Index of the oldest retained Raft log entry.",
     ROW_U64, HEALTH(log.first_index)},
    {"kvd_log_last_index", "gauge", "Index of the newest Raft log entry.", ROW_U64,
     HEALTH(log.last_index)},
    {"kvd_log_stored_index", "gauge",
     "Index of the newest Raft log entry on this member's disk.", ROW_U64,
     HEALTH(log.stored_index)},
    {"kvd_log_bytes", "gauge", "Size of the Raft log on disk.", ROW_U64,
     HEALTH(log.log_bytes)},
    {"kvd_log_fsync_max_seconds", "gauge", "Longest fsync of the Raft log since start.",
     ROW_FSYNC_MAX, 0},
    {"kvd_log_dropped_frames_total", "counter",
     "Malformed frames from other members that were dropped.", ROW_U64,
     HEALTH(log.dropped_frames)},
    {"kvd_index_versions", "gauge", "Key versions in the in-memory index.", ROW_U64,
     HEALTH(kv.versions)},
    {"kvd_index_bytes", "gauge", "Memory used by the key index.", ROW_U64,
     HEALTH(kv.index_bytes)},
    {"kvd_read_cache_bytes", "gauge", "Memory used by the read cache.", ROW_U64,
     HEALTH(kv.cache_bytes)},
    {"kvd_read_cache_max_bytes", "gauge", "Memory limit of the read cache.", ROW_U64,
     HEALTH(kv.cache_max_bytes)},
    {"kvd_read_cache_hits_total", "counter", "Values found in the read cache.", ROW_U64,
     HEALTH(kv.cache_hits)},
    {"kvd_read_cache_misses_total", "counter", "Values not found in the read cache.",
     ROW_U64, HEALTH(kv.cache_misses)},
    {"kvd_read_cache_evictions_total", "counter",
     "Values evicted from the read cache to make room.", ROW_U64,
     HEALTH(kv.cache_evictions)},
    {"kvd_sqlite_wal_bytes", "gauge", "Size of the SQLite WAL.", ROW_I64,
     HEALTH(kv.wal_bytes)},
    {"kvd_sqlite_wal_pending_bytes", "gauge",
     "Bytes in the SQLite WAL that are not checkpointed yet.", ROW_I64,
     HEALTH(kv.wal_pending_bytes)},
    {"kvd_sqlite_checkpoints_total", "counter", "SQLite checkpoints.", ROW_U64,
     HEALTH(kv.checkpoints)},
    {"kvd_history_seconds", "gauge",
     "Lower bound on how far back the history reaches; 0 if unknown.", ROW_MS,
     HEALTH(history_ms)},
    {"kvd_compaction_rows_left", "gauge",
     "Superseded rows that compaction has not removed yet.", ROW_U64,
     HEALTH(kv.compaction_left)},
    {"kvd_database_reclaimable_bytes", "gauge",
     "Estimated disk space that a rewrite of the database would reclaim.", ROW_I64,
     HEALTH(kv.db_bytes_wasted)},
    {"kvd_database_rewriting", "gauge", "1 while the database is being rewritten.",
     ROW_BOOL, HEALTH(rewrites)},
    {"kvd_database_rewrites_total", "counter", "Completed rewrites of the database.",
     ROW_COUNTER, METRIC_REWRITES},
    {"kvd_database_rewrites_failed_total", "counter",
     "Rewrites of the database that were abandoned or could not start.", ROW_COUNTER,
     METRIC_REWRITES_FAILED},
    {"kvd_state_copies_total", "counter", "Snapshots started for other members.",
     ROW_COUNTER, METRIC_COPIES},
    {"kvd_state_copies_failed_total", "counter",
     "Snapshots for other members that could not be created.", ROW_COUNTER,
     METRIC_COPIES_FAILED},
    {"kvd_state_streams_sent_total", "counter",
     "Outgoing snapshot transfers that completed.", ROW_COUNTER, METRIC_STATES_SENT},
    {"kvd_state_streams_broken_total", "counter",
     "Outgoing snapshot transfers that were interrupted.", ROW_COUNTER,
     METRIC_STATES_BROKEN},
    {"kvd_state_stream_sent_bytes_total", "counter",
     "Snapshot bytes sent to other members.", ROW_COUNTER, METRIC_STATE_BYTES_SENT},
    {"kvd_state_stream_received_bytes_total", "counter",
     "Snapshot bytes received from other members.", ROW_COUNTER,
     METRIC_STATE_BYTES_RECEIVED},
    {"kvd_state_fetches_started_total", "counter", "Incoming snapshot transfers started.",
     ROW_COUNTER, METRIC_FETCHES},
    {"kvd_state_fetches_resumed_total", "counter",
     "Incoming snapshot transfers resumed after a broken connection.", ROW_COUNTER,
     METRIC_FETCHES_RESUMED},
    {"kvd_states_installed_total", "counter",
     "Snapshots from other members installed on this member.", ROW_COUNTER,
     METRIC_STATES_TAKEN},
    {"kvd_states_outvoted_total", "counter",
     "Snapshots installed because this member's state differed from the majority's.",
     ROW_COUNTER, METRIC_RESEEDS},
    {"kvd_state_fetches_completed_total", "counter",
     "Snapshots received completely and verified.", ROW_COUNTER, METRIC_FETCHES_DONE},
    {"kvd_state_fetches_failed_total", "counter", "Snapshots received and discarded.",
     ROW_COUNTER, METRIC_FETCHES_FAILED},
    {"kvd_backup_late", "gauge",
     "Whether the latest good backup is older than two backup intervals (1 or 0).",
     ROW_BOOL, HEALTH(backups.late)},
    {"kvd_backup_newest_timestamp_seconds", "gauge",
     "Unix time of the latest good backup; 0 if there is none.", ROW_MS,
     HEALTH(backups.newest.taken_ms)},
    {"kvd_backup_newest_bytes", "gauge", "Size of the latest good backup.", ROW_U64,
     HEALTH(backups.newest.bytes)},
    {"kvd_backup_newest_duration_seconds", "gauge",
     "Time taken to write the latest good backup.", ROW_MS,
     HEALTH(backups.newest.took_ms)},
    {"kvd_backups_total", "counter", "Backups created since start.", ROW_U64,
     HEALTH(backups.made)},
    {"kvd_backups_pruned_total", "counter",
     "Backups that --backup-prune deleted for disk space since start.", ROW_U64,
     HEALTH(backups.pruned)},
    {"kvd_backup_failing", "gauge",
     "Whether backups, Raft log archiving or --backup-sync fail or hang (1 or 0).",
     ROW_BACKUP_FAILING, 0},
    {"kvd_backup_failures_total", "counter",
     "Failures of backups, Raft log archiving and --backup-sync since start.", ROW_U64,
     HEALTH(backups.failures)},
    {"kvd_backup_sync_timestamp_seconds", "gauge",
     "Unix time at which the last successful copy by --backup-sync began; 0 if there "
     "was none since start.",
     ROW_MS, HEALTH(backups.synced_ms)},
    {"kvd_archive_timestamp_seconds", "gauge",
     "Unix time up to which the Raft log is archived; 0 if it is not archived.", ROW_MS,
     HEALTH(backups.archived_ms)},
    {"kvd_reloads_failing", "gauge",
     "Sets of TLS files, configuration files and OIDC sources whose last load failed.",
     ROW_RELOADS_FAILING, 0},
    {"kvd_certificate_renewal_failing", "gauge",
     "1 if a managed member cannot update its trust directory to renew its certificate.",
     ROW_BOOL, HEALTH(renewal_fails)},
    {"kvd_token_issuers_failing", "gauge",
     "OIDC issuers files, key files and key commands whose last load failed.", ROW_U64,
     HEALTH(n_issuers_failing)},
    {"kvd_token_key_commands_total", "counter",
     "Completed runs of an OIDC issuer's keys_command.", ROW_U64, HEALTH(n_key_commands)},
    {"kvd_tls_handshakes_total", "counter", "Successful TLS handshakes.", ROW_COUNTER,
     METRIC_TLS_HANDSHAKES},
    {"kvd_tls_handshakes_resumed_total", "counter",
     "TLS handshakes that resumed a session.", ROW_COUNTER, METRIC_TLS_RESUMED},
    {"kvd_tls_failures_total", "counter",
     "Connections closed after a failed handshake or a TLS protocol error.", ROW_COUNTER,
     METRIC_TLS_FAILURES},
    {"kvd_tls_reloads_total", "counter", "Reloads of certificates and keys.", ROW_COUNTER,
     METRIC_TLS_RELOADS},
    {"kvd_tls_reloads_failed_total", "counter",
     "Failed reloads of certificates and keys; the previous ones remain in use.",
     ROW_COUNTER, METRIC_TLS_RELOADS_FAILED},
    {"kvd_needs_state", "gauge", "Whether this member is fetching a snapshot (1 or 0).",
     ROW_BOOL, HEALTH(needs_state)},
    {"kvd_diverged", "gauge",
     "Whether this member's state differs from the other members' (1 or 0).", ROW_BOOL,
     HEALTH(diverged)},
    {"process_cpu_seconds_total", "counter", "User and system CPU time spent.",
     ROW_PROCESS_DOUBLE, PROCESS(cpu_seconds)},
    {"process_start_time_seconds", "gauge", "Unix time at which the process started.",
     ROW_PROCESS_DOUBLE, PROCESS(start_time_seconds)},
    {"process_resident_memory_bytes", "gauge", "Resident memory.", ROW_PROCESS_U64,
     PROCESS(resident_bytes)},
    {"process_virtual_memory_bytes", "gauge", "Virtual memory.", ROW_PROCESS_U64,
     PROCESS(virtual_bytes)},
    {"process_open_fds", "gauge", "Open file descriptors.", ROW_PROCESS_U64,
     PROCESS(open_files)},
    {"process_max_fds", "gauge", "Maximum number of open file descriptors.",
     ROW_PROCESS_U64, PROCESS(open_files_max)},
    {"kvd_log_lines_lost_total", "counter",
     "Server log lines dropped because the log output was blocked or full.",
     ROW_PROCESS_U64, PROCESS(log_lines_lost)},
};

static void add_u64(struct buf *out, const char *name, uint64_t value)
{
    buf_printf(out, "%s %" PRIu64 "\n", name, value);
}

static void add_double(struct buf *out, const char *name, double value)
{
    buf_printf(out, "%s %.17g\n", name, value);
}

static uint64_t count_failing_reloads(const struct facts *facts)
{
    uint64_t n = facts->health->n_issuers_failing;

    for (size_t i = 0; i < METRIC_NRELOADS; i++) {
        n += facts->metrics->reload_errors[i].code != 0;
    }
    return n;
}

static void add_row(struct buf *out, const struct row *row, const struct facts *facts)
{
    const void *in_health = (const char *)facts->health + row->place;
    const void *in_process = (const char *)&facts->process + row->place;

    add_head(out, row->name, row->type, row->help);
    switch (row->source) {
    case ROW_COUNTER:
        add_u64(out, row->name, facts->metrics->counters[row->place]);
        break;
    case ROW_BOOL:
        add_u64(out, row->name, *(const bool *)in_health);
        break;
    case ROW_U64:
        add_u64(out, row->name, *(const uint64_t *)in_health);
        break;
    case ROW_I64:
        buf_printf(out, "%s %" PRId64 "\n", row->name, *(const int64_t *)in_health);
        break;
    case ROW_MS:
        add_double(out, row->name, (double)*(const int64_t *)in_health / 1000);
        break;
    case ROW_PROCESS_U64:
        add_u64(out, row->name, *(const uint64_t *)in_process);
        break;
    case ROW_PROCESS_DOUBLE:
        add_double(out, row->name, *(const double *)in_process);
        break;
    case ROW_IS_LEADER:
        add_u64(out, row->name, facts->health->log.role == RAFTLOG_LEADER);
        break;
    case ROW_RELOADS_FAILING:
        add_u64(out, row->name, count_failing_reloads(facts));
        break;
    case ROW_BACKUP_FAILING:
        add_u64(out, row->name, facts->health->backups.trouble[0] != '\0');
        break;
    case ROW_FSYNC_MAX:
        add_double(out, row->name,
                   (double)facts->health->log.fsync_max_ns / NS_PER_SECOND);
        break;
    case ROW_TIME_MAX:
        add_double(out, row->name,
                   (double)facts->metrics->times[row->place].max_ns / NS_PER_SECOND);
        break;
    }
}

/* ---- histograms ---- */

static const struct {
    const char *name;
    const char *help;
} histograms[METRIC_NTIMES] = {
    [METRIC_TIME_FSYNC] = {"etcd_disk_wal_fsync_duration_seconds",
                           "Latency of Raft log fsync calls."},
    [METRIC_TIME_COMMIT] = {"etcd_disk_backend_commit_duration_seconds",
                            "Latency of database commits."},
    [METRIC_TIME_TURN] = {"kvd_turn_duration_seconds",
                          "Duration of event-loop iterations."},
    [METRIC_TIME_TURN_OWN] =
        {"kvd_turn_own_duration_seconds",
         "Duration of event-loop iterations, excluding time spent waiting for a CPU."},
};

/* labels: none, or such as `To="8e9e05c52164694d",`. */
static void add_times(struct buf *out, const char *name, const char *labels,
                      const struct metric_histogram *histogram)
{
    int len = (int)strlen(labels);
    uint64_t n = 0;

    for (size_t i = 0; i + 1 < METRIC_BUCKETS; i++) {
        n += histogram->buckets[i];
        buf_printf(out, "%s_bucket{%sle=\"%g\"} %" PRIu64 "\n", name, labels,
                   (double)metrics_bucket_ns(i) / NS_PER_SECOND, n);
    }
    n += histogram->buckets[METRIC_BUCKETS - 1];
    buf_printf(out, "%s_bucket{%sle=\"+Inf\"} %" PRIu64 "\n", name, labels, n);
    if (len > 0) {
        buf_printf(out, "%s_sum{%.*s} %.17g\n%s_count{%.*s} %" PRIu64 "\n", name, len - 1,
                   labels, (double)histogram->sum_ns / NS_PER_SECOND, name, len - 1,
                   labels, n);
    } else {
        buf_printf(out, "%s_sum %.17g\n%s_count %" PRIu64 "\n", name,
                   (double)histogram->sum_ns / NS_PER_SECOND, name, n);
    }
}

static void add_histogram(struct buf *out, enum metric_time which,
                          const struct metric_histogram *histogram)
{
    add_head(out, histograms[which].name, "histogram", histograms[which].help);
    add_times(out, histograms[which].name, "", histogram);
}

static void add_round_trips(struct buf *out, const struct metrics *m)
{
    static const char name[] = "etcd_network_peer_round_trip_time_seconds";

    add_head(out, name, "histogram",
             "Round-trip time to another member, measured every second (label To: member "
             "ID).");
    for (size_t i = 0; i < LIMIT_MEMBERS; i++) {
        char label[32];

        if (m->peers[i].member != 0) {
            (void)snprintf(label, sizeof(label), "To=\"%" PRIx64 "\",",
                           m->peers[i].member);
            add_times(out, name, label, &m->peers[i].round_trips);
        }
    }
}

/* ---- traffic with other members ---- */

#define PEER(field) ROW_U64, offsetof(struct metric_peer, field)

static const struct row peer_rows[] = {
    {"etcd_network_peer_sent_bytes_total", "counter",
     "Bytes sent to another member, excluding snapshots (label To: member ID).",
     PEER(sent_bytes)},
    {"etcd_network_peer_received_bytes_total", "counter",
     "Bytes received from another member, excluding snapshots (label From: member ID).",
     PEER(received_bytes)},
    {"etcd_network_peer_sent_failures_total", "counter",
     "Messages dropped because another member was unreachable or too slow (label To: "
     "member ID).",
     PEER(send_failures)},
};

static void add_peers(struct buf *out, const struct metrics *m, uint64_t own_id)
{
    for (size_t i = 0; i < ARRAY_LEN(peer_rows); i++) {
        const struct row *row = &peer_rows[i];
        bool is_inbound = row->place == offsetof(struct metric_peer, received_bytes);

        add_head(out, row->name, row->type, row->help);
        for (size_t k = 0; k < LIMIT_MEMBERS; k++) {
            const struct metric_peer *peer = &m->peers[k];
            const void *value = (const char *)peer + row->place;

            if (peer->member != 0 && peer->member != own_id) {
                buf_printf(out, "%s{%s=\"%" PRIx64 "\"} %" PRIu64 "\n", row->name,
                           is_inbound ? "From" : "To", peer->member,
                           *(const uint64_t *)value);
            }
        }
    }
}

/* ---- calls ---- */

_Static_assert(RPC_NMETHODS <= METRIC_METHODS, "each method is counted");

#define RPC_SERVICE(service, descriptor) SERVICE_##service,
#define RPC_METHOD(...)
enum service {
#include "node/rpc/rpc.def"
};
#undef RPC_SERVICE
#undef RPC_METHOD

#define RPC_SERVICE(service, descriptor) [SERVICE_##service] = &(descriptor),
#define RPC_METHOD(...)
static const ProtobufCServiceDescriptor *const services[] = {
#include "node/rpc/rpc.def"
};
#undef RPC_SERVICE
#undef RPC_METHOD

#define RPC_SERVICE(service, descriptor)
#define RPC_METHOD(service, method, kind, ...)                                           \
    [RPC_##service##_##method] = {SERVICE_##service, #method, METHOD_TYPE_##kind},
#define METHOD_TYPE_UNARY         "unary"
#define METHOD_TYPE_SERVER_STREAM "server_stream"
#define METHOD_TYPE_BIDI          "bidi_stream"
static const struct {
    enum service service;
    const char *name;
    const char *type;
} methods[RPC_NMETHODS] = {
#include "node/rpc/rpc.def"
};
#undef RPC_SERVICE
#undef RPC_METHOD

static void add_started(struct buf *out, const struct metrics *m)
{
    static const char name[] = "grpc_server_started_total";

    add_head(out, name, "counter", "RPCs started on this member, by method.");
    for (size_t i = 0; i < RPC_NMETHODS; i++) {
        buf_printf(out,
                   "%s{grpc_method=\"%s\",grpc_service=\"%s\",grpc_type=\"%s\"} %" PRIu64
                   "\n",
                   name, methods[i].name, services[methods[i].service]->name,
                   methods[i].type, m->started[i]);
    }
}

/* All codes from the start: an alert looks for growth, and the first error is some. */
static void add_calls(struct buf *out, const struct metrics *m)
{
    static const char name[] = "grpc_server_handled_total";

    add_head(out, name, "counter",
             "RPCs completed on this member, by method and status code.");
    for (size_t i = 0; i < RPC_NMETHODS; i++) {
        for (size_t code = 0; code < GRPC_NCODES; code++) {
            buf_printf(out,
                       "%s{grpc_code=\"%s\",grpc_method=\"%s\",grpc_service=\"%s\","
                       "grpc_type=\"%s\"} %" PRIu64 "\n",
                       name, grpc_code_name((int)code), methods[i].name,
                       services[methods[i].service]->name, methods[i].type,
                       m->handled[i][code]);
        }
    }
}

/* Of methods that were called. */
static void add_handling(struct buf *out, const struct metrics *m)
{
    static const char name[] = "grpc_server_handling_seconds";

    add_head(out, name, "histogram",
             "Latency of RPCs with a single request message, by method; excludes "
             "lock and election waits.");
    for (size_t i = 0; i < RPC_NMETHODS; i++) {
        char labels[160];

        if (m->handling[i].sum_ns > 0 || m->handling[i].buckets[0] > 0) {
            (void)snprintf(labels, sizeof(labels),
                           "grpc_method=\"%s\",grpc_service=\"%s\",grpc_type=\"%s\",",
                           methods[i].name, services[methods[i].service]->name,
                           methods[i].type);
            add_times(out, name, labels, &m->handling[i]);
        }
    }
}

static void add_stages(struct buf *out, const struct metrics *m)
{
    static const char name[] = "kvd_request_stage_duration_seconds";

    add_head(out, name, "histogram",
             "Time that requests spent in each stage (label stage).");
    for (enum stage stage = STAGE_ADMISSION; stage < STAGE_NSTAGES; stage++) {
        char label[32];

        (void)snprintf(label, sizeof(label), "stage=\"%s\",", stage_name(stage));
        add_times(out, name, label, &m->stages[stage]);
    }
}

/* ---- what runs out ---- */

static void add_expiries(struct buf *out, const struct metrics *m)
{
    static const char name[] = "kvd_tls_certificate_expiry_seconds";

    if (m->n_expiries == 0) {
        return;
    }
    add_head(out, name, "gauge",
             "Unix time at which a certificate or CRL expires (label file: the option "
             "that names it). Exported only with TLS. A member with managed "
             "certificates exports it only while its renewal fails.");
    for (size_t i = 0; i < m->n_expiries; i++) {
        buf_printf(out, "%s{file=\"%s\"} %" PRId64 "\n", name, m->expiries[i].option,
                   m->expiries[i].at_s);
    }
}

/* ---- threads ---- */

static void add_threads(struct buf *out, const struct metrics *m)
{
    static const char name[] = "kvd_thread_busy_seconds_total";
    struct metric_threads threads = {0};

    if (m->read_threads != NULL) {
        m->read_threads(m->threads_owner, &threads);
    }
    add_head(out, "kvd_io_threads", "gauge", "I/O threads (--io-threads).");
    buf_printf(out, "kvd_io_threads %zu\n", threads.n_io);
    add_head(out, "kvd_io_threads_active", "gauge",
             "I/O threads in use; under light load the main thread does their work.");
    buf_printf(out, "kvd_io_threads_active %zu\n", threads.n_active);
    add_head(out, name, "counter",
             "Busy time (label thread: main, io-0...); a rate near 1 is saturation.");
    buf_printf(out, "%s{thread=\"main\"} %.6f\n", name,
               (double)threads.loop_busy_ns / NS_PER_SECOND);
    for (size_t i = 0; i < threads.n_io; i++) {
        buf_printf(out, "%s{thread=\"io-%zu\"} %.6f\n", name, i,
                   (double)threads.io_busy_ns[i] / NS_PER_SECOND);
    }
}

void metrics_page_render(const struct metrics *m, const struct health *health,
                         struct buf *out)
{
    struct facts facts = {.metrics = m, .health = health};
    struct version_api api = version_api_of(health->api_version);

    process_read(&facts.process);
    add_head(out, "etcd_server_version", "gauge",
             "etcd API version of this member (label server_version); always 1.");
    buf_printf(out, "etcd_server_version{server_version=\"%s\"} 1\n", api.server);
    add_head(out, "etcd_cluster_version", "gauge",
             "etcd API version of the cluster (label cluster_version); always 1.");
    buf_printf(out, "etcd_cluster_version{cluster_version=\"%s\"} 1\n", api.cluster);
    add_head(out, "etcd_server_id", "gauge",
             "ID of this member (label server_id); always 1.");
    buf_printf(out, "etcd_server_id{server_id=\"%" PRIx64 "\"} 1\n", health->member_id);
    add_head(out, "kvd_version", "gauge", "kvd version (label version); always 1.");
    buf_printf(out, "kvd_version{version=\"%s\"} 1\n", KVD_VERSION);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        add_row(out, &rows[i], &facts);
    }
    for (size_t i = 0; i < METRIC_NTIMES; i++) {
        add_histogram(out, (enum metric_time)i, &m->times[i]);
    }
    add_threads(out, m);
    metrics_limits_render(m, health, out);
    add_started(out, m);
    add_calls(out, m);
    add_handling(out, m);
    add_stages(out, m);
    add_round_trips(out, m);
    add_peers(out, m, health->member_id);
    add_expiries(out, m);
}
