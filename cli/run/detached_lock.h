/* An exclusive lock that outlives kvctl. No process renews its lease, so it is held until
 * kvctl unlock releases it or its TTL ends. */
#ifndef KVD_CLI_RUN_DETACHED_LOCK_H
#define KVD_CLI_RUN_DETACHED_LOCK_H

#include "cli/run/held_lock.h"

/* The hold ID by which kvctl unlock tells such a lock from that of a running job. */
#define DETACHED_HOLD "kvctl-detached"

/* Acquires the lock and prints its fence. After any failure but EXIT_OUTCOME, the lock is
 * not held. Signals stay blocked, so that none can replace the exit code. */
enum exit_code detached_lock_take(struct session *session,
                                  const struct held_lock_options *options,
                                  struct err *err);

#endif
