/* Client-facing limits: the value of each limit and the number of rejections it caused.
 * /metrics exports them as kvd_refused_limit and kvd_refused_total. */
#ifndef KVD_NODE_METRICS_LIMITS_H
#define KVD_NODE_METRICS_LIMITS_H

#include <stddef.h>
#include <stdint.h>

#include "node/config/config.h"

enum limit_kind {
    LIMIT_KIND_CONNECTIONS, /* a connection was evicted or rejected */
    LIMIT_KIND_STREAMS,
    LIMIT_KIND_USER_CALLS,
    LIMIT_KIND_MEMORY,
    LIMIT_KIND_RATE,
    LIMIT_KIND_USER_RATE,
    LIMIT_KIND_REQUEST_BYTES,
    LIMIT_KIND_HEADER_BYTES,
    LIMIT_KIND_REPLY_BYTES,
    LIMIT_KIND_OPERATIONS,
    LIMIT_KIND_WORK,
    LIMIT_KIND_COMMANDS, /* waiting for the Raft log */
    LIMIT_KIND_SPACE,
    LIMIT_KIND_STREAM_WATCHES,
    LIMIT_KIND_CONNECTION_WATCHES,
    LIMIT_KIND_WATCHES,
    LIMIT_KIND_WATCHED_BYTES,
    LIMIT_KIND_KEEP_ALIVES,
    LIMIT_KIND_SNAPSHOTS,
    LIMIT_KIND_PASSWORDS,       /* waiting for verification */
    LIMIT_KIND_WRONG_PASSWORD,  /* burst allowed per user and address */
    LIMIT_KIND_GUESSES,         /* attempts throttled after that burst */
    LIMIT_KIND_PASSWORD_LENGTH, /* a minimum */
    LIMIT_NKINDS,
};

struct limits {
    uint64_t refused[LIMIT_NKINDS];
    uint64_t highest[LIMIT_NKINDS]; /* 0: no limit */
};

void limits_init(struct limits *limits, const struct config *config,
                 size_t connections_max);

/* Returns the value of the "reason" label, such as "connections". */
const char *limit_name(enum limit_kind kind);

static inline void limits_refuse(struct limits *limits, enum limit_kind kind)
{
    limits->refused[kind]++;
}

#endif
