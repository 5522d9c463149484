/* Decides from a survey which member kvctl member each visits next, and whether that is
 * safe. No I/O. */
#ifndef KVD_CLI_ROLLING_ROUNDS_H
#define KVD_CLI_ROLLING_ROUNDS_H

#include "cli/rolling/survey.h"

struct visit {
    uint64_t id;
    const char *name;
    bool skipped;
};

struct rounds {
    struct arena *arena;
    bool allow_downtime;  /* of a cluster with one or two voters */
    struct visit *visits; /* finished and skipped members */
    size_t n;
};

/* Records that the member is finished or skipped. */
void rounds_add(struct rounds *rounds, const struct survey *survey,
                const struct surveyed *member, bool skipped);

/* Finds a member by ID or, if that ID is no longer listed, by name: a member that rejoins
 * gets a new ID. Returns NULL if it was removed. */
const struct surveyed *rounds_find(const struct survey *survey, uint64_t id,
                                   const char *name);

/* Returns the member's name, or "" if another member has it too. */
const char *rounds_unique_name(const struct survey *survey,
                               const struct surveyed *member);

bool rounds_is_pending(const struct rounds *rounds, const struct survey *survey,
                       const struct surveyed *member);

/* Returns the pending member that is safest to stop, or NULL: an unhealthy one, a
 * learner, a follower, and last the leader. */
const struct surveyed *rounds_next(const struct rounds *rounds,
                                   const struct survey *survey);

/* Returns ERR_REFUSED unless there is a leader, all finished members are healthy, and the
 * healthy voters other than `member` form a quorum. `member` may be NULL. */
int rounds_check(const struct rounds *rounds, const struct survey *survey,
                 const struct surveyed *member, struct err *err);

/* Returns a healthy voter to take over from the leader, preferably a finished one; or
 * NULL. */
const struct surveyed *rounds_successor(const struct rounds *rounds,
                                        const struct survey *survey);

size_t rounds_count_voters(const struct survey *survey);

#endif
