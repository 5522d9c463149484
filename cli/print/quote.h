/* Bytes as text: the quoting that etcdctl prints in its `fields` format and reads in
 * transactions (Go's "%q"), the \x61 notation of --hex, and decoding of UTF-8. */
#ifndef KVD_CLI_PRINT_QUOTE_H
#define KVD_CLI_PRINT_QUOTE_H

#include <stdbool.h>
#include <stdio.h>

#include "base/arena.h"
#include "base/err.h"
#include "base/slice.h"

/* Length of the UTF-8 character at the start of bytes, its code point in rune; 0 when the
 * bytes are not UTF-8 (overlong, surrogate, cut) or empty. */
size_t utf8_decode(struct slice bytes, uint32_t *rune);

/* Writes bytes between double quotes, what is not printable as escapes. */
void quote_write(FILE *out, struct slice bytes);

/* The same as a text, to be freed; of more than max bytes only the beginning, and "...".
 */
char *quote_text(struct slice bytes, size_t max);

/* On one line: as it is when all of it can be seen, else quoted. To be freed. */
char *quote_unless_plain(struct slice bytes);

/* Text of several lines as it is, but for what is not printable: that becomes escapes. */
void quote_write_lines(FILE *out, struct slice bytes);

/* Bytes as a part of a sentence, to be freed: as they are where they can be seen, else as
 * escapes. Of more than max bytes only the beginning, and "...". */
char *plain_text(struct slice bytes, size_t max);

/* Writes each byte as \x61. */
void quote_write_hex(FILE *out, struct slice bytes);

/* Reads a quoted text at the start of line: *len is how much of it was used. The bytes
 * live in the arena. ERR_INVALID names what is wrong. */
int quote_read(struct slice line, struct arena *arena, struct slice *bytes, size_t *len,
               struct err *err);

#endif
