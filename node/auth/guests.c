#include "node/auth/guests.h"

#include <stdlib.h>
#include <string.h>

#include "api/cluster_version.h"
#include "base/check.h"
#include "base/mem.h"
#include "kv/auth/auth.h"

/* The calls of one user that were authenticated by the same method. Most users have one
 * or two streams on a member, but some have a hundred thousand. */
struct stream_group {
    struct map_link by_user; /* unless revoked */
    struct list link;        /* in guests->in or guests->out */
    struct list members;
    uint64_t revision; /* auth revision when the last call was registered */
    bool with_token;
    bool is_revoked;
    char user[];
};

void user_streams_init(struct guests *guests)
{
    *guests = (struct guests){0};
    list_init(&guests->in);
    list_init(&guests->out);
}

void user_streams_close(struct guests *guests)
{
    CHECK(guests->by_user.n == 0 && list_empty(&guests->out));
    map_close(&guests->by_user);
}

/* ---- groups ---- */

static uint64_t hash_of(const struct guests *guests, const char *user)
{
    return map_hash_bytes(&guests->by_user, slice_str(user));
}

static struct stream_group *find(const struct guests *guests, const char *user,
                                 bool with_token)
{
    for (struct map_link *at = map_first(&guests->by_user, hash_of(guests, user));
         at != NULL; at = map_next(at)) {
        struct stream_group *stream_group =
            container_of(at, struct stream_group, by_user);

        if (stream_group->with_token == with_token &&
            strcmp(stream_group->user, user) == 0) {
            return stream_group;
        }
    }
    return NULL;
}

static struct stream_group *add(struct guests *guests, const char *user, bool with_token)
{
    size_t size = strlen(user) + 1;
    struct stream_group *stream_group = mem_zero(sizeof(*stream_group) + size);

    memcpy(stream_group->user, user, size);
    stream_group->with_token = with_token;
    list_init(&stream_group->members);
    list_add_tail(&guests->in, &stream_group->link);
    map_add(&guests->by_user, &stream_group->by_user, hash_of(guests, user));
    return stream_group;
}

static void revoke_group(struct guests *guests, struct stream_group *stream_group)
{
    if (stream_group != NULL) {
        map_remove(&guests->by_user, &stream_group->by_user);
        stream_group->is_revoked = true;
        list_del(&stream_group->link);
        list_add_tail(&guests->out, &stream_group->link);
    }
}

/* ---- calls ---- */

void user_streams_register(struct guests *guests, struct guest *guest, const char *user,
                           bool with_token, uint64_t revision)
{
    struct stream_group *stream_group;

    if (guest->stream_group != NULL) {
        return;
    }
    stream_group = find(guests, user, with_token);
    if (stream_group == NULL) {
        stream_group = add(guests, user, with_token);
    }
    stream_group->revision = revision;
    guest->stream_group = stream_group;
    list_add_tail(&stream_group->members, &guest->link);
}

void guests_unregister(struct guests *guests, struct guest *guest)
{
    struct stream_group *stream_group = guest->stream_group;

    if (stream_group == NULL) {
        return;
    }
    guest->stream_group = NULL;
    list_del(&guest->link);
    if (list_empty(&stream_group->members)) {
        if (!stream_group->is_revoked) {
            map_remove(&guests->by_user, &stream_group->by_user);
        }
        list_del(&stream_group->link);
        free(stream_group);
    }
}

const char *user_stream_user(const struct guest *guest)
{
    return guest->stream_group != NULL ? guest->stream_group->user : NULL;
}

bool user_stream_is_revoked(const struct guest *guest)
{
    return guest->stream_group != NULL && guest->stream_group->is_revoked;
}

/* ---- revocation ---- */

void user_streams_revoke(struct guests *guests, const char *user, bool is_deleted)
{
    revoke_group(guests, find(guests, user, true));
    if (is_deleted) {
        revoke_group(guests, find(guests, user, false));
    }
}

/* Every change that this member applied was reported, so an unreported change is newer
 * than all calls registered here. */
static bool must_revoke(const struct stream_group *stream_group, const struct kv *kv)
{
    struct kv_auth_user user;

    if (!kv_auth_find_user(kv, stream_group->user, &user)) {
        return true;
    }
    if (kv_cluster_version(kv) < CLUSTER_VERSION_5) { /* no password revisions yet */
        return stream_group->with_token && kv_auth_enabled(kv);
    }
    return stream_group->with_token && user.made > stream_group->revision;
}

void user_streams_recheck(struct guests *guests, const struct kv *kv)
{
    LIST_FOREACH_SAFE (at, &guests->in) {
        struct stream_group *stream_group = container_of(at, struct stream_group, link);

        if (must_revoke(stream_group, kv)) {
            revoke_group(guests, stream_group);
        }
    }
}

struct guest *user_streams_next_revoked(const struct guests *guests)
{
    const struct stream_group *stream_group;

    if (list_empty(&guests->out)) {
        return NULL;
    }
    stream_group = container_of(guests->out.next, struct stream_group, link);
    return container_of(stream_group->members.next, struct guest, link);
}
