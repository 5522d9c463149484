/* Reads a snapshot of etcd 3.4 to 3.7: a bbolt database followed by its SHA-256. */
#ifndef KVD_NODE_BACKUP_ETCD_SNAPSHOT_H
#define KVD_NODE_BACKUP_ETCD_SNAPSHOT_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "kv/import.h"

struct etcd_snapshot {
    int fd;
    const char *name;     /* of the file, for errors */
    bool skip_hash_check; /* a missing or wrong SHA-256 is only a warning */
    void (*warn)(void *owner, const char *text);
    void *owner;
};

struct etcd_contents {
    struct kv_imported state;
    uint32_t hash; /* as etcdutl snapshot status prints them */
    uint64_t size;
};

bool etcd_snapshot_detect(int fd);

/* Reads the whole file and converts it into a new kvd database at path. With a NULL path
 * and env it makes the same checks and writes nothing. Returns ERR_INVALID if the file is
 * damaged or holds something that kvd cannot represent, and ERR_BUSY if etcd has it open.
 * After an error the caller removes the database. */
int etcd_snapshot_read(const struct etcd_snapshot *snapshot, struct env *env,
                       const char *path, struct etcd_contents *out, struct err *err);

#endif
