/* Protects the user's terminal from escape sequences in untrusted data. */
#ifndef KVD_CLI_PRINT_TERMINAL_H
#define KVD_CLI_PRINT_TERMINAL_H

/* If stdout is a terminal, escapes control characters other than newline and tab in all
 * further output. Pipes and files receive the bytes unchanged. */
void terminal_guard(void);

#endif
