/* The administrator's context that `kvd init` and `kvd join` create for their caller. */
#ifndef KVD_CLI_SETUP_ADMIN_H
#define KVD_CLI_SETUP_ADMIN_H

#include "cli/setup/installation.h"
#include "history.pb-c.h"

#define ADMIN_USER "root"

/* Selects the contexts file, and fails unless it is usable. For a new record, it also
 * chooses a context name that is unused, or is that of an erased member with the same
 * trust directory. */
int admin_open(struct installation *in, struct err *err);

/* "kvd" if the record's context is 1, otherwise "kvd-2" and so on. */
const char *admin_context_name(struct installation *in);

/* Loads this member's administrator key, or creates it durably. An erased member's files
 * keep working until admin_install. */
int admin_key(struct installation *in, struct cert **out, struct err *err);
void admin_forget_key(struct installation *in);

/* Stores the certificate and adds the context. */
int admin_install(struct installation *in, const Kvd__V1__Authority *authority,
                  struct slice certificate, const char *endpoints, struct err *err);

/* Opens a client for one endpoint, with the context's files if there are any. */
struct client;
struct endpoint;
int admin_connect(struct installation *in, const struct endpoint *endpoint,
                  int64_t timeout_ms, struct client **out, struct err *err);

/* The endpoints that the context last knew, or "". */
const char *admin_endpoints(struct installation *in);

/* Asks each of those endpoints until one responds with a header. NULL if none does. */
const Kvd__V1__ListTimelinesResponse *admin_list_timelines(struct installation *in);

/* Succeeds if this member is a voter and serves a linearizable read with the context. */
int admin_check_ready(struct installation *in, struct err *err);

/* Prints how to use the context. */
void admin_explain(struct installation *in);

#endif
