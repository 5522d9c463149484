/* Checks whether a set of permissions covers a key range. As on the server, every key in
 * the range must be covered by at least one permission. */
#ifndef KVD_CLI_COVERAGE_H
#define KVD_CLI_COVERAGE_H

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

/* Returns the readable parts of the range, disjoint and in key order. */
struct key_range *coverage_readable_ranges(struct coverage *coverage,
                                           const struct key_range *range,
                                           struct arena *arena, size_t *n);

/* Returns `within` if all keys with that prefix are readable, and otherwise the prefixes
 * of the read permissions below it. None of them starts with another. */
struct slice *coverage_readable_prefixes(struct coverage *coverage, struct slice within,
                                         struct arena *arena, size_t *n);

/* Whether the range consists of the keys that start with its first key. */
bool coverage_is_prefix(const struct key_range *range, struct arena *arena);

#endif
