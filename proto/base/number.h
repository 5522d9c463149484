/* Whole numbers and sizes in text. Every form is read exactly: a fraction or an overflow
 * is an error, never rounded. */
#ifndef KVD_BASE_NUMBER_H
#define KVD_BASE_NUMBER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/slice.h"

/* The protobuf JSON mapping: any JSON number whose value is integral, such as 60, 60.0 or
 * 6e1, also with leading zeros. The signed range is -max - 1 to max. */
bool number_json_signed(struct slice text, int64_t max, int64_t *out);
bool number_json_unsigned(struct slice text, uint64_t max, uint64_t *out);

/* The forms of Go's flags and of YAML 1.1: 1000, +1000, 1_000, 0x3e8, 0o1750,
 * 0b1111101000, 1000.0 and 1e+03. Unlike in Go, a leading zero does not mean octal:
 * released versions read 010 as ten. */
bool number_parse(const char *text, uint64_t *out);

/* Also accepts a decimal number followed by B, kB, MB, GB, KiB, MiB or GiB. */
bool number_parse_size(const char *text, uint64_t *out);

/* Writes at least `width` (1 to 20) decimal digits and a NUL, and returns the NUL's
 * address. Async-signal-safe. */
#define NUMBER_TEXT_BYTES ((size_t)21)
char *number_format(char *out, uint64_t value, size_t width);

#endif
