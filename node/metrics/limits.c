#include "node/metrics/limits.h"

#include <string.h>

#include "base/check.h"
#include "base/limits.h"

const char *limit_name(enum limit_kind kind)
{
    static const char *const names[LIMIT_NKINDS] = {
        [LIMIT_KIND_CONNECTIONS] = "connections",
        [LIMIT_KIND_STREAMS] = "streams",
        [LIMIT_KIND_USER_CALLS] = "user_calls",
        [LIMIT_KIND_MEMORY] = "memory_bytes",
        [LIMIT_KIND_RATE] = "rate",
        [LIMIT_KIND_USER_RATE] = "user_rate",
        [LIMIT_KIND_REQUEST_BYTES] = "request_bytes",
        [LIMIT_KIND_HEADER_BYTES] = "header_bytes",
        [LIMIT_KIND_REPLY_BYTES] = "reply_bytes",
        [LIMIT_KIND_OPERATIONS] = "operations",
        [LIMIT_KIND_WORK] = "work_bytes",
        [LIMIT_KIND_COMMANDS] = "commands",
        [LIMIT_KIND_SPACE] = "space_bytes",
        [LIMIT_KIND_STREAM_WATCHES] = "stream_watches",
        [LIMIT_KIND_CONNECTION_WATCHES] = "connection_watches",
        [LIMIT_KIND_WATCHES] = "watches",
        [LIMIT_KIND_WATCHED_BYTES] = "watched_bytes",
        [LIMIT_KIND_KEEP_ALIVES] = "keep_alives",
        [LIMIT_KIND_SNAPSHOTS] = "snapshots",
        [LIMIT_KIND_PASSWORDS] = "passwords",
        [LIMIT_KIND_WRONG_PASSWORD] = "wrong_password",
        [LIMIT_KIND_GUESSES] = "guesses",
        [LIMIT_KIND_PASSWORD_LENGTH] = "password_length",
    };

    CHECK(kind < LIMIT_NKINDS);
    return names[kind];
}

void limits_init(struct limits *limits, const struct config *config,
                 size_t connections_max)
{
    const uint64_t highest[LIMIT_NKINDS] = {
        [LIMIT_KIND_CONNECTIONS] = connections_max,
        [LIMIT_KIND_STREAMS] = config->max_streams,
        [LIMIT_KIND_USER_CALLS] = config->max_user_calls,
        [LIMIT_KIND_MEMORY] = config->request_memory_bytes,
        [LIMIT_KIND_RATE] = config->rate_limit,
        [LIMIT_KIND_USER_RATE] = config->user_rate_limit,
        [LIMIT_KIND_REQUEST_BYTES] = config->max_request_bytes,
        [LIMIT_KIND_HEADER_BYTES] = LIMIT_HEADER_BYTES,
        [LIMIT_KIND_REPLY_BYTES] = config_response_size_max(config),
        [LIMIT_KIND_OPERATIONS] = config->max_txn_ops,
        [LIMIT_KIND_WORK] = LIMIT_WORK_BYTES,
        [LIMIT_KIND_COMMANDS] = LIMIT_PENDING_CALLS,
        [LIMIT_KIND_SPACE] = (uint64_t)config->quota_bytes,
        [LIMIT_KIND_STREAM_WATCHES] = LIMIT_STREAM_WATCHERS,
        [LIMIT_KIND_CONNECTION_WATCHES] = LIMIT_CLIENT_WATCHERS,
        [LIMIT_KIND_WATCHES] = LIMIT_WATCHERS,
        [LIMIT_KIND_WATCHED_BYTES] = LIMIT_WATCH_RANGES,
        [LIMIT_KIND_KEEP_ALIVES] = LIMIT_STREAM_RENEWALS,
        [LIMIT_KIND_SNAPSHOTS] = LIMIT_BACKUPS,
        [LIMIT_KIND_PASSWORDS] = LIMIT_PASSWORDS,
        [LIMIT_KIND_WRONG_PASSWORD] = LIMIT_GUESSES,
        [LIMIT_KIND_GUESSES] = LIMIT_GUESSES,
        [LIMIT_KIND_PASSWORD_LENGTH] = config->min_password,
    };

    memset(limits, 0, sizeof(*limits));
    memcpy(limits->highest, highest, sizeof(highest));
}
