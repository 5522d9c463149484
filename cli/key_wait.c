/* Only reads decide the result. A watch merely signals when to read again, because its
 * silence may also mean that the cluster is unreachable. */
#include "cli/key_wait.h"

#include <poll.h>

#include "api/status.h"
#include "base/minmax.h"
#include "cli/errors.h"
#include "cli/lib/socket.h"

#define RETRY_MS 500 /* after a read or a watch has failed */

static int64_t left_ms(int64_t until_ms)
{
    return i64_max(until_ms - clock_ms(), 0);
}

static void pause_before_retry(int64_t until_ms)
{
    poll(NULL, 0, (int)i64_min(RETRY_MS, left_ms(until_ms)));
}

static bool is_outage(const struct client *client, int rc)
{
    return rc == ERR_NETWORK || rc == ERR_TIMEOUT ||
           (rc == ERR_REFUSED && client_status_code(client) == GRPC_UNAVAILABLE);
}

/* Returns when the key may have changed after rev, or at the deadline. */
static void await_change(struct kvd_client *client, ProtobufCBinaryData key, int64_t rev,
                         int64_t until_ms)
{
    struct kvd_keys keys = {.span = KVD_ONE, .key = {key.data, key.len}};
    struct kvd_watch_options options = {.timeout_ms = i64_max(left_ms(until_ms), 1),
                                        .start_revision = rev + 1};
    const struct kvd_news *news = NULL;
    struct kvd_watch *watch = NULL;
    struct kvd_error ignored = {0};
    int rc = kvd_watch_open(client, keys, &options, &watch, &ignored);

    /* kvd_watch_next also fails once the watch has ended, as after a compaction. */
    while (rc == 0 && (news == NULL || news->kind != KVD_NEWS_EVENTS)) {
        rc = kvd_watch_next(watch, left_ms(until_ms), &news, &ignored);
    }
    kvd_watch_close(watch);
    if (rc != 0) {
        pause_before_retry(until_ms);
    }
}

int key_wait(struct session *session, const Etcdserverpb__RangeRequest *request,
             int64_t wait_ms, struct arena *arena, Etcdserverpb__RangeResponse **out,
             struct err *err)
{
    struct client *client = session_client(session);
    int64_t until_ms = clock_ms() + wait_ms;

    for (;;) {
        bool is_last = left_ms(until_ms) == 0;
        int rc;

        arena_reset(arena);
        rc = client_call(client, &client_range, &request->base, arena, (void *)out, err);
        if (is_outage(client, rc) && left_ms(until_ms) > 0) {
            *err = (struct err){0};
            pause_before_retry(until_ms);
            continue;
        }
        if (rc != 0 || (*out)->n_kvs > 0 || is_last) {
            return rc;
        }
        if ((*out)->header == NULL) {
            return err_set(err, ERR_CORRUPT, "the response to a read has no revision");
        }
        await_change(session->kvd, request->key, (*out)->header->revision, until_ms);
    }
}
