/* Paces commands that read or copy much stored data (kv/work.h).
 *
 * The work limit bounds one command, but a lease renewal waits for all commands before it
 * in the Raft log. A member therefore submits only a bounded amount of work at a time,
 * and holds further commands back. They wait in classes by size, so that a flood of heavy
 * ones does not hold up light ones. Commands without work are never held.
 *
 * The size of a request also counts as work once its user has PACING_USER_BYTES pending.
 * Such a backlog has its own class, so it delays no user who writes less. It also keeps a
 * burst of large writes within what the leader accepts from all members together. */
#ifndef KVD_NODE_PROPOSE_PACING_H
#define KVD_NODE_PROPOSE_PACING_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/limits.h"
#include "base/list.h"

#define PACING_CLASSES     5
#define PACING_USER_BYTES  (2 * MIB)
#define PACING_LARGE_BYTES (64 * KIB)

struct proposal;
struct proposals;

struct pacing_class {
    struct list held;    /* in order of arrival */
    uint64_t submitted;  /* work that was released and is not decided */
    uint64_t resume_ms;  /* nothing is released before */
    uint64_t applied_ms; /* when one of its commands was last applied */
};

struct pacing {
    struct pacing_class classes[PACING_CLASSES];
};

void pacing_init(struct pacing *pacing);

/* Whether a request of this size joins the backlog of a user who has so many bytes
 * pending. Anonymous clients count as one user, whose small requests are never held. */
static inline bool pacing_is_backlog(bool anonymous, size_t pending, size_t size)
{
    return pending >= PACING_USER_BYTES && (!anonymous || size > PACING_LARGE_BYTES);
}

/* Adds the encoded size of a command in a backlog to its work. */
void pacing_weigh(struct proposal *op);

struct pacing_class *pacing_class_of(struct pacing *pacing, const struct proposal *op);

/* Queues the held commands whose turn has come. */
void pacing_release(struct proposals *m, uint64_t now_ms);

/* A command's time is over. True: it starts again, because the command is in a backlog
 * that has advanced meanwhile. */
bool pacing_renews(struct proposals *m, struct proposal *op, uint64_t now_ms);

/* A long command, from any member, has paused and will continue. */
void pacing_busy(struct proposals *m);

/* A command with work is about to be decided. */
void pacing_decided(struct proposals *m, const struct proposal *op);

uint64_t pacing_deadline_ms(const struct pacing *pacing);

#endif
