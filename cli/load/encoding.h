/* Converts the encodings that kvctl load accepts to UTF-8. iconv would load modules,
 * which a static program cannot use. */
#ifndef KVD_CLI_LOAD_ENCODING_H
#define KVD_CLI_LOAD_ENCODING_H

#include "base/arena.h"
#include "base/slice.h"

/* Each value is the size of a code unit in bytes. */
enum encoding { ENCODING_LATIN1 = 1, ENCODING_UTF16 = 2, ENCODING_UTF32 = 4 };

/* Writes one to four bytes, and returns their number. */
size_t encoding_write_utf8(uint8_t *out, uint32_t rune);

/* Replaces the text with a copy in the arena, or returns false if it is malformed.
 * UTF-16 and UTF-32 must begin with a byte order mark, which is removed. */
bool encoding_convert(enum encoding from, struct arena *arena, struct slice *text);

#endif
