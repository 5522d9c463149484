/* The one parser for times on the command line: --at and --to-time. */
#ifndef KVD_CLI_HISTORY_MOMENT_H
#define KVD_CLI_HISTORY_MOMENT_H

#include <stdint.h>

#include "base/err.h"

/* The current Unix time. */
int64_t moment_now_ms(void);

/* Parses any form that `kvctl help times` lists into Unix milliseconds, always above 0.
 * An age and a time without a date are relative to now_ms. Returns ERR_INVALID for a text
 * that is malformed or identifies no single instant. */
int moment_parse(const char *text, int64_t now_ms, int64_t *out, struct err *err);

/* Like moment_parse, but rejects the future. A time in whole seconds means the end of
 * that second, so it includes every change that kvctl displays with that timestamp. */
int moment_parse_past(const char *text, int64_t now_ms, int64_t *out, struct err *err);

#endif
