/* Lease IDs on the command line: hexadecimal, as all commands print them, or decimal, as
 * in JSON output. Many JSON parsers (jq 1.6, JavaScript) keep only 53 bits of a number,
 * which would identify a different lease. kvctl therefore generates IDs that survive this
 * rounding and rejects numbers that may have been rounded. */
#ifndef KVD_CLI_LEASE_ID_H
#define KVD_CLI_LEASE_ID_H

#include <stdint.h>

#include "base/err.h"

/* Returns a random ID: "kv", 38 random bits, and zeros in the bits lost to rounding. */
int64_t lease_id_new(void);

/* Returns ERR_INVALID if the text is not a lease ID or may have been rounded. */
int lease_id_parse(const char *text, int64_t *id, struct err *err);

#endif
