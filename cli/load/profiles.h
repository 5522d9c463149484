/* Spring's profiles. A set of profiles is a jansson object with their names as keys. */
#ifndef KVD_CLI_LOAD_PROFILES_H
#define KVD_CLI_LOAD_PROFILES_H

#include <jansson.h>

#include "base/err.h"
#include "base/slice.h"

/* Adds the names of a comma-separated list. Returns ERR_INVALID if one is not a plain
 * name. */
int profiles_add(json_t *set, struct slice list, struct err *err);

/* Evaluates a comma-separated list of expressions such as "prod & !(eu | us)", and sets
 * *matches if one is true. Adds the names in them to `named`. */
int profiles_match(struct slice list, const json_t *active, json_t *named, bool *matches,
                   struct err *err);

#endif
