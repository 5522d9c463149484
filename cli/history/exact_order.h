/* The order in which kvctl recover --exact writes. Deletes make room for the puts, and
 * every release pointer names a complete release after each transaction. */
#ifndef KVD_CLI_HISTORY_EXACT_ORDER_H
#define KVD_CLI_HISTORY_EXACT_ORDER_H

#include "cli/files/pointers.h"
#include "cli/history/exact_diff.h"
#include "cli/release/preflight.h"

enum exact_stage {
    EXACT_DELETES, /* without any put, so that a full database accepts them */
    EXACT_SHRINKS, /* overwrites that make room under a quota */
    EXACT_PUTS,
    EXACT_POINTERS,
    EXACT_RETIRED,   /* deletes in releases that a pointer named */
    EXACT_MANIFESTS, /* deletes; without its manifest, a partial release looks complete */
    EXACT_NSTAGES,
};

struct exact_order {
    struct client *client;
    const struct preflight *check;
    bool cached; /* private, as all below */
    bool denied;
    struct slice prefix;
    struct release_pointers pointers;
    struct arena arena;
};

/* Whether the key is named like a pointer, a manifest or a file of a release. */
bool exact_order_in_layout(struct slice key);

/* The stage of a write. May read the pointers of the key's prefix. */
int exact_order_stage(struct exact_order *order, const struct exact_change *change,
                      enum exact_stage *stage, struct err *err);

/* Forgets the pointers and frees their memory. The order stays usable. */
void exact_order_reset(struct exact_order *order);

#endif
