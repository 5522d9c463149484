/* etcd cannot be made to reject deletes. After a cutover, those that clients still send
 * to the source are applied to the target too. */
#ifndef KVD_CLI_MIRROR_LATE_DELETES_H
#define KVD_CLI_MIRROR_LATE_DELETES_H

#include "cli/mirror/mirror.h"

/* Watches the source from the revision that the cutover compared. Close it with
 * kvd_watch_close. */
int late_deletes_open(struct mirror *m, struct kvd_watch **out, struct err *err);

/* Applies the deletes that arrive, until none has for wait_ms. */
int late_deletes_apply(struct mirror *m, struct kvd_watch *watch, int64_t wait_ms,
                       struct err *err);

/* Sets *is to whether the source has become a mirror of the target after its revision
 * `since`. */
int source_mirrors_target(struct mirror *m, int64_t since, bool *is, struct err *err);

#endif
