# A cluster on one machine, with mutual TLS, authentication and backups:
#
#   KVD_AUTO_INIT=true docker compose up -d --wait
#
# Apply changes with ./rolling-restart, because "up" restarts all members at once.
# See docs/containers.md.

name: kvd-cluster  # not kvd, which is the project of ../compose/compose.yaml

x-member: &member
  image: kvd  # built from deploy/container/Dockerfile
  pull_policy: never
  command: [supervise]
  environment: &environment  # also takes server options, such as KVD_QUOTA_BACKEND_BYTES
    KVD_JOIN_ADDRESSES: ${MEMBERS:-kvd-0,kvd-1,kvd-2}
    KVD_JOIN_SECRET_FILE: /join/secret  # created by the first container; grants full access
    KVD_BACKUP_DIR: /backups
    KVD_CERT_HOSTS: localhost,127.0.0.1  # for the published ports
    KVD_AUDIT_LOG: stderr
    KVCTL_CONTEXTS_FILE: /var/lib/kvd/member/contexts.json  # makes kvctl the administrator
  healthcheck: {retries: 2}  # the restart procedure must notice a member that has just failed
  restart: unless-stopped
  stop_grace_period: 60s
  read_only: true
  tmpfs: ["/tmp:size=16m"]  # counts as memory; /var/tmp is a volume, for whole databases
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  kvd-0:
    <<: *member
    hostname: kvd-0
    environment:
      <<: *environment
      KVD_AUTO_INIT:  # from the shell or .env; only here, so that a change spares the others
    ports: ["127.0.0.1:${PORT_PREFIX:-2379}0:2379"]
    volumes: ["data-0:/var/lib/kvd", "backups:/backups", "join:/join", "/var/tmp"]
  kvd-1:
    <<: *member
    hostname: kvd-1
    ports: ["127.0.0.1:${PORT_PREFIX:-2379}1:2379"]
    volumes: ["data-1:/var/lib/kvd", "backups:/backups", "join:/join", "/var/tmp"]
  kvd-2:
    <<: *member
    hostname: kvd-2
    ports: ["127.0.0.1:${PORT_PREFIX:-2379}2:2379"]
    volumes: ["data-2:/var/lib/kvd", "backups:/backups", "join:/join", "/var/tmp"]
  kvd-3:
    <<: *member
    profiles: [five]
    hostname: kvd-3
    ports: ["127.0.0.1:${PORT_PREFIX:-2379}3:2379"]
    volumes: ["data-3:/var/lib/kvd", "backups:/backups", "join:/join", "/var/tmp"]
  kvd-4:
    <<: *member
    profiles: [five]
    hostname: kvd-4
    ports: ["127.0.0.1:${PORT_PREFIX:-2379}4:2379"]
    volumes: ["data-4:/var/lib/kvd", "backups:/backups", "join:/join", "/var/tmp"]

# The data volumes are named as in ../compose/compose.yaml. If this file is used for that project,
# the containers therefore find its data and wait, instead of offering to create a cluster.
volumes:
  data-0:
  data-1:
  data-2:
  data-3:
  data-4:
  backups:
  join:
