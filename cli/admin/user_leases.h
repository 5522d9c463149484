/* A user's leases are those attached to keys that the user wrote last, including lock and
 * election keys, unless the cluster has recorded that another user was granted them. */
#ifndef KVD_CLI_ADMIN_USER_LEASES_H
#define KVD_CLI_ADMIN_USER_LEASES_H

#include "cli/session.h"

/* Closes the user's leases that hold or await a lock, and revokes the others with their
 * keys. Before cluster version 10, the former are left to expire. Writes after `revision`
 * select no lease. Reports the result on stderr, even on failure. Returns ERR_UNSUPPORTED
 * if it left such a lease, or if the server does not record writers. */
int user_leases_end(struct session *session, const char *user, int64_t revision,
                    struct err *err);

#endif
