/* The state that a program inherits from its parent: descriptors and signals. */
#ifndef KVD_BASE_PROCESS_H
#define KVD_BASE_PROCESS_H

#include <stdbool.h>

/* Call first in main. Reserves closed standard descriptors, so that no file or socket
 * takes their numbers; reading a closed stdin and writing a closed stdout still fail.
 * Unblocks all signals and restores SIGCHLD, without which exit codes are lost. Other
 * ignored signals stay ignored. */
void process_prepare(void);

/* Whether the signal is ignored now. Ask before installing a handler. */
bool process_ignores(int number);

/* Whether to handle a signal: not if it is ignored, with three exceptions. SIGHUP reloads
 * also under nohup. A shell ignores SIGINT and SIGQUIT for the background jobs of a
 * script, which may nevertheless stop them with those signals. */
bool process_handles(int number);

/* Closes this descriptor and all higher ones. Safe after fork. Without close_range and
 * /proc, descriptors above 65535 stay open. */
void process_close_from(int first);

#endif
