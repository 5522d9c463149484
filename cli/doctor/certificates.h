/* kvctl doctor's checks of a cluster that manages its certificates. */
#ifndef KVD_CLI_DOCTOR_CERTIFICATES_H
#define KVD_CLI_DOCTOR_CERTIFICATES_H

#include "cli/doctor/findings.h"
#include "cli/doctor/sources.h"

/* Adds nothing for other clusters. Only root can check the members' keys. */
void certificates_check(const struct sources *sources, struct findings *out);

#endif
