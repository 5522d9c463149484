/* An etcd snapshot as the input of a command, whose warnings go to stderr. */
#ifndef KVD_CLI_HISTORY_ETCD_FILE_H
#define KVD_CLI_HISTORY_ETCD_FILE_H

#include <stdio.h>

#include "node/backup/etcd_snapshot.h"

static inline void etcd_file_warn(void *owner, const char *text)
{
    fprintf(stderr, "Warning: %s.\n", text);
}

static inline struct etcd_snapshot etcd_file(int fd, const char *name,
                                             bool skip_hash_check)
{
    return (struct etcd_snapshot){.fd = fd,
                                  .name = name,
                                  .skip_hash_check = skip_hash_check,
                                  .warn = etcd_file_warn};
}

#endif
