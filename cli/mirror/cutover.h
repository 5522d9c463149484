/* Cutover: makes the target the primary cluster. */
#ifndef KVD_CLI_MIRROR_CUTOVER_H
#define KVD_CLI_MIRROR_CUTOVER_H

#include "cli/mirror/mirror.h"

/* Blocks puts on the source (alarm.h), waits for the target to catch up, compares both
 * sides and prints the result. Can be repeated after an interruption at any point.
 * Returns EXIT_CONDITION if the sides differ, no mirror is running, or --no-locks finds
 * a lock. */
enum exit_code cutover_run(struct mirror *m, struct err *err);

/* Promotes the target in its current state after the source is lost. */
enum exit_code cutover_without_source(struct mirror *m, struct err *err);

/* Unblocks the source and resumes mirroring, unless the target was modified after the
 * cutover. */
enum exit_code cutover_undo(struct mirror *m, struct err *err);

#endif
