#include "node/auth/guests.h"

#include <stdlib.h>
#include <string.h>

#include "api/cluster_version.h"
#include "base/check.h"
#include "base/mem.h"
#include "kv/auth/auth.h"

/* All who were let in for a user by the same means. Most users have one or two streams on
 * a member, some have a hundred thousand. */
struct party {
    struct map_link by_user; /* while it is in */
    struct list link;        /* in guests->in or guests->out */
    struct list members;
    uint64_t revision; /* of users and roles when the last one was let in */
    bool with_token;
    bool is_revoked;
    char user[];
};

void guests_init(struct guests *guests)
{
    *guests = (struct guests){0};
    list_init(&guests->in);
    list_init(&guests->out);
}

void guests_close(struct guests *guests)
{
    CHECK(guests->by_user.n == 0 && list_empty(&guests->out));
    map_close(&guests->by_user);
}

/* ---- parties ---- */

static uint64_t hash_of(const struct guests *guests, const char *user)
{
    return map_hash_bytes(&guests->by_user, slice_str(user));
}

static struct party *find(const struct guests *guests, const char *user, bool with_token)
{
    for (struct map_link *at = map_first(&guests->by_user, hash_of(guests, user));
         at != NULL; at = map_next(at)) {
        struct party *party = container_of(at, struct party, by_user);

        if (party->with_token == with_token && strcmp(party->user, user) == 0) {
            return party;
        }
    }
    return NULL;
}

static struct party *add(struct guests *guests, const char *user, bool with_token)
{
    size_t size = strlen(user) + 1;
    struct party *party = mem_zero(sizeof(*party) + size);

    memcpy(party->user, user, size);
    party->with_token = with_token;
    list_init(&party->members);
    list_add_tail(&guests->in, &party->link);
    map_add(&guests->by_user, &party->by_user, hash_of(guests, user));
    return party;
}

static void revoke_party(struct guests *guests, struct party *party)
{
    if (party != NULL) {
        map_remove(&guests->by_user, &party->by_user);
        party->is_revoked = true;
        list_del(&party->link);
        list_add_tail(&guests->out, &party->link);
    }
}

/* ---- guests ---- */

void guests_register(struct guests *guests, struct guest *guest, const char *user,
                     bool with_token, uint64_t revision)
{
    struct party *party;

    if (guest->party != NULL) {
        return;
    }
    party = find(guests, user, with_token);
    if (party == NULL) {
        party = add(guests, user, with_token);
    }
    party->revision = revision;
    guest->party = party;
    list_add_tail(&party->members, &guest->link);
}

void guests_unregister(struct guests *guests, struct guest *guest)
{
    struct party *party = guest->party;

    if (party == NULL) {
        return;
    }
    guest->party = NULL;
    list_del(&guest->link);
    if (list_empty(&party->members)) {
        if (!party->is_revoked) {
            map_remove(&guests->by_user, &party->by_user);
        }
        list_del(&party->link);
        free(party);
    }
}

const char *guest_user(const struct guest *guest)
{
    return guest->party != NULL ? guest->party->user : NULL;
}

bool guest_is_revoked(const struct guest *guest)
{
    return guest->party != NULL && guest->party->is_revoked;
}

/* ---- whose rights end ---- */

void guests_revoke(struct guests *guests, const char *user, bool is_gone)
{
    revoke_party(guests, find(guests, user, true));
    if (is_gone) {
        revoke_party(guests, find(guests, user, false));
    }
}

/* This member was told of all that it had applied, so what it was not told of is younger
 * than everybody who was let in here. */
static bool is_over(const struct party *party, const struct kv *kv)
{
    struct kv_auth_user user;

    if (!kv_auth_find_user(kv, party->user, &user)) {
        return true;
    }
    if (kv_cluster_version(kv) < CLUSTER_VERSION_5) { /* nobody knows */
        return party->with_token && kv_auth_enabled(kv);
    }
    return party->with_token && user.made > party->revision;
}

void guests_recheck(struct guests *guests, const struct kv *kv)
{
    LIST_FOREACH_SAFE (at, &guests->in) {
        struct party *party = container_of(at, struct party, link);

        if (is_over(party, kv)) {
            revoke_party(guests, party);
        }
    }
}

struct guest *guests_next_revoked(const struct guests *guests)
{
    const struct party *party;

    if (list_empty(&guests->out)) {
        return NULL;
    }
    party = container_of(guests->out.next, struct party, link);
    return container_of(party->members.next, struct guest, link);
}
