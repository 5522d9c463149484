/* Nonblocking output of the server log to its destinations (log_targets.h), which may be
 * unread pipes or files on a hung disk.
 *
 * Lines are buffered in memory and written in order by a thread. Once LIMIT_STDERR_BYTES
 * are pending, new lines are dropped and a later line reports how many. Any thread. */
#ifndef KVD_BASE_LOG_OUTPUT_H
#define KVD_BASE_LOG_OUTPUT_H

#include <stdint.h>

#include "base/slice.h"

/* Call once, before other threads start. Until then lines are written synchronously. */
void log_output_start(void);

/* Writes one line of at most LOG_LINE_MAX bytes, including its newline. */
void log_output(struct slice line);

/* Writes pending lines, waiting at most one second. Call before exiting or writing to
 * stderr directly. */
void log_output_flush(void);

/* Flushes, then calls _exit. */
_Noreturn void log_output_exit(int status);

/* The number of lines dropped so far. */
uint64_t log_output_lost(void);

#endif
