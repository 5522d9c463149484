/* Writes arbitrary text so that another program's parser reads it back as one value.
 * The functions append to out. They return ERR_TOO_BIG if it is full, and ERR_INVALID
 * for bytes that the target syntax cannot hold. */
#ifndef KVD_CLI_PRINT_LITERAL_H
#define KVD_CLI_PRINT_LITERAL_H

#include "base/buf.h"

/* A double-quoted string on one line that is valid in both JSON and YAML. The text must
 * be UTF-8. */
int literal_string(struct buf *out, struct slice text);

/* One word of a POSIX shell. The text must not contain a zero byte. */
int literal_shell(struct buf *out, struct slice text);

/* Is the character a line break in YAML 1.1? */
bool literal_is_break(uint32_t rune);

/* The text with the margin after each such line break. It must be UTF-8
 * without other control characters than tabs. */
int literal_indented(struct buf *out, struct slice text, struct slice margin);

#endif
