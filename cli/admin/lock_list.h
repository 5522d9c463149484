/* Lists the locks under a prefix, or those of them that a user may read. */
#ifndef KVD_CLI_ADMIN_LOCK_LIST_H
#define KVD_CLI_ADMIN_LOCK_LIST_H

#include "cli/coverage.h"
#include "cli/lib/client.h"
#include "lock.pb-c.h"

struct lock_query {
    struct slice prefix;
    int64_t limit;             /* 0: none */
    struct coverage *readable; /* restricts the list; or NULL */
};

/* Reads all pages into one response, ordered by name. Its header is NULL if no prefix is
 * readable. */
int lock_list_read(struct client *client, const struct lock_query *query,
                   struct arena *arena, Kvd__V1__LockListResponse *out, struct err *err);

#endif
