/* Finds the keys that were revoked after a restored state, by decoding the later archives
 * without applying them. Blocks. */
#ifndef KVD_NODE_BACKUP_BACKUP_REVOCATIONS_H
#define KVD_NODE_BACKUP_BACKUP_REVOCATIONS_H

#include <stddef.h>
#include <stdint.h>

#include "api/timeline.h"
#include "command.pb-c.h"

struct backup_revocations {
    const char *const *paths; /* searched at any depth; they need not exist */
    size_t n_paths;
    const char *pipe; /* command that decodes .piped archives, or NULL */
    /* The restored state. */
    uint64_t cluster;
    const struct timelines *timelines;
    uint64_t index;
    int64_t at_ms;
    /* Called for each TrustRevoke, and each TrustEnroll that replaces the key of a
     * member's administrator, possibly more than once. */
    void (*found)(void *owner, const Kvd__Command__Command *command);
    void *owner;
};

/* Never fails. Returns a warning line for each period or directory that could not be
 * read, or "". The caller frees the result. */
char *backup_revocations_find(const struct backup_revocations *search);

#endif
