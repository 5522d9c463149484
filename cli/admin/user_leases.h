/* A user's leases are those attached to keys that the user wrote, including lock and
 * election keys. The cluster records the writer of each key, but no owner for a lease. */
#ifndef KVD_CLI_ADMIN_USER_LEASES_H
#define KVD_CLI_ADMIN_USER_LEASES_H

#include "cli/session.h"

/* Revokes the user's leases, deleting their keys. The user must already be unable to
 * create new ones. *n is the number revoked, even on failure. Returns ERR_REFUSED if the
 * server does not record writers. */
int user_leases_revoke(struct session *session, const char *user, size_t *n,
                       struct err *err);

#endif
