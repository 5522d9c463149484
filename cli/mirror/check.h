/* Compares source and target at one revision. */
#ifndef KVD_CLI_MIRROR_CHECK_H
#define KVD_CLI_MIRROR_CHECK_H

#include <stdio.h>

#include "cli/mirror/mirror.h"
#include "cli/mirror/source_locks.h"

struct check {
    FILE *out;     /* receives the first differences; NULL: only count them */
    uint64_t keys; /* of the source */
    uint64_t different;
    uint64_t leases; /* of the source */
    struct source_locks locks;
};

/* Compares the source at from_revision with the target at to_revision (0: current). */
int check_run(struct mirror *m, int64_t from_revision, int64_t to_revision,
              struct check *check, struct err *err);

/* Compares at the source revision that the target has recorded. Waits while a copy is in
 * progress. */
int check_exact(struct mirror *m, struct check *check, struct err *err);

#endif
