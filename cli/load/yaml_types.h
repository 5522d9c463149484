/* Which scalars without quotes are not strings, in YAML 1.1 or in YAML 1.2. */
#ifndef KVD_CLI_LOAD_YAML_TYPES_H
#define KVD_CLI_LOAD_YAML_TYPES_H

#include <stdbool.h>

/* Is the text a number, boolean or date? */
bool yaml_text_is_typed(const char *text);

#endif
