#include "cli/release/period_history.h"

#include <search.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "cli/files/layout.h"
#include "cli/lib/refusal.h"
#include "cli/pages.h"
#include "cli/print/key_range.h"
#include "cli/print/print_ops.h"
#include "cli/print/quote.h"

/* Deeper keys belong to other locks. */
static bool is_in_queue(struct slice queue, const Mvccpb__KeyValue *kv)
{
    struct slice key = api_slice(kv->key);

    return memchr(key.ptr + queue.len, '/', key.len - queue.len) == NULL &&
           lock_state_is_entry(key, kv->lease);
}

/* Reads the values too, because some servers list keys without their leases. */
static int was_locked(struct client *client, struct slice name, int64_t revision,
                      bool *locked, struct err *err)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    struct slice queue = slice_join(name, slice_str("/"), &arena);
    struct key_range range = key_range_of_prefix(queue, &arena);
    const Etcdserverpb__RangeResponse *page;
    struct pages pages;
    int rc = 0;

    request.key = range.key;
    request.range_end = range.range_end;
    request.revision = revision;
    pages_open(&pages, client, &request);
    *locked = false;
    while (!*locked && (rc = pages_next(&pages, &page, err)) == 0 && page != NULL) {
        for (size_t i = 0; i < page->n_kvs; i++) {
            *locked |= is_in_queue(queue, page->kvs[i]);
        }
    }
    pages_close(&pages);
    arena_close(&arena);
    return rc;
}

static int by_text(const void *one, const void *other)
{
    return strcmp(one, other);
}

/* Commands check each key once to plan their writes, and again to make them. */
static void warn_once(struct slice key, const char *reason)
{
    static void *warned;
    char *name = quote_unless_plain(key);
    char *const *found = tsearch(name, &warned, by_text);

    if (found != NULL && *found != name) {
        free(name);
        return;
    }
    fprintf(stderr,
            "warning: %s is treated as a setting, because %s; if it is the record of a "
            "--once-per job, changing it lets the job run again\n",
            name, reason);
}

int period_history_resolve(struct client *client, struct slice key, int64_t mod_revision,
                           enum lock_state *state, struct err *err)
{
    struct err why = {0};
    bool locked;
    int rc;

    if (*state != LOCK_STATE_PERIOD) {
        return 0;
    }
    rc = was_locked(client, slice_of(key.ptr, key.len - strlen(LOCK_STATE_PERIOD_SUFFIX)),
                    mod_revision, &locked, &why);
    if (rc == ERR_REFUSED && refusal_in(&why) == REFUSAL_COMPACTED) {
        warn_once(key, "the history of its last change is compacted");
    } else if (rc == ERR_REFUSED && refusal_in(&why) == REFUSAL_PERMISSION_DENIED) {
        warn_once(key, "this user may not read the lock of that name");
    } else if (rc != 0) {
        *err = why;
        return rc;
    }
    *state = locked ? LOCK_STATE_RECORD : LOCK_STATE_NONE;
    return 0;
}
