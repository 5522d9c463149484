/* Selects the release that a rollback returns to. */
#ifndef KVD_CLI_RELEASE_ROLLBACK_H
#define KVD_CLI_RELEASE_ROLLBACK_H

#include "cli/release/catalog.h"

struct rollback_target {
    const struct release_info *info; /* NULL: there is none */
    struct slice sum;                /* recorded while it was live; len 0: not recorded */
    int64_t seen;                    /* a revision since which it has not been live */
};

/* The newest complete release that was current before the present one and has not been
 * rolled back. With skip_rejected, it is not one that hosts rejected and none ran. */
struct rollback_target rollback_target(const struct catalog *catalog, bool skip_rejected);

/* Given the sum of its files now: are they the ones that the hosts ran? */
bool rollback_is_intact(const struct rollback_target *target, struct slice sum);

#endif
