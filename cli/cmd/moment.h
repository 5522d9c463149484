/* Parsing of times given on the command line. */
#ifndef KVD_CLI_CMD_MOMENT_H
#define KVD_CLI_CMD_MOMENT_H

#include <stdint.h>

#include "base/err.h"

/* Parses "2026-12-18 14:05" (local time) or "2026-12-18T14:05:00Z" (RFC 3339) into Unix
 * milliseconds. Seconds and their fraction are optional. Returns ERR_INVALID
 * otherwise. */
int moment_parse(const char *text, int64_t *out, struct err *err);

/* Parses a time in the past. Also accepts an age relative to now_ms ("2h") and a time of
 * day ("15:30", its most recent occurrence). A time without a fraction means the end of
 * that second, so it includes every change that kvctl displays with that timestamp.
 * Returns ERR_INVALID otherwise. */
int moment_parse_past(const char *text, int64_t now_ms, int64_t *out, struct err *err);

#endif
