/* What link_pool.c and link_dial.c share. All of it belongs to the I/O thread. */
#ifndef KVD_LIB_LINK_POOL_PRIVATE_H
#define KVD_LIB_LINK_POOL_PRIVATE_H

#include "cli/lib/link_pool.h"
#include "cli/lib/member_query.h"

/* A client that ends soon does not ask for the members, and the clients of a failed
 * member do not all ask at once: each pause is up to twice as long. */
#define REFRESH_FIRST_MS 1000
#define REFRESH_AGAIN_MS 30000

enum role {
    ROLE_JOINING,  /* dialing, logging in or being checked */
    ROLE_PARKED,   /* it could not join in its round, and continues in the next */
    ROLE_SHARED,   /* for all calls */
    ROLE_RESERVED, /* for renewals and releases */
    ROLE_RETIRED,
};

struct pooled {
    struct list in_pool;
    struct link *link;
    enum role role;
    struct login login;
    struct member_query query;
    int64_t dialed_ms;
    int64_t tried_ms; /* when the current round turned to it */
    int64_t ready_ms;
    uint64_t history; /* of the lineage, when it was admitted */
    bool foreign;     /* it has turned out to lead to another cluster */
    bool local_only;  /* the member had no quorum when it was checked */
    bool superseded;  /* another member serves the client now */
    bool identified;  /* it was asked for the timelines */
    bool discovers;   /* the member list follows the running query */
    bool may_log_in;  /* once for each refresh, if its token is rejected */
};

struct link_pool {
    struct io *io;
    const struct io_options *options;
    struct list wants;
    struct list links; /* oldest first */
    struct servers servers;
    struct io_task refresh;
    struct last_token token;
    struct io_want successor; /* finds a member for the streams on retired links */

    struct lineage lineage;
    _Atomic uint64_t history;     /* a copy for other threads */
    struct err rejection;         /* of a certificate in this round; code 0: none */
    bool long_running;            /* a wait or stream was opened */
    char last[ENDPOINT_TEXT_MAX]; /* the endpoint that served last */
    bool orphaned;                /* the last round found no member of the cluster */
    int64_t key_refused_ms;       /* first, since a link was admitted; 0: never */

    int n_searches;        /* rounds without a link in use, in quick succession */
    int64_t searched_ms;   /* when the last of them ended */
    int64_t resume_ms;     /* waits and streams begin no round before */
    int n_slow_handshakes; /* that timed out since a link was admitted */

    uint64_t round;
    bool round_began;
    struct io_failure failure; /* of this round */
    size_t n_not_refused;      /* servers that failed without a final refusal */
    bool member_answered;      /* one that may be a member could not serve */
};

static inline struct pooled *pooled_of(const struct list *at)
{
    return container_of(at, struct pooled, in_pool);
}

static inline struct io_want *want_of(const struct list *at)
{
    return container_of(at, struct io_want, link);
}

static inline bool is_in_use(const struct pooled *one)
{
    return one->role == ROLE_SHARED || one->role == ROLE_RESERVED;
}

static inline bool is_logging_in(const struct link_pool *pool, const struct pooled *one)
{
    return io_has_login(pool->io) && one->login.state != LOGIN_DONE;
}

/* ---- link_pool.c ---- */

size_t link_pool_count(const struct link_pool *pool, enum role role);
struct pooled *link_pool_find_in_use(const struct link_pool *pool,
                                     const struct link *link);

/* Ends the streams that it still has. */
void link_pool_drop(struct pooled *one);

/* Returns the link for a want, which may still be logging in, or NULL. */
struct pooled *link_pool_choose(const struct link_pool *pool, const struct io_want *want);

/* Whether a want has no link. priority: only renewals and releases count. */
bool link_pool_lacks_link(const struct link_pool *pool, bool priority);

bool link_pool_has_local_want(const struct link_pool *pool);
void link_pool_retire_all(struct link_pool *pool);
void link_pool_ask(struct link_pool *pool, struct pooled *one, enum query_step step);

/* Judges the answer to the link's query, and adopts the cluster if it is acceptable.
 *
 * Without timelines, a restore looks like any other cluster. It is assumed when the
 * endpoint that served last has a new cluster ID and no old member can be found. */
bool link_pool_accept_cluster(struct link_pool *pool, struct pooled *one,
                              struct io_failure *why);

/* Returns a random time below limit_ms. */
int64_t link_pool_jitter_ms(int64_t limit_ms);

void link_pool_refresh_later(struct link_pool *pool, int64_t pause_ms);
void link_pool_tend_login(struct link_pool *pool, struct pooled *one, int64_t now_ms);

/* ---- link_dial.c ---- */

void link_dial_begin_round(struct link_pool *pool);

/* Tells the wants that have waited since the round began. */
void link_dial_fail_round(struct link_pool *pool);

/* A further link goes to the member in use, whatever its rank. */
void link_dial_next(struct link_pool *pool, int64_t now_ms);

/* When to dial the next server; INT64_MAX: not at all. */
int64_t link_dial_due_ms(const struct link_pool *pool);

/* When link_dial_tend must look at a joining or parked link; INT64_MAX: never. */
int64_t link_dial_tend_ms(const struct link_pool *pool, const struct pooled *one);
void link_dial_tend(struct link_pool *pool, struct pooled *one, int64_t now_ms);

#endif
