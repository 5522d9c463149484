/* The checks, output and exit code that kvctl doctor and kvctl status share. */
#ifndef KVD_CLI_DOCTOR_DIAGNOSIS_H
#define KVD_CLI_DOCTOR_DIAGNOSIS_H

#include "cli/doctor/checkup.h"

/* Opens the sources, and runs all checks except that of releases. The caller closes the
 * sources and the findings. */
void diagnosis_run(struct session *session, struct sources *sources,
                   struct findings *findings);

/* etcd and older kvd versions respond without a report. */
bool diagnosis_lacks_report(const struct source *source);

/* Names those members on stderr. */
void diagnosis_print_without_report(const struct sources *sources);

/* Prints one of the sorted findings with its advice. */
void diagnosis_print_finding(FILE *out, const struct findings *findings, size_t i);

/* Writes a JSON field, which is null if the text is NULL. */
void diagnosis_write_text(struct json *j, const char *name, const char *text);

/* Writes the fields of an open JSON object. The findings must be sorted. */
void diagnosis_write_json(struct printer *p, const struct sources *sources,
                          const struct findings *findings);

enum exit_code diagnosis_exit_code(const struct sources *sources,
                                   const struct findings *findings, struct err *err);

#endif
