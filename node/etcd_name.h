/* What differs when kvd is started under the name etcd: the data directory (see
 * etcd_layout.h), the first line of --version, and --force-new-cluster.
 *
 * The member keeps running after --force-new-cluster, so the option may stay in a unit
 * file. To protect members that join later, it takes effect once: the file FORCED in the
 * data directory disables it, until a start without the option removes that file.
 *
 *     etcd_name_configure     after parsing; decides whether the option takes effect
 *     etcd_name_opened        once the data directory is locked
 *     etcd_name_forced        once the new cluster is committed */
#ifndef KVD_NODE_ETCD_NAME_H
#define KVD_NODE_ETCD_NAME_H

#include <stdbool.h>

#include "base/err.h"
#include "node/config/config.h"

struct etcd_name {
    bool used;          /* the program runs as etcd */
    bool force_ignored; /* --force-new-cluster was given, but has no effect */
};

void etcd_name_init(struct etcd_name *name, const char *program);

/* Prints the version and returns true if the command line asks for nothing else. */
bool etcd_name_print_version(const struct etcd_name *name, int argc, char **argv);

/* Adjusts data_dir and force_new_cluster. Fails as etcd_layout_find does. Under another
 * name, it only rejects a data directory that has etcd's layout. */
int etcd_name_configure(struct etcd_name *name, struct config *config, struct err *err);

/* These two write to the data directory, and block. The member must not continue after a
 * failure, because the next start could force another cluster. */
int etcd_name_opened(const struct etcd_name *name, const struct config *config,
                     struct err *err);
int etcd_name_forced(const struct config *config, struct err *err);

#endif
