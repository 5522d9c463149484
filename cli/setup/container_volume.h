/* What a container's volume holds. These functions block on the disk; any thread. */
#ifndef KVD_CLI_SETUP_CONTAINER_VOLUME_H
#define KVD_CLI_SETUP_CONTAINER_VOLUME_H

#include "cli/setup/container.h"
#include "cli/setup/container_plan.h"
#include "node/pki/cert.h"

struct container_volume {
    enum container_state state; /* by the files alone, so never CONTAINER_SETUP */
    uint64_t cluster_id;        /* of a member's data, or 0 */
    uint64_t predecessor; /* the cluster that this member was recovered from, or 0 */
    bool is_alone;        /* a recovered member that no other has joined */
    bool has_yielded;     /* see container_volume_set_yielded */
    bool is_auto_init;    /* the interrupted command is an automatic kvd init */
    struct cert *key;     /* a member's, or NULL */
    struct err why;       /* of an interrupted or unusable one, with the remedy */
};

/* Changes nothing. */
void container_volume_open(struct container_volume *out, const struct container *c);
void container_volume_close(struct container_volume *volume);

/* A directory that cannot be searched may have some, and a missing one has none. */
bool container_volume_has_backups(const char *dir);

/* Makes the member with this key a former one. The mark has no effect on a successor. */
int container_volume_retire(const struct container *c, const struct cert *key,
                            struct err *err);

/* Records whether the member of this cluster waits because of another cluster. */
int container_volume_set_yielded(const struct container *c, uint64_t cluster_id,
                                 bool has_yielded, struct err *err);

/* The file of that record, which an operator may delete. The caller frees the path. */
char *container_volume_yield_file(const struct container *c, uint64_t cluster_id);

#endif
