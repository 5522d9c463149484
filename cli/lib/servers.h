/* The servers that a client may connect to: the configured endpoints, followed by client
 * URLs discovered from the cluster as a fallback. Used only on the I/O thread. */
#ifndef KVD_LIB_SERVERS_H
#define KVD_LIB_SERVERS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/limits.h"
#include "cli/lib/endpoint.h"
#include "rpc.pb-c.h"

#define SERVERS_LEARNED_MAX (2 * LIMIT_MEMBERS)

struct servers {
    struct endpoint *given;
    size_t n_given;
    size_t next_given; /* where the next round starts */
    struct endpoint learned[SERVERS_LEARNED_MAX];
    size_t n_learned;
    size_t next_learned;
    uint64_t cluster_id; /* of the discovered servers */
    bool tls;            /* true if any configured endpoint uses TLS */
};

/* The endpoints are copied. */
void servers_open(struct servers *servers, const struct endpoint *given, size_t n,
                  bool tls);
void servers_close(struct servers *servers);

size_t servers_count(const struct servers *servers);

/* Returns the n-th server of a round. servers_learn can change the result. */
const struct endpoint *servers_at(const struct servers *servers, size_t n);
bool servers_is_given(const struct servers *servers, const struct endpoint *ep);

/* Records a failure of ep: the next round starts after it. */
void servers_leave(struct servers *servers, const struct endpoint *ep);

/* Replaces the discovered servers with those in list. Skips URLs that would lead to
 * another host from this client, and URLs that differ from the configured endpoints in
 * their use of TLS. */
void servers_learn(struct servers *servers, const struct endpoint *from,
                   const Etcdserverpb__MemberListResponse *list);

#endif
