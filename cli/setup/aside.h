/* Says which writes exist only in the data that a recovery or a join sets aside. */
#ifndef KVD_CLI_SETUP_ASIDE_H
#define KVD_CLI_SETUP_ASIDE_H

#include "api/timeline.h"
#include "cli/setup/installation.h"
#include "node/offline/member_dir.h"

/* A history of writes, up to its end. */
struct aside_history {
    struct timelines timelines;
    int64_t revision;
    int64_t at_ms; /* Unix time of its last entry; INT64_MAX for a running cluster */
};

struct aside_data {
    struct aside_history state; /* the database; at_ms is not used */
    uint64_t applied_index;
    struct log_position last; /* of the Raft log */
};

enum aside_verdict {
    ASIDE_UNKNOWN,   /* the histories cannot be compared */
    ASIDE_UNRELATED, /* the data is another cluster's */
    ASIDE_LATER,     /* the database has revisions after the shared one */
    ASIDE_LOGGED,    /* it has none, but the Raft log may */
    ASIDE_CONTAINED, /* the cluster has all its writes */
};

/* Pure. For the last three verdicts, *shared is the last revision that both have. */
enum aside_verdict aside_compare(const struct aside_data *old,
                                 const struct aside_history *cluster, int64_t *shared);

/* Lines on the stopped member's data in `dir`, which is or will be in `shown`. cluster is
 * NULL if its history is unknown. "" if `dir` has no data. Reads the whole database. */
const char *aside_describe(struct installation *in, const char *dir, const char *shown,
                           const struct aside_history *cluster, bool is_test_copy);

/* Prints where the old files are. After a join it asks the cluster for its history and
 * compares them; a recovery has done that in its report. Likewise compares the files
 * that abandoned commands set aside. */
void aside_explain(struct installation *in);

#endif
