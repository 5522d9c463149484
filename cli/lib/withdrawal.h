/* Removes what a failed wait may have left in the queue of a lock or election. A thread
 * repeats the removal until a member has committed it, or the connection is closed. */
#ifndef KVD_LIB_WITHDRAWAL_H
#define KVD_LIB_WITHDRAWAL_H

#include "cli/lib/kvd_parts.h"

/* The withdrawals of one connection. Any thread may use it. */
struct withdrawals;

/* A place in a queue. */
struct queue_entry {
    struct kvd_bytes name;
    int64_t lease;
    const char *hold; /* NULL: a candidate */
};

struct withdrawal_options {
    struct queue_entry entry; /* copied */
    bool revokes;             /* the lease has no other use, so it is revoked instead */
    bool reusable;            /* a later wait may have the same entry */
    bool in_doubt;   /* a member may still apply a request that creates the entry */
    int64_t wait_ms; /* for which the caller waits for the first result */
};

struct withdrawals *withdrawals_new(struct client *client);

void withdrawals_add(struct withdrawals *all, const struct withdrawal_options *options);

/* Call before a wait creates the entry. Returns false while an earlier withdrawal could
 * still remove it. If that has no thread, makes its call within the given limits. */
bool withdrawals_settle(struct withdrawals *all, struct queue_entry entry,
                        int64_t until_ms, const atomic_bool *canceled);

/* Abandons those that have not succeeded. */
void withdrawals_free(struct withdrawals *all);

#endif
