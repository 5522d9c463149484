# Alerts for Prometheus: what somebody has to look at, and what can wait until the morning.
# In prometheus.yml: rule_files: [alerts.yml], and a job that is called kvd.
groups:
  - name: kvd
    rules:
      - alert: KvdNoLeader
        expr: etcd_server_has_leader{job="kvd"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no leader: writes and linearizable reads wait"
          description: "Most members must run and reach each other. kvctl doctor says which do not."
      - alert: KvdMajorityAtRisk
        expr: count by (job) (up{job="kvd"} == 0) * 2 >= count by (job) (up{job="kvd"}) - 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "One more member lost, and kvd stops taking writes"
          description: "Start or replace the members that are down: docs/membership.md."
      - alert: KvdMemberDown
        expr: up{job="kvd"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
      - alert: KvdStoreFull
        expr: kvd_quota_exceeded{job="kvd"} == 1 or kvd_disk_full{job="kvd"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses writes for want of room"
          description: "docs/operations.md, When the store is full."
      - alert: KvdStoreNearlyFull
        expr: >-
          etcd_mvcc_db_total_size_in_use_in_bytes{job="kvd"}
          > 0.8 * (etcd_server_quota_backend_bytes{job="kvd"} > 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.instance }} uses {{ $value | humanize1024 }}B, over 80 % of its quota
          description: "The log event quota-near names the largest prefixes."
      - alert: KvdStatesDiffer
        expr: kvd_diverged{job="kvd"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} holds another state than the other members"
          description: "docs/data-corruption.md"
      - alert: KvdLeaderChangesOften
        expr: increase(etcd_server_leader_changes_seen_total{job="kvd"}[15m]) >= 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.instance }} saw {{ $value | humanize }} changes of leader in 15 minutes
          description: "A slow disk, a busy machine or a network that loses packets: kvctl why."
      - alert: KvdDiskSlow
        expr: >-
          histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job="kvd"}[5m]))
          > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            One in a hundred syncs of {{ $labels.instance }} takes {{ $value | humanizeDuration
            }}
      - alert: KvdCallsSlow
        expr: >-
          histogram_quantile(0.99, sum by (instance, job, le)
          (rate(grpc_server_handling_seconds_bucket{job="kvd", grpc_type="unary"}[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            One in a hundred calls to {{ $labels.instance }} takes {{ $value | humanizeDuration
            }}
          description: "The log event slow-request tells where the time goes."
      - alert: KvdBackupLate
        expr: kvd_backup_late{job="kvd"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The newest good backup of {{ $labels.instance }} is too old"
      - alert: KvdCertificateEnds
        expr: kvd_tls_certificate_expiry_seconds{job="kvd"} - time() < 14 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.file }} of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}
      - alert: KvdBackupFails
        expr: increase(kvd_backup_failures_total{job="kvd"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A backup of {{ $labels.instance }} failed, or its log could not be archived"
      - alert: KvdDiskStalls
        expr: increase(kvd_disk_stalls_total{job="kvd"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} stood still for half an election timeout"
      - alert: KvdFetchesState
        expr: kvd_needs_state{job="kvd"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} still fetches the state from another member"
      - alert: KvdConnectionsNearLimit
        expr: kvd_client_connections{job="kvd"} > 0.8 * kvd_client_connections_max{job="kvd"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.instance }} has {{ $value }} connections, over 80 % of what it may have
          description: >-
            Raise the limit of open files, or look for clients that open one for each call.
      - alert: KvdAuditLost
        expr: increase(kvd_audit_lost_total{job="kvd"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Calls to {{ $labels.instance }} are in no line of the audit"
