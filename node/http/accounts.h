/* What each user holds of the budgets that a member's clients share, so that no user can
 * exhaust one of them for the others (wire/pool.h has the rule). Without authentication
 * all clients share the anonymous account, to which that rule does not apply.
 *
 * An account exists while connections or calls hold it. Nothing can fail. Loop thread
 * only. */
#ifndef KVD_NODE_HTTP_ACCOUNTS_H
#define KVD_NODE_HTTP_ACCOUNTS_H

#include <stdbool.h>
#include <stddef.h>

#include "base/list.h"
#include "base/map.h"

struct account {
    struct accounts *all;
    const char *user; /* NULL: anonymous */
    size_t received;  /* bytes of its connections, in the pools of wire_memory */
    size_t unsent;
    size_t oversized; /* bytes of replies that did not fit in the pool */
    size_t n_calls;   /* open */
    size_t n_watchers;
    size_t watched_bytes; /* of their keys */
    size_t n_commands;    /* that wait for the Raft log */
    size_t command_bytes;
    struct list flows; /* its connections, oldest first */
    size_t n_flows;
    struct list long_reads;  /* of which only the first proceeds */
    struct map_link by_user; /* private, as below */
    size_t holds;
};

struct accounts {
    struct account anonymous;
    struct account *crowded; /* has the most connections, if any has most of them */
    size_t oversized;        /* of all accounts */
    size_t n_oversized;      /* accounts that have any */
    struct map by_user;      /* private */
};

void accounts_init(struct accounts *accounts);
void accounts_close(struct accounts *accounts); /* none may be held */

/* Finds or creates the account of a user, and holds it. user may be NULL. */
struct account *accounts_hold(struct accounts *accounts, const char *user);
struct account *account_hold(struct account *account);
void account_drop(struct account *account); /* accepts NULL */

bool account_is_of(const struct account *account, const char *user);

/* Whether the account, which holds own of a budget, may take more of it. */
bool account_may_grow(const struct account *account, size_t own, size_t used, size_t max);

/* A part of its oversized replies grows, or shrinks, to that many bytes. */
void account_set_oversized(struct account *account, size_t *part, size_t bytes);

#endif
