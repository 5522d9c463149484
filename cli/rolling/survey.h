/* The condition of every member at one moment, from new connections to each of them.
 * A member that cannot be asked is unhealthy; that is no error. */
#ifndef KVD_CLI_ROLLING_SURVEY_H
#define KVD_CLI_ROLLING_SURVEY_H

#include "cli/session.h"

struct surveyed {
    uint64_t id;
    const char *name;  /* empty: it has never started */
    const char *label; /* its name or ID, safe to print */
    const char *host;  /* without brackets or port; empty: it has none */
    bool learner;
    const char *problem; /* NULL: it serves and, if it is a voter, has caught up */
    const struct endpoint *endpoint; /* at which it responded, or NULL */
    uint64_t applied_index;
    const char *version; /* of kvd; NULL: unknown, like the uptime */
    int64_t uptime_ms;
    int64_t asked_ms; /* local monotonic time, just before it reported its uptime */
};

struct survey {
    struct arena arena;
    uint64_t cluster;
    struct surveyed *members; /* by name */
    size_t n;
    const struct surveyed *leader; /* NULL: none responded */
    uint64_t commit_index;         /* the leader's, after the survey began */
    const char *foreign;           /* a given endpoint of another cluster, or NULL */
};

/* Fails if no member responds. Close the survey in any case. */
int survey_take(struct survey *out, struct session *session, struct err *err);
void survey_close(struct survey *survey);

/* Adds the voters' endpoints to the session's, so that later surveys do not depend on
 * the members that the user named. */
void survey_remember(const struct survey *survey, struct session *session);

#endif
