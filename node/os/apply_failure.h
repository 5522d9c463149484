/* Reports the entry and the command at which the process fails, with the remedy. Such a
 * failure can repeat on every member and at every start. */
#ifndef KVD_NODE_OS_APPLY_FAILURE_H
#define KVD_NODE_OS_APPLY_FAILURE_H

#include <stdbool.h>

#include "base/err.h"
#include "kv/apply_point.h"

/* In a data directory: the place of the member's last failure, as ENTRY:POSITION. It only
 * completes the commands that kvd prints. Every version ignores names with a dot. */
#define APPLY_FAILURE_FILE ".apply-failed"

#define STOP_BEFORE_HELP                                                                 \
    "read a data directory only up to the command that its member logged as "            \
    "apply-failed"

/* Call one of these on the thread that applies entries. Afterward a failed check or a
 * fault in kv_apply logs apply-failed, and then ends the process as it would have.
 * data_dir is NULL if the member runs on a temporary copy. */
void apply_failure_watch_member(const char *data_dir, bool is_managed);
void apply_failure_watch_copy(void);
void apply_failure_unwatch(void);

/* For a fatal callback of kv: reports a failure if an unreadable command caused it. */
void apply_failure_report_unreadable(void);

/* Parses the value of --stop-before. NULL yields no place. */
int apply_failure_parse(const char *text, struct apply_point *out, struct err *err);

/* Reads APPLY_FAILURE_FILE. Yields no place if the file is missing or unusable. */
struct apply_point apply_failure_read(const char *data_dir);

#endif
