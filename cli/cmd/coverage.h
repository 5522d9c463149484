/* Checks whether a set of permissions covers a key range. As on the server, every key in
 * the range must be covered by at least one permission. */
#ifndef KVD_CLI_CMD_COVERAGE_H
#define KVD_CLI_CMD_COVERAGE_H

#include <stdbool.h>

#include "base/arena.h"
#include "cli/print/key_range.h"
#include "rpc.pb-c.h"

struct grant {
    const char *role;
    const Authpb__Permission *permission; /* borrowed */
    bool used;                            /* set by coverage_holds */
};

struct coverage {
    struct grant *grants;
    size_t n;
    size_t room; /* private */
};

void coverage_add(struct coverage *coverage, struct arena *arena, const char *role,
                  const Authpb__Permission *permission);

/* type is READ or WRITE. Sets `used` on the grants that cover the range. */
bool coverage_holds(struct coverage *coverage, Authpb__Permission__Type type,
                    const struct key_range *range);

#endif
