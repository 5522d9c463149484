/* Finds out whether other endpoints lead to a known cluster. Nothing is written, and the
 * other endpoints receive no user, token or client certificate. */
#ifndef KVD_CLI_CLUSTER_MATCH_H
#define KVD_CLI_CLUSTER_MATCH_H

#include "cli/session.h"

enum cluster_match {
    CLUSTER_SAME,
    CLUSTER_DIFFERENT,
    CLUSTER_UNPROVEN,
    CLUSTER_UNREACHABLE, /* the known cluster did not answer */
};

/* Never prompts for a password, and leaves no client open. Without a verdict, `why` has
 * the reason. */
enum cluster_match cluster_match(const struct settings *known,
                                 const struct settings *other, struct err *why);

#endif
