/* Recognizes TOML and INI, which kvctl load does not read
 * (docs/adr/0043-load-formats.md).
 */
#ifndef KVD_CLI_LOAD_FOREIGN_H
#define KVD_CLI_LOAD_FOREIGN_H

#include "base/err.h"
#include "base/slice.h"

/* Returns ERR_INVALID with a command that converts the file if the format is toml or ini,
 * and otherwise 0. */
int foreign_refuse(const char *format, struct err *err);

/* Returns toml, ini or NULL, by the file name or else by a [section] line. */
const char *foreign_detect(const char *name, struct slice text);

#endif
