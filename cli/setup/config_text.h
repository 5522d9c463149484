/* Edits the top-level entries of a kvd.yaml as text, so that comments and layout stay. */
#ifndef KVD_CLI_SETUP_CONFIG_TEXT_H
#define KVD_CLI_SETUP_CONFIG_TEXT_H

#include "base/arena.h"
#include "base/slice.h"

/* The option's line and those nested below it. Empty if there is none. */
struct slice config_text_find(const char *text, const char *option);

/* The value on the option's own line, without quotes or a comment; or "". */
const char *config_text_value(const char *text, const char *option, struct arena *arena);

/* Returns `text` with the option as `source` has it: replaced, appended or deleted. */
const char *config_text_copy(const char *text, const char *source, const char *option,
                             struct arena *arena);

#endif
