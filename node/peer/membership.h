/* The cluster's members: IDs, names, peer URLs, and which one is this member. The list is
 * replaced as a whole at run time. Each member keeps its slot (`place`) in the per-member
 * arrays of other modules. */
#ifndef KVD_NODE_PEER_MEMBERSHIP_H
#define KVD_NODE_PEER_MEMBERSHIP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/limits.h"
#include "node/config/config.h"

struct member {
    uint64_t id;
    unsigned place; /* stable slot in per-member arrays, below LIMIT_MEMBERS */
    bool learner;   /* has no vote */
    char *name;     /* "" until its first start */
    struct config_urls peer_urls;
    /* Additional URLs, reported by the member itself or by a peer, or taken from
     * --initial-cluster, for members that moved. Not sorted. */
    struct config_urls other_urls;
};

struct membership {
    struct member items[LIMIT_MEMBERS]; /* sorted by id */
    size_t n;
    uint64_t cluster_id;
    uint64_t self; /* this member's id */
};

/* Builds the list from --initial-cluster. Returns ERR_INVALID if two members have the
 * same URLs or this member is not listed. */
int membership_init(struct membership *out, const struct config *config, struct err *err);
void membership_close(struct membership *m);

/* Adds a member and copies its name and URLs. The member must be new and the list must
 * not be full. Its slot is its position in the list. */
struct member *membership_add(struct membership *m, uint64_t id, const char *name,
                              const struct config_urls *peer_urls);

/* Removes a member, which must be in the list. */
void membership_remove(struct membership *m, uint64_t id);

/* Moves the members of next into the list and leaves next empty. Remaining members keep
 * their slots. Returns a bit mask of the slots that have a new member, whose per-member
 * data must be reset. Invalidates pointers to members. */
unsigned membership_replace(struct membership *m, struct membership *next);

/* Records an additional URL for the member. Returns its index for member_url. */
size_t membership_note_url(struct membership *m, uint64_t id, const char *url);

/* Cycles through both URL lists by index. Returns NULL if the member has no URL. */
const struct config_url *member_url(const struct member *member, size_t number);

/* NULL for an unknown id. */
const struct member *membership_find(const struct membership *m, uint64_t id);

size_t membership_voters(const struct membership *m);

/* The number of voters that form a quorum. */
static inline size_t membership_quorum(const struct membership *m)
{
    return membership_voters(m) / 2 + 1;
}

#endif
