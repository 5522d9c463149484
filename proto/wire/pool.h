/* Memory that the clients of a member share. A connection may hold more as long as it
 * holds less than what is free, so that some that take all they can leave room for others
 * (Choudhury and Hahne, "Dynamic Queue Length Thresholds for Shared-Memory Packet
 * Switches", 1998). All connections of one user together may hold three times what is
 * free, which leaves a quarter to other users. A connection that holds little is always
 * served. Loop thread only. */
#ifndef KVD_WIRE_POOL_H
#define KVD_WIRE_POOL_H

#include <stdbool.h>
#include <stddef.h>

#include "base/limits.h"

#define POOL_USER_FACTOR 3

struct pool {
    size_t held;   /* by all clients */
    size_t max;    /* passed only by what was begun below it */
    size_t excess; /* of held: what users hold beyond their maximum */
};

/* One connection's part of a pool. Initially zeroed. */
struct pool_share {
    size_t own;
    size_t *user; /* total of the connections of its user; NULL: it is anonymous */
};

/* The rule for users, for any budget that they share. */
static inline bool pool_user_may_grow(size_t own, size_t left)
{
    return own / POOL_USER_FACTOR < left;
}

static inline size_t pool_excess_of(const struct pool *pool, size_t user)
{
    size_t user_max = pool->max - pool->max / (POOL_USER_FACTOR + 1);

    return user > user_max ? user - user_max : 0;
}

/* change is modulo 2^64, so that it can also subtract. */
static inline void pool_charge_user(struct pool *pool, size_t *user, size_t change)
{
    if (user != NULL) {
        pool->excess +=
            pool_excess_of(pool, *user + change) - pool_excess_of(pool, *user);
        *user += change;
    }
}

/* A part of what a connection holds grows, or shrinks, to that many bytes. */
static inline void pool_set(struct pool *pool, struct pool_share *share, size_t *part,
                            size_t bytes)
{
    size_t change = bytes - *part;

    *part = bytes;
    share->own += change;
    pool->held += change;
    pool_charge_user(pool, share->user, change);
}

/* Charges what the connection holds to another user, or to none. */
static inline void pool_move(struct pool *pool, struct pool_share *share, size_t *user)
{
    pool_charge_user(pool, share->user, -share->own);
    share->user = user;
    pool_charge_user(pool, share->user, share->own);
}

/* A user that overshoots does not reduce what is free for the others. */
static inline size_t pool_left(const struct pool *pool)
{
    size_t counted = pool->held - pool->excess;

    return counted < pool->max ? pool->max - counted : 0;
}

static inline size_t pool_user_held(const struct pool_share *share)
{
    return share->user != NULL ? *share->user : 0;
}

/* A connection may hold own bytes while its user holds user bytes. */
static inline bool pool_allows(const struct pool *pool, size_t own, size_t user)
{
    size_t left = pool_left(pool);

    return own <= LIMIT_CLIENT_SMALL || (own <= left && pool_user_may_grow(user, left));
}

/* The most that a connection may add in one piece: as much again then remains for other
 * connections, also for those of its user. */
static inline size_t pool_room(const struct pool *pool, const struct pool_share *share)
{
    size_t left = pool_left(pool);
    size_t user = pool_user_held(share) / POOL_USER_FACTOR;
    size_t for_own = left > share->own ? left - share->own : 0;
    size_t for_user =
        left > user ? (left - user) / (POOL_USER_FACTOR + 1) * POOL_USER_FACTOR : 0;

    return (for_own < for_user ? for_own : for_user) / 2;
}

/* Some hold so much that others are refused what they ask. */
static inline bool pool_is_short(const struct pool *pool)
{
    return pool->held > pool->max / 2;
}

#endif
