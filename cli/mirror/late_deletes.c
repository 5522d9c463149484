/* A delete is applied only if the target's key is unchanged since the cutover, so it is
 * safe to repeat and never undoes a client's later write. The expiry of a lease is not
 * applied, because its client may have moved and be renewing it at the target. */
#include "cli/mirror/late_deletes.h"

#include <stdlib.h>

#include "cli/mirror/alarm.h"
#include "cli/mirror/state.h"
#include "cli/print/quote.h"

int late_deletes_open(struct mirror *m, struct kvd_watch **out, struct err *err)
{
    struct kvd_keys keys = {.span = KVD_PREFIX, .key = bytes_of_slice(m->scope.from)};
    struct kvd_watch_options options = {.timeout_ms = SIDE_CALL_MS,
                                        .start_revision = m->cutover.compared + 1};
    struct kvd_error why;
    int rc = kvd_watch_open(m->from.kvd, keys, &options, out, &why);

    return rc != 0 ? side_fail(&m->from, rc, &why, err) : 0;
}

/* A mirror writes its position before anything else. */
int source_mirrors_target(struct mirror *m, int64_t since, bool *is, struct err *err)
{
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    struct slice state = scope_own(OWN_STATE, m->scope.from, &arena);
    const Mvccpb__KeyValue *kv;
    int rc = side_get(&m->from, state, &arena, &kv, err);

    *is = rc == 0 && kv != NULL && kv->mod_revision > since;
    arena_close(&arena);
    return rc;
}

static int delete_unchanged(struct mirror *m, const Mvccpb__KeyValue *kv, struct err *err)
{
    struct kvd_keys key = key_of_slice(api_slice(kv->key));
    struct kvd_txn *txn = kvd_txn_new();
    int rc;

    kvd_txn_if(txn, key, KVD_IF_MOD_REVISION, KVD_EQUAL, kv->mod_revision);
    kvd_txn_delete(txn, KVD_THEN, key, NULL);
    rc = state_commit(m, txn, NULL, err);
    m->report.deleted += rc == 0;
    kvd_txn_free(txn);
    return rc;
}

static int apply_delete(struct mirror *m, struct slice key, struct err *err)
{
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    const Mvccpb__KeyValue *kv;
    int rc = side_get(&m->to, scope_target_key(&m->scope, key, &arena), &arena, &kv, err);
    bool applies = rc == 0 && kv != NULL;

    if (applies && kv->lease != 0) {
        rc = side_has_lease(&m->from, kv->lease, &applies, err);
    }
    if (rc == 0 && applies && kv->mod_revision <= m->cutover.revision) {
        rc = delete_unchanged(m, kv, err);
    } else if (rc == 0 && applies) {
        char *text = quote_text(key, 200);

        report_print(
            &m->report,
            "The key %s was deleted at the source, but written at the target since "
            "the cutover; the target keeps it.",
            text);
        free(text);
    }
    arena_close(&arena);
    return rc;
}

/* A source that accepts puts again has been given another use, or was rebuilt. */
static int source_is_retired(struct mirror *m, bool *is, struct err *err)
{
    bool frozen = false;
    bool reversed = false;
    int rc = alarm_is_active(&m->from, 0, &frozen, err);

    rc = rc == 0 ? source_mirrors_target(m, m->cutover.source_revision, &reversed, err)
                 : rc;
    *is = rc == 0 && frozen && !reversed;
    return rc;
}

static int apply_events(struct mirror *m, const struct kvd_news *news, struct err *err)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < news->n_events; i++) {
        struct slice key =
            slice_of(news->events[i].kv.key.ptr, news->events[i].kv.key.len);

        if (news->events[i].deleted && !scope_is_own(key)) {
            rc = apply_delete(m, key, err);
        }
        rc = rc == 0 ? mirror_tick(m, err) : rc;
    }
    return rc;
}

int late_deletes_apply(struct mirror *m, struct kvd_watch *watch, int64_t wait_ms,
                       struct err *err)
{
    const struct kvd_news *news;
    struct kvd_error why;
    bool retired;
    int rc;

    while ((rc = kvd_watch_next(watch, wait_ms, &news, &why)) == 0) {
        if (news->kind == KVD_NEWS_COMPACTED) {
            return mirror_refuse(
                m, err,
                "the source has compacted its history since the cutover, "
                "so deletes there may not have reached the target; kvctl "
                "mirror status shows the differences");
        }
        if (news->kind == KVD_NEWS_ENDED) {
            return side_fail(&m->from, news->error.code, &news->error, err);
        }
        if (news->kind != KVD_NEWS_EVENTS) {
            return 0;
        }
        rc = source_is_retired(m, &retired, err);
        rc = retired ? apply_events(m, news, err) : rc;
        if (rc != 0 || !retired) { /* the events of a source in use never end */
            return rc;
        }
    }
    return rc == KVD_TIMEOUT ? 0 : side_fail(&m->from, rc, &why, err);
}
