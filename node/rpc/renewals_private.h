/* What renewals.c and renewal_cover.c share. */
#ifndef KVD_NODE_RPC_RENEWALS_PRIVATE_H
#define KVD_NODE_RPC_RENEWALS_PRIVATE_H

#include "node/rpc/renewals.h"

struct renewal {
    struct renewal *next;      /* in its line */
    struct renewal_line *line; /* NULL: taken, or nobody waits */
    struct renew_batch *batch;
    Kvd__Command__Renewer *by; /* NULL: auth is off */
    int64_t revision;
    int64_t ttl;
    uint64_t risk_ms;
    uint64_t heard_ms;
    bool is_known;  /* ttl is the answer */
    bool is_spared; /* the timeout of its command does not end its stream */
};

/* One command. It lives until it was decided and every answer was taken. */
struct renew_batch {
    struct renewals *owner;
    struct list place; /* among those submitted, or overdue */
    struct proposal op;
    Kvd__Command__Command command;
    Kvd__Command__LeaseRenew renew;
    struct arena arena;
    struct arena names;        /* of the users, and their rows */
    size_t bytes;              /* of ids and users */
    uint64_t limit_cluster_ms; /* if overdue: it waits until then; 0: not judged yet */
    size_t left; /* items with a line, and one while the batch itself is at work */
    size_t n;
    struct renewal *items; /* and their ids are those of renew, in order */
};

static inline int64_t renewal_id(const struct renewal *item)
{
    return item->batch->renew.ids[item - item->batch->items];
}

/* Takes the batch off its list. Streams that still lack one of its answers end with the
 * status. */
void renew_batch_fail(struct renew_batch *batch, enum api_status status);

#endif
