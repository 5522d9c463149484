/* Detects a prefix that is meant as a folder but also matches its siblings, as /app/web
 * matches /app/web-dev/. */
#ifndef KVD_CLI_CMD_RECOVER_SIBLINGS_H
#define KVD_CLI_CMD_RECOVER_SIBLINGS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

struct recover_siblings {
    bool is_folder;  /* a key begins with the prefix and a slash */
    uint64_t n_lost; /* values outside that folder that are overwritten or deleted */
};

/* Call it for each key of the plan. */
void recover_siblings_add(struct recover_siblings *siblings, const char *prefix,
                          struct slice key, bool loses_value);

void recover_siblings_warn(const struct recover_siblings *siblings);

#endif
