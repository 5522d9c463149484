/* Runs kvd's offline commands and, for a packaged member, its systemd unit. */
#ifndef KVD_CLI_SETUP_SERVICE_H
#define KVD_CLI_SETUP_SERVICE_H

#include "cli/setup/installation.h"

/* Fills in the paths and the user of the packaged unit. Fails unless the caller is root
 * and systemd has the unit. */
int service_locate(struct installation *in, struct err *err);

/* Runs kvd or another program as the member's user and without KVD_* or ETCD_* variables.
 * After a failure, err has its output. */
int service_run_kvd(struct installation *in, const char *const *argv, struct err *err);

/* Stops the unit, and sets in->stopped if it was active. service_resume undoes that. */
int service_stop(struct installation *in, struct err *err);
void service_resume(struct installation *in);

/* Enables and starts the unit, and waits until the member is a voter that serves the
 * administrator. */
int service_start(struct installation *in, struct err *err);

#endif
