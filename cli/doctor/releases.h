/* The release check of kvctl doctor. */
#ifndef KVD_CLI_DOCTOR_RELEASES_H
#define KVD_CLI_DOCTOR_RELEASES_H

#include "cli/admin/sources.h"
#include "cli/doctor/findings.h"

/* Adds a finding for each live release that hosts would reject, for each pointer that
 * names no release, and for hosts that report a problem. Call it after the other checks:
 * its own failure is reported (failure.h) only if they found no problem. */
void releases_check(const struct sources *sources, struct findings *out);

/* The same checks for the keys that start with `within`. The caller reports a failure. */
int releases_check_within(struct client *client, struct slice within,
                          struct findings *out, struct err *err);

#endif
