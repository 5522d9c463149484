/* Decides which releases are still needed, and deletes the others. */
#ifndef KVD_CLI_RELEASE_RETENTION_H
#define KVD_CLI_RELEASE_RETENTION_H

#include "cli/release/catalog.h"
#include "cli/release/deleted_keys.h"
#include "cli/session.h"

struct retention {
    struct catalog catalog;
    const struct release_info *target; /* of a rollback, or NULL */
    json_t *reported;                  /* private: the IDs that hosts report */
};

/* rev 0: now. Close it after a failure too. */
int retention_open(struct retention *retention, struct session *session,
                   const char *prefix, int64_t rev, struct err *err);

/* Continues as if the switch had taken place. */
void retention_assume(struct retention *retention, const struct release_switch *done,
                      struct arena *arena);

/* Why a release is needed, such as "the rollback target"; NULL if it is not. */
const char *retention_use(const struct retention *retention,
                          const struct release_info *info);

/* Lists the releases that --keep deletes, the newest first. Live releases and new_id
 * count toward keep, and incomplete ones do not. */
struct slice *retention_expired(const struct retention *retention, struct slice new_id,
                                int64_t keep, struct arena *arena, size_t *n);

void retention_close(struct retention *retention);

/* Returns ERR_UNSAFE if deleting the release would damage a lock (lock_state.h). *rev is
 * the revision at which its keys were listed. Unless `records` is NULL, the records of
 * --once-per jobs are added to it instead of being refused. */
int retention_check_locks(struct client *client, struct slice release,
                          struct deleted_keys *records, int64_t *rev, struct err *err);

/* Deletes files and manifest. *done is false if a pointer changed after rev, or the
 * release during the call. Also returns the errors of retention_check_locks. */
int retention_delete(struct client *client, const struct layout *layout,
                     struct slice release, int64_t rev, struct deleted_keys *records,
                     bool *done, struct err *err);

#endif
