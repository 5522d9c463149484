# kvd configuration, in etcd's file format. See man kvd.yaml for all options.
# Validate it with: kvd --check-config --config-file /etc/kvd/kvd.yaml
#
# To set up a secure cluster, leave this file unmodified and run kvd init or kvd join, which replace
# it. The rest of this file is for a manual setup, such as one with an external CA.
#
# Unmodified, this file describes a single member that listens on loopback only. For a cluster, edit
# the first two sections. Then create the cluster ONCE, on every member before you start any:
#   runuser -u kvd -- kvd bootstrap --config-file /etc/kvd/kvd.yaml

# ---- this member ----

name: m1
data-dir: /var/lib/kvd
listen-client-urls: http://127.0.0.1:2379
listen-peer-urls: http://127.0.0.1:2380

# In a cluster, replace the two lines above with these, using this machine's address:
#listen-client-urls: https://10.0.0.1:2379,https://127.0.0.1:2379
#advertise-client-urls: https://10.0.0.1:2379
#listen-peer-urls: https://10.0.0.1:2380
#initial-advertise-peer-urls: https://10.0.0.1:2380

# ---- cluster: identical on every member ----

# With an empty data-dir, join the existing cluster and never create one. Without this, members
# whose volumes are lost or not mounted can form an empty cluster with authentication off.
rejoin: true

#initial-cluster: m1=https://10.0.0.1:2380,m2=https://10.0.0.2:2380,m3=https://10.0.0.3:2380
#initial-cluster-token: production

# ---- TLS: create the certificates with kvctl cert init ----

# The user kvd must be able to read the private key: chown root:kvd, chmod 640.
# With client-cert-auth, clients must present a certificate (mutual TLS).
#client-transport-security:
#  cert-file: /etc/kvd/member.crt
#  key-file: /etc/kvd/member.key
#  trusted-ca-file: /etc/kvd/ca.crt
#  client-cert-auth: true
#peer-transport-security:
#  cert-file: /etc/kvd/member.crt
#  key-file: /etc/kvd/member.key
#  trusted-ca-file: /etc/kvd/ca.crt

# ---- monitoring, backups and storage ----

# HTTP endpoints that need no client certificate: /metrics, /health, /readyz
#listen-metrics-urls: http://127.0.0.1:2381

# Scheduled backups. The directory must exist and belong to the user kvd; prefer remote storage.
#backup-dir: /var/backups/kvd

# Records denied requests and changes to users, roles and members.
audit-log: /var/log/kvd/audit.log

#quota-backend-bytes: 2GiB
#auto-compaction-retention: 24h
#log-level: info
