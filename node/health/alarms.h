/* The alarms of all members, as etcd's API reports them: NOSPACE while the quota rejects
 * writes, CORRUPT while a member is out of service because of its state. Each member
 * broadcasts its own alarms when they change and every second while it has any; alarms
 * that are not repeated expire. They are not stored and clear with their cause. The list
 * also includes manually raised alarms, which are replicated (kv/alarm.h). */
#ifndef KVD_NODE_HEALTH_ALARMS_H
#define KVD_NODE_HEALTH_ALARMS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/limits.h"
#include "node/reseed.h"
#include "peer.pb-c.h"
#include "rpc.pb-c.h"

struct node;

#define ALARMS_MAX (2 * LIMIT_MEMBERS + LIMIT_ALARMS)

/* One alarm of one member. */
struct alarm {
    uint64_t member;
    Etcdserverpb__AlarmType type;
    const struct difference *difference; /* for CORRUPT if known, else NULL */
};

struct alarms {
    unsigned own; /* private from here on; bits 1 << type */
    uint64_t broadcast_ms;
    size_t n_sent_revisions;        /* differing revisions in the last broadcast */
    unsigned others[LIMIT_MEMBERS]; /* by member slot */
    uint64_t heard_ms[LIMIT_MEMBERS];
    struct difference differences[LIMIT_MEMBERS];
};

/* Call once per loop iteration. */
void alarms_turn(struct node *node, uint64_t now_ms);

/* Records the alarms that another member reports about itself. */
void alarms_receive(struct node *node, uint64_t member, const Kvd__Peer__Alarms *frame);

/* Resets these member slots (a bit mask), which have new members. */
void alarms_forget(struct alarms *alarms, unsigned slots);

/* Lists the active alarms by member and returns their number. */
size_t alarms_list(const struct node *node, struct alarm out[ALARMS_MAX]);

/* Whether a listed alarm stands for the read-only state. */
bool alarms_is_read_only(const struct node *node, const struct alarm *alarm);

/* Clears an alarm that any member raised, until its cause recurs. Returns false if the
 * alarm is not active or cannot be disarmed. */
bool alarms_disarm(struct node *node, const struct alarm *alarm);

#endif
