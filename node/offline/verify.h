/* kvd verify: checks the data directory of a stopped member. */
#ifndef KVD_NODE_OFFLINE_VERIFY_H
#define KVD_NODE_OFFLINE_VERIFY_H

#include "base/env.h"

enum verify_result {
    VERIFY_SOUND = 0,
    VERIFY_DAMAGED = 1,    /* the data is damaged */
    VERIFY_IMPOSSIBLE = 2, /* not checked: in use or not found */
};

/* Prints one line per check, followed by advice. Modifies nothing. */
enum verify_result verify_run(struct disk *disk, const char *dir);

#endif
