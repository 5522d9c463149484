/* Tracks long-lived authenticated calls (watches, keep-alives, lock waits) by user. A
 * password change cancels the calls authenticated with the old password. Deleting a user
 * cancels all of that user's calls.
 *
 * user_streams_register adds a call once its user is known, and authn.h reports changes
 * to users. A revoked call satisfies user_stream_is_revoked and is returned by
 * user_streams_next_revoked until the caller cancels it. Nothing can fail. Loop thread
 * only. */
#ifndef KVD_NODE_AUTH_USER_STREAMS_H
#define KVD_NODE_AUTH_USER_STREAMS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/list.h"
#include "base/map.h"

struct kv;
struct stream_group;

/* One authenticated call. Embedded in the call and initially zeroed. */
struct user_stream {
    struct stream_group *stream_group; /* private; NULL if not registered */
    struct list link;
};

struct user_streams {
    struct map by_user; /* private: valid parties, by user */
    struct list in;     /* private: valid parties */
    struct list out;    /* private: revoked parties */
};

void user_streams_init(struct user_streams *user_streams);
void user_streams_close(struct user_streams *user_streams); /* must be empty */

/* with_token is true for password authentication and false for a client certificate.
 * revision is the current auth revision. An already registered call keeps its user. */
void user_streams_register(struct user_streams *user_streams,
                           struct user_stream *user_stream, const char *user,
                           bool with_token, uint64_t revision);
void user_streams_unregister(struct user_streams *user_streams,
                             struct user_stream *user_stream); /* idempotent */

/* Returns NULL if the call is not registered. Valid until user_streams_unregister. */
const char *user_stream_user(const struct user_stream *user_stream);
bool user_stream_is_revoked(const struct user_stream *user_stream);

/* Revokes a user's calls after a password change, or after deletion (is_deleted). */
void user_streams_revoke(struct user_streams *user_streams, const char *user,
                         bool is_deleted);

/* Rechecks all calls after a snapshot replaced the state, which reports no individual
 * changes. */
void user_streams_recheck(struct user_streams *user_streams, const struct kv *kv);

/* Returns a revoked call, or NULL. Canceling the call unregisters it. */
struct user_stream *user_streams_next_revoked(const struct user_streams *user_streams);

#endif
