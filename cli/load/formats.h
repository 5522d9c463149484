/* The file formats of kvctl load. Each parser adds to the pairs, or returns ERR_INVALID
 * or ERR_TOO_BIG with the file and the line. No message quotes a value. */
#ifndef KVD_CLI_LOAD_FORMATS_H
#define KVD_CLI_LOAD_FORMATS_H

#include "cli/load/pairs.h"

/* The first member of a dump is "kvctl_dump" with this version. */
#define LOAD_DUMP_VERSION 1

/* Returns false if there is no format of that name. */
bool load_format_parse(const char *name, enum load_format *out);

/* Reads pairs->path, or stdin if `from_stdin`, and parses it with load_text. */
int load_file(struct load_pairs *pairs, bool from_stdin, struct err *err);

/* Converts the bytes to UTF-8, resolves LOAD_DETECT and runs one of the parsers below. */
int load_text(struct load_pairs *pairs, struct slice bytes, struct err *err);

int load_json(struct load_pairs *pairs, struct slice text, struct err *err);
int load_properties(struct load_pairs *pairs, struct slice text, struct err *err);

#endif
