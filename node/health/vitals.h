/* A member's free disk space, certificate expiry, backup state and clock. Members send
 * them with their state hash, so that each one can report on all. The clocks also date
 * certificates and invitations, and the free space limits the history (compactor.h). */
#ifndef KVD_NODE_HEALTH_VITALS_H
#define KVD_NODE_HEALTH_VITALS_H

#include <stdint.h>

#include "base/limits.h"
#include "node/backup/backup_coverage.h"
#include "peer.pb-c.h"

struct node;
struct member;

/* A message with the memory that it points to. It must not be copied. */
struct vitals_message {
    Kvd__Peer__Vitals message;
    Kvd__V1__Restorable restorable; /* private from here on */
    Kvd__V1__RestorableSpan spans[BACKUP_PERIODS_MAX];
    Kvd__V1__RestorableSpan *pointers[BACKUP_PERIODS_MAX];
};

struct vitals {
    struct {
        uint64_t member; /* 0: none; slots are reused by new members */
        uint64_t heard_ms;
        struct vitals_message kept;
    } peers[LIMIT_MEMBERS]; /* private: by member slot */
};

void vitals_get_own(const struct node *node, struct vitals_message *own);

/* The message is NULL if the sender is kvd 0.3.0 or earlier. */
void vitals_heard(struct node *node, uint64_t from, const Kvd__Peer__Vitals *message);

/* NULL unless the member has sent them in the last few seconds. */
const Kvd__Peer__Vitals *vitals_find(const struct node *node,
                                     const struct member *member);

/* The member's wall clock now, or 0 if it is unknown. */
int64_t vitals_clock_ms(const struct node *node, uint64_t id);

#endif
