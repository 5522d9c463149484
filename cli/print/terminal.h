/* Protects the user's terminal from escape sequences in untrusted data. */
#ifndef KVD_CLI_PRINT_TERMINAL_H
#define KVD_CLI_PRINT_TERMINAL_H

/* If stdout is a terminal, escapes control characters other than newline and tab in all
 * further output. Pipes and files receive the bytes unchanged. */
void terminal_guard(void);

/* The same for stderr, whatever it is: messages also end up in logs. Call it before the
 * first use of stderr. */
void terminal_guard_stderr(void);

/* Writes one of kvctl's own control sequences to stderr, unescaped. */
void terminal_control(const char *sequence);

#define STYLE_NONE   "\033[0m"
#define STYLE_BOLD   "\033[1m"
#define STYLE_RED    "\033[31m"
#define STYLE_GREEN  "\033[32m"
#define STYLE_YELLOW "\033[33m"
#define STYLE_CYAN   "\033[36m"

/* Likewise to stdout, for colors. Call it between characters. */
void terminal_style(const char *sequence);

#endif
