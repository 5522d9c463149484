/* The steps of kvctl lease grant that put --ttl shares. They are defined in cmd_lease.c.
 */
#ifndef KVD_CLI_CMD_LEASE_GRANT_H
#define KVD_CLI_CMD_LEASE_GRANT_H

#include "cli/session.h"

/* Parses a number of seconds, or a duration, which is rounded up to seconds. */
int lease_grant_parse_ttl(const char *text, int64_t *ttl_s, struct err *err);

/* Chooses an ID if the request has none. */
int lease_grant_send(struct session *session, Etcdserverpb__LeaseGrantRequest *request,
                     Etcdserverpb__LeaseGrantResponse **res, struct err *err);

#endif
