/* The position of `kvctl watch --state` or `--state-key`: up to where events have been
 * handled, so that the next run continues without a gap. It is replaced atomically. */
#ifndef KVD_CLI_RUN_WATCH_STATE_H
#define KVD_CLI_RUN_WATCH_STATE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "cli/lib/client.h"

/* A point that the watched history is known to contain. */
struct watch_anchor {
    uint64_t cluster_id; /* 0: none, as in a file of kvctl 0.3.0 */
    uint64_t timeline;   /* 0: the cluster has no timelines */
    int64_t revision;
};

struct watch_state {
    const char *path;      /* of the file, or the name of the key */
    struct client *client; /* of the cluster that stores the key; NULL: it is a file */
    int64_t key_revision;  /* private: of the key's last known value */
    const char *watched; /* what is watched, on one line; a file of another is refused */
    bool batched;        /* it belongs to a watch with --batch */
    int64_t revision;    /* all events up to it are handled */
    int64_t events;      /* and so many of the next revision that has any */
    struct watch_anchor anchor;

    /* A copy is unfinished: revision is the one that it reads, or 0 if it has not begun,
     * and events counts its handled records. */
    bool copying;
    uint64_t copy_timeline;
};

/* The option that names the state, for messages. */
const char *watch_state_option(const struct watch_state *state);

/* Excludes other watches from the file, and returns the descriptor that holds the lock.
 * ERR_INVALID: the file is in use; ERR_IO. */
int watch_state_lock(const struct watch_state *state, struct err *err);

/* Loads the position. ERR_NOT_FOUND: there is none yet. ERR_INVALID: it is damaged or
 * belongs to another watch. ERR_IO, or the error of a request. */
int watch_state_read(struct watch_state *state, struct err *err);

/* Whether this is the value of any feed's --state-key. */
bool watch_state_is_position(struct slice value);

/* Whether compaction has passed the position in a key. False if the request fails. */
bool watch_state_is_compacted(const struct watch_state *state);

/* Stores the position durably. ERR_STALE if another client has changed the key. After
 * ERR_UNKNOWN, repeat the call with the same position. */
int watch_state_write(struct watch_state *state, struct err *err);

#endif
