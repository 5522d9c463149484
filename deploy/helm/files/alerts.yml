# Prometheus alerting rules for kvd. Critical alerts need immediate action; warnings can wait.
# In prometheus.yml, add rule_files: [alerts.yml] and name the scrape job kvd.
# Give each further cluster its own job, whose name starts with kvd, such as kvd-standby.
# On Kubernetes, the pod label job: kvd takes the place of that name; see docs/monitoring.md.
groups:
  - name: kvd
    rules:
      - alert: KvdNoLeader
        expr: etcd_server_has_leader{job=~"kvd.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no leader; writes and linearizable reads are blocked"
          description: "Run kvctl doctor to find unreachable members. See docs/failure-modes.md."
      - alert: KvdMajorityAtRisk
        # A quorum is more than half of the voters. Learners do not count, even while down.
        expr: >-
          2 * count by (job) (up{job=~"kvd.*"} == 0
          unless on (job, instance) last_over_time(etcd_server_is_learner{job=~"kvd.*"}[1d]) == 1)
          >= count by (job) (up{job=~"kvd.*"}
          unless on (job, instance) last_over_time(etcd_server_is_learner{job=~"kvd.*"}[1d]) == 1)
          - 2
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "kvd has lost quorum, or will lose it if one more member fails"
          description: "Start or replace the members that are down. See docs/guide/disasters.md."
      - alert: KvdMemberDown
        expr: up{job=~"kvd.*"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is unreachable"
          description: "Start or replace the member. See docs/guide/disasters.md#replace-a-member."
      - alert: KvdMembersDisconnected
        # KvdMemberDown covers the members that Prometheus cannot reach either.
        expr: >-
          kvd_voters_disconnected{job=~"kvd.*"}
          > on (job) group_left () sum by (job) (1 - up{job=~"kvd.*"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no connection to {{ $value }} of the other voters"
          description: >-
            Run kvctl doctor, which names them, and check the network and any firewall.
            See docs/failure-modes.md#network-partition.
      - alert: KvdNotScraped
        # Another cluster's job must not hide that a job has lost its targets.
        expr: >-
          (group by (job) (last_over_time(up{job=~"kvd.*"}[1d]))
           unless group by (job) (up{job=~"kvd.*"}))
          or on () (absent(up{job="kvd"}) and on () absent(up{job=~"kvd.*"}))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "No target has the label job={{ $labels.job }}, so its alerts cannot fire"
          description: >-
            Start kvd, or correct the scrape configuration. See docs/guide/monitoring.md.
      - alert: KvdStoreFull
        expr: kvd_quota_exceeded{job=~"kvd.*"} == 1 or kvd_disk_full{job=~"kvd.*"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} rejects writes: its quota or disk is full"
          description: "Compact, delete keys or free disk space. See docs/compaction.md."
      - alert: KvdQuorumDiskFull
        expr: max by (job) (kvd_quorum_disk_full{job=~"kvd.*"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} accepts no writes: too few voters have disk space"
          description: >-
            Free disk space, and start any member that is down. See docs/failure-modes.md#full-disk.
      - alert: KvdStoreNearlyFull
        expr: >-
          etcd_mvcc_db_total_size_in_use_in_bytes{job=~"kvd.*"}
          > 0.8 * (etcd_server_quota_backend_bytes{job=~"kvd.*"} > 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.instance }} uses {{ $value | humanize1024 }}B, over 80% of its quota
          description: >-
            The quota-near log event lists the largest prefixes. See docs/compaction.md.
      - alert: KvdDiskNearlyFull
        # Backups, snapshots and rewrites need space for a second copy of the database.
        expr: >-
          kvd_disk_free_bytes{job=~"kvd.*"}
          < etcd_mvcc_db_total_size_in_bytes{job=~"kvd.*"} + 2^30
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} has only {{ $value | humanize1024 }}B free"
          description: "Free disk space or enlarge the volume. See docs/sizing.md."
      - alert: KvdPrefixQuotaNearlyFull
        expr: >-
          max by (job, prefix) (kvd_prefix_quota_used_bytes{job=~"kvd.*"}
          / (kvd_prefix_quota_limit_bytes{job=~"kvd.*"} > 0)) > 0.8
          or max by (job, prefix) (kvd_prefix_quota_used_keys{job=~"kvd.*"}
          / (kvd_prefix_quota_limit_keys{job=~"kvd.*"} > 0)) > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.prefix }} uses {{ $value | humanizePercentage }} of its quota"
          description: "Delete keys or raise the quota. See docs/sharing.md."
      - alert: KvdPrefixWritesRejected
        expr: >-
          max by (job, prefix) (increase(kvd_prefix_quota_rejected_total{job=~"kvd.*"}[5m])
          + increase(kvd_prefix_quota_throttled_total{job=~"kvd.*"}[5m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Writes to {{ $labels.prefix }} exceed its quota or are throttled"
          description: "Run kvctl quota list. See docs/sharing.md."
      - alert: KvdStatesDiffer
        expr: kvd_diverged{job=~"kvd.*"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has data that differs from the other members"
          description: "See docs/data-corruption.md."
      - alert: KvdLeaderChangesOften
        expr: increase(etcd_server_leader_changes_seen_total{job=~"kvd.*"}[15m]) >= 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.instance }} saw {{ $value | humanize }} leader changes in 15 minutes
          description: >-
            Check for slow disks, CPU load and packet loss. See docs/troubleshooting.md.
      - alert: KvdDiskSlow
        expr: >-
          histogram_quantile(0.99,
          rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~"kvd.*"}[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            p99 fsync latency of {{ $labels.instance }} is {{ $value | humanizeDuration }}
          description: "See docs/sizing.md for disk requirements."
      - alert: KvdCallsSlow
        expr: >-
          histogram_quantile(0.99, sum by (instance, job, le)
          (rate(grpc_server_handling_seconds_bucket{job=~"kvd.*", grpc_type="unary"}[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            p99 request latency of {{ $labels.instance }} is {{ $value | humanizeDuration }}
          description: >-
            The slow-request log event breaks down the latency. See docs/troubleshooting.md.
      - alert: KvdBackupLate
        expr: kvd_backup_late{job=~"kvd.*"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The latest verified backup of {{ $labels.instance }} is overdue"
          description: "Run kvctl doctor. See docs/backup.md#verify-and-monitor-backups."
      - alert: KvdCertificateEnds
        expr: kvd_tls_certificate_expiry_seconds{job=~"kvd.*"} - time() < 14 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.file }} of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}
          description: >-
            A managed member renews it automatically: run kvctl doctor, and see docs/tls.md.
            In the manual setup, see docs/external-ca.md#rotate-certificates.
      - alert: KvdTokenIssuerFails
        expr: kvd_token_issuers_failing{job=~"kvd.*"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot load an OIDC issuer or its keys"
          description: "kvctl doctor names the issuer and the error. See docs/oidc.md."
      - alert: KvdReloadFails
        expr: kvd_reloads_failing{job=~"kvd.*"} > kvd_token_issuers_failing{job=~"kvd.*"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reload its TLS files or its configuration"
          description: "kvctl doctor names the file and the error. See docs/tls.md."
      - alert: KvdBackupFails
        expr: >-
          kvd_backup_failing{job=~"kvd.*"} == 1
          or increase(kvd_backup_failures_total{job=~"kvd.*"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A backup or Raft log archiving failed on {{ $labels.instance }}"
          description: "Run kvctl doctor. See docs/backup.md#verify-and-monitor-backups."
      - alert: KvdStandbyLags
        expr: max by (job) (kvd_standby_seconds_behind{job=~"kvd.*"}) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The standby {{ $labels.job }} lags {{ $value | humanizeDuration }}"
          description: "Check the mirror's log and both clusters. See docs/standby-cluster.md."
      - alert: KvdMirrorDiverged
        expr: kvd_mirror_diverged == 1
        labels: {severity: critical}
        annotations:
          summary: "The mirror on {{ $labels.instance }} stopped: its source has another history"
          description: "The standby may hold the only copy. See docs/standby-cluster.md."
      - alert: KvdMirrorLags
        expr: kvd_mirror_seconds_behind > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The mirror on {{ $labels.instance }} lags {{ $value | humanizeDuration }}"
          description: "Check its log and both clusters. See docs/standby-cluster.md."
      - alert: KvdMirrorStopped
        # The metrics file outlives the mirror, with its last values.
        expr: time() - kvd_mirror_written_timestamp_seconds > 120
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "The mirror on {{ $labels.instance }} is not running"
          description: >-
            Start it, or delete its metrics file if it is retired. See docs/standby-cluster.md.
      - alert: KvdDiskStalls
        expr: >-
          kvd_disk_stalled{job=~"kvd.*"} == 1
          or increase(kvd_disk_stalls_total{job=~"kvd.*"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} has stalled"
          description: "See docs/failure-modes.md."
      - alert: KvdFetchesState
        expr: kvd_needs_state{job=~"kvd.*"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is still receiving a snapshot from another member"
      - alert: KvdConnectionsNearLimit
        expr: kvd_client_connections{job=~"kvd.*"} > 0.8 * kvd_client_connections_max{job=~"kvd.*"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.instance }} has {{ $value }} connections, over 80% of its limit
          description: >-
            Raise the open file limit, or look for clients that open a connection per request.
            See docs/overload.md.
      - alert: KvdAuditLost
        expr: increase(kvd_audit_lost_total{job=~"kvd.*"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has dropped audit log records"
          description: "See docs/audit-log.md."
