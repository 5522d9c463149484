/* Options that should be equal on all members, which kvd join copies from the cluster.
 * None holds a secret, a path or a command. */
#ifndef KVD_API_SHARED_OPTIONS_H
#define KVD_API_SHARED_OPTIONS_H

static const char *const shared_options[] = {
    "heartbeat-interval",    "election-timeout",
    "quota-backend-bytes",   "auto-compaction-retention",
    "auto-compaction-mode",  "max-txn-ops",
    "max-request-bytes",     "etcd-api-version",
    "initial-cluster-token", "upgrade-hold",
    "strict-reconfig-check", "max-learners",
    "tls-min-version",       "tls-max-version",
    "cipher-suites",         "auth-token-ttl",
    "bcrypt-cost",           "min-password-length",
};

#endif
