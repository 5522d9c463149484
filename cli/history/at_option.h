/* The --at TIME option, an alternative to --rev. The cluster maps the time to a revision
 * using its recorded timestamps. */
#ifndef KVD_CLI_HISTORY_AT_OPTION_H
#define KVD_CLI_HISTORY_AT_OPTION_H

#include <stdint.h>

#include "cli/exit.h"
#include "cli/session.h"

#define AT_OPTION_HELP "like --rev, but by time: 2h (ago), 15:30 or \"2026-12-18 15:30\""

/* Resolves `at` to *rev. Leaves *rev unchanged if `at` is NULL. */
enum exit_code at_option_take(struct session *session, const char *at, int64_t *rev,
                              struct err *err);

/* Like at_option_take, for a command that reports compaction with EXIT_COMPACTED. */
enum exit_code at_option_resolve(struct session *session, const char *at, int64_t *rev,
                                 struct err *err);

#endif
