/* The checks of kvctl doctor that look into the past, through the members' diagnostic
 * journals. The sources must have been queried by checkup_collect. */
#ifndef KVD_CLI_DOCTOR_JOURNAL_H
#define KVD_CLI_DOCTOR_JOURNAL_H

#include "cli/admin/sources.h"
#include "cli/doctor/findings.h"

/* Stalls, kills and commit timeouts in the last day. The source must have sent its
 * journal. */
void journal_check_events(const struct sources *sources, const struct source *source,
                          struct findings *out);

/* Automatic backups that fail, and the age of the last backup of any kind. */
void journal_check_backups(const struct sources *sources, struct findings *out);

#endif
