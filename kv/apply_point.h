/* A place in the Raft log: an entry, and the position of a command in it. A member
 * reports the place at which it fails, and a restore can stop before it. */
#ifndef KVD_KV_APPLY_POINT_H
#define KVD_KV_APPLY_POINT_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"
#include "command.pb-c.h"

struct apply_point {
    uint64_t entry; /* 0: none */
    /* From 1. Position 0 is the work before the first command, such as lease expiry. */
    uint64_t position;
};

struct apply_progress {
    struct apply_point point;             /* none outside kv_apply and kv_resume */
    const Kvd__Command__Command *command; /* NULL until it is decoded */
    bool is_unreadable;                   /* the command is malformed or unknown */
};

/* What this thread is applying. Signal handlers and fatal callbacks may read it. */
extern _Thread_local volatile struct apply_progress apply_progress;

/* Shortens an entry's payload to the commands before a position of at least 1. Returns
 * false if the payload ends before that position. */
bool apply_cut_payload(struct slice *payload, uint64_t position);

#endif
