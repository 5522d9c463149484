"""Assigns each suite of tests/runner/suites.py to a stage.

1. ./tests/check: style, unit tests, short simulations, and the listed suites with real members.
   It must take at most 12 minutes on two cores, including the build.
2. make check-long: everything else. Together with stage one, it must take at most 45 minutes.
3. make soak: what only a release needs. tests/run --third runs it at normal length.

Both limits are bound by CPU time, which tests/run prints for each suite. A name that ends with a
slash, a hyphen or an underscore is a prefix.
"""

# Suites with real members are in the second stage unless they are listed here.
FIRST = (
    "cluster/four_uses", "chaos/short", "compat/samples", "compat/setup_samples", "docs",
    "cluster/api_version", "cluster/bad_input", "cluster/failover", "cluster/json_gateway",
    "cluster/own_api", "cluster/rbac", "cluster/tls",
    "interop/etcdctl", "interop/leases", "interop/python_etcd3", "interop/watch",
)

# Suites without members are in the first stage unless they are listed here.
SECOND = (
    "fuzz/", "govet", "lint", "mutation_operators", "sim/disks", "sim/io-threads", "sim/quotas",
    "sim/dropped", "sim/model",
    # Unit tests that take over five seconds, most of them to try a fault at every step.
    "unit/cli/files/folder_move", "unit/cli/reload/model", "unit/cli/reload/rollout",
    "unit/kv/auth/auth_check", "unit/kv/fault", "unit/kv/index", "unit/kv/lock/lock_apply",
    "unit/kv/power", "unit/kv/rot", "unit/kv/trust/trust", "unit/kv/watch/watch",
    "unit/kv/watch/watch_catchup",
    "unit/node/disk_health", "unit/node/http/conn", "unit/node/maintenance/compactor",
    "unit/node/membership/admission", "unit/node/pki/endorsement", "unit/node/rpc/call",
    "unit/node/rpc/rpc_auth", "unit/node/snapshot_install", "unit/node/tls/tls_crl",
    "unit/node/tls/tls_stream", "unit/node/upkeep", "unit/node/watch/rpc_watch", "unit/node/year",
    "unit/kv/range", "unit/kv/sqlite/storage", "unit/node/health/readiness",
    "unit/raftlog/failover", "unit/raftlog/install", "unit/raftlog/propose",
    "unit/raftlog/replicate", "unit/raftlog/store_crash", "unit/wire/mutation",
)

# Run these by name after changing the code that they are about.
THIRD = (
    # Tests of test tools, and instruction counts.
    "sim/plant-", "sim/rare-paths", "unit/chaos/", "unit/checkers/", "unit/sim/", "cost",
    # Repetitions with other builds, options, environments or setups.
    "tsan/", "cluster/io_threads_", "cli/environments",
    "compat/fleet-", "compat/managed-", "compat/upgrade-", "lto/",
    # Unit tests that take over twenty seconds.
    "unit/kv/sqlite/rewrite", "unit/node/config/file_reload", "unit/node/pki/trust_dir",
    "unit/node/rpc/rpc_range_stream",
    # Long runs under faults.
    "chaos/clients", "chaos/delay", "chaos/queue", "cluster/drills", "cluster/lease_bounds",
    "cluster/cutover_faults",
    "cluster/store_life", "cluster/watch_streams", "interop/mirror", "lib/go_faults",
    "power/cuts",
    # Large amounts of data or load.
    "cluster/defrag", "cluster/floods", "cluster/hostile", "cluster/large_replies",
    "cluster/large_requests", "cluster/memory_limit", "cluster/scarcity", "cluster/slow_streams",
    "cluster/space", "cluster/state_streaming",
    # The rare cases of features whose usual cases the second stage tests.
    "cli/feed", "cli/formats", "cli/release_writes", "cli/replaced_cluster", "cli/waits",
    "cluster/admin_requests", "cluster/adopt", "cluster/dates", "cluster/emergencies",
    "cluster/listed_peers", "cluster/member_each", "cluster/reseed",
)

# These take over a minute, and start first so that all lanes end at about the same time.
LONGEST = (
    "lint", "cli/rollouts", "cli/watch_lock", "cluster/client_failover", "cluster/issuers",
    "cluster/guide", "cluster/incidents", "cluster/init_from", "cluster/runbooks",
    "cluster/setup", "operator", "lib/go", "lib/go_recipes", "lib/libkvd", "lib/python",
)


def is_listed(name, names):
    return any(name.startswith(one) if one.endswith(("/", "-", "_")) else name == one
               for one in names)


def stage_of(name, has_members):
    if is_listed(name, THIRD):
        return 3
    if has_members:
        return 1 if is_listed(name, FIRST) else 2
    return 2 if is_listed(name, SECOND) else 1
