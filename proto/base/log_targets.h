/* The destinations of the server log: stderr, unless --log-outputs lists others.
 *
 * The list holds stderr (also default and systemd/journal), stdout and file paths,
 * separated by commas. NULL means stderr. */
#ifndef KVD_BASE_LOG_TARGETS_H
#define KVD_BASE_LOG_TARGETS_H

#include <stdbool.h>

#include "base/err.h"
#include "base/slice.h"

/* Checks the syntax of the list. */
int log_targets_check(const char *list, struct err *err);

/* Returns the errno with which opening a log file would fail, or 0. Creates nothing. */
int log_targets_probe(const char *path);

/* Checks that the list's files could be opened, without creating them. */
int log_targets_check_files(const char *list, struct err *err);

/* Call before other threads start. Files stay open until the process exits. On failure
 * the log stays on stderr. */
int log_targets_open(const char *list, struct err *err);

/* The same in a child process whose stderr is its parent's log_targets_stream(). */
int log_targets_open_in_child(const char *list, struct err *err);

/* The descriptor of the first standard stream in the list, or of stderr. */
int log_targets_stream(void);

/* Writes to every destination, and may block. A file that was renamed or removed is
 * created again. Returns false if a file did not take all of it. Any thread. */
bool log_targets_write(struct slice bytes);

#endif
