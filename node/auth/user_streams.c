#include "node/auth/user_streams.h"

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
    struct list link;        /* in user_streams.in or .out */
    struct list members;
    uint64_t revision; /* auth revision when the last call was registered */
    bool with_token;
    bool is_revoked;
    char user[];
};

void user_streams_init(struct user_streams *user_streams)
{
    *user_streams = (struct user_streams){0};
    list_init(&user_streams->in);
    list_init(&user_streams->out);
}

void user_streams_close(struct user_streams *user_streams)
{
    CHECK(user_streams->by_user.n == 0 && list_empty(&user_streams->out));
    map_close(&user_streams->by_user);
}

/* ---- groups ---- */

static uint64_t hash_of(const struct user_streams *user_streams, const char *user)
{
    return map_hash_bytes(&user_streams->by_user, slice_str(user));
}

static struct stream_group *find(const struct user_streams *user_streams,
                                 const char *user, bool with_token)
{
    for (struct map_link *at =
             map_first(&user_streams->by_user, hash_of(user_streams, user));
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

static struct stream_group *add(struct user_streams *user_streams, const char *user,
                                bool with_token)
{
    size_t size = strlen(user) + 1;
    struct stream_group *stream_group = mem_zero(sizeof(*stream_group) + size);

    memcpy(stream_group->user, user, size);
    stream_group->with_token = with_token;
    list_init(&stream_group->members);
    list_add_tail(&user_streams->in, &stream_group->link);
    map_add(&user_streams->by_user, &stream_group->by_user, hash_of(user_streams, user));
    return stream_group;
}

static void revoke_group(struct user_streams *user_streams,
                         struct stream_group *stream_group)
{
    if (stream_group != NULL) {
        map_remove(&user_streams->by_user, &stream_group->by_user);
        stream_group->is_revoked = true;
        list_del(&stream_group->link);
        list_add_tail(&user_streams->out, &stream_group->link);
    }
}

/* ---- calls ---- */

void user_streams_register(struct user_streams *user_streams,
                           struct user_stream *user_stream, const char *user,
                           bool with_token, uint64_t revision)
{
    struct stream_group *stream_group;

    if (user_stream->stream_group != NULL) {
        return;
    }
    stream_group = find(user_streams, user, with_token);
    if (stream_group == NULL) {
        stream_group = add(user_streams, user, with_token);
    }
    stream_group->revision = revision;
    user_stream->stream_group = stream_group;
    list_add_tail(&stream_group->members, &user_stream->link);
}

void user_streams_unregister(struct user_streams *user_streams,
                             struct user_stream *user_stream)
{
    struct stream_group *stream_group = user_stream->stream_group;

    if (stream_group == NULL) {
        return;
    }
    user_stream->stream_group = NULL;
    list_del(&user_stream->link);
    if (list_empty(&stream_group->members)) {
        if (!stream_group->is_revoked) {
            map_remove(&user_streams->by_user, &stream_group->by_user);
        }
        list_del(&stream_group->link);
        free(stream_group);
    }
}

const char *user_stream_user(const struct user_stream *user_stream)
{
    return user_stream->stream_group != NULL ? user_stream->stream_group->user : NULL;
}

bool user_stream_is_revoked(const struct user_stream *user_stream)
{
    return user_stream->stream_group != NULL && user_stream->stream_group->is_revoked;
}

/* ---- revocation ---- */

void user_streams_revoke(struct user_streams *user_streams, const char *user,
                         bool is_deleted)
{
    revoke_group(user_streams, find(user_streams, user, true));
    if (is_deleted) {
        revoke_group(user_streams, find(user_streams, user, false));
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

void user_streams_recheck(struct user_streams *user_streams, const struct kv *kv)
{
    LIST_FOREACH_SAFE (at, &user_streams->in) {
        struct stream_group *stream_group = container_of(at, struct stream_group, link);

        if (must_revoke(stream_group, kv)) {
            revoke_group(user_streams, stream_group);
        }
    }
}

struct user_stream *user_streams_next_revoked(const struct user_streams *user_streams)
{
    const struct stream_group *stream_group;

    if (list_empty(&user_streams->out)) {
        return NULL;
    }
    stream_group = container_of(user_streams->out.next, struct stream_group, link);
    return container_of(stream_group->members.next, struct user_stream, link);
}
