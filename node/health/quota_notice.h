/* Logs one warning, with the largest key prefixes, when the database reaches 80% of its
 * quota. */
#ifndef KVD_NODE_HEALTH_QUOTA_NOTICE_H
#define KVD_NODE_HEALTH_QUOTA_NOTICE_H

#include <stdbool.h>

struct node;

struct quota_notice {
    bool near;              /* private from here on */
    struct kv_usage *usage; /* the scan in progress, or NULL */
};

/* Call once per loop iteration, but not while entries are being applied. Returns true if
 * more work is ready. */
bool quota_notice_turn(struct node *node);

/* Call before the state is closed or replaced. */
void quota_notice_close(struct quota_notice *warning);

#endif
