/* Where a member's files are when kvd runs as etcd, or kvctl as etcdctl or etcdutl.
 *
 * etcd keeps everything in DIR/member, and restore scripts delete, move and copy that
 * subdirectory. Under etcd's names kvd therefore uses it as the data directory. A DIR
 * that kvd already uses directly stays as it is. */
#ifndef KVD_NODE_OFFLINE_ETCD_LAYOUT_H
#define KVD_NODE_OFFLINE_ETCD_LAYOUT_H

#include <stdbool.h>

#include "base/err.h"

/* The default of --data-dir: NAME.etcd, or NAME.kvd if only that holds data. The caller
 * frees it. */
char *etcd_layout_default(const char *name);

/* Sets *out, which the caller frees, to the data directory for --data-dir DIR, or for the
 * default if dir is NULL. Returns ERR_INVALID if DIR has etcd's files, or files of two
 * members. Changes nothing on disk. */
int etcd_layout_find(char **out, const char *dir, const char *name, struct err *err);

/* Whether DIR/NAME exists. */
bool etcd_layout_has(const char *dir, const char *name);

#endif
