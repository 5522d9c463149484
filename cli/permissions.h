/* Asks the cluster for a user's name and permissions. */
#ifndef KVD_CLI_PERMISSIONS_H
#define KVD_CLI_PERMISSIONS_H

#include "cli/coverage.h"
#include "cli/session.h"
#include "diagnosis.pb-c.h"

/* Adds the permissions of the user's roles, or sets *is_root, which must start as false.
 */
int permissions_gather(struct client *client, const char *user, struct arena *arena,
                       struct coverage *coverage, bool *is_root, struct err *err);

/* Requests a member's report. *report is NULL if the server has none, as with etcd. */
int permissions_ask_report(struct session *session, struct client *client,
                           const Kvd__V1__ReportResponse **report, struct err *err);

/* Returns the session's user, or NULL if it is unknown or authentication is disabled.
 * report may be NULL. */
const char *permissions_user(const struct session *session,
                             const Kvd__V1__ReportResponse *report);

/* Adds what the session may read, which is everything for root and without
 * authentication. The client must have the session's credentials. */
int permissions_readable(struct session *session, struct client *client,
                         struct coverage *coverage, struct err *err);

/* If err is a denial, appends a hint at the option --readable. */
void permissions_suggest_readable(struct err *err);

#endif
