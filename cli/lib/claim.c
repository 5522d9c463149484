/* Happy path: lease, call, armed; then the key is watched, from the revision after its
 * creation on. */
#include "cli/lib/claim.h"

#include "base/limits.h"

#define UNDO_MS 500 /* after a cancellation */

/* ---- losses, on the I/O thread ---- */

static void lose(struct claim *claim, const struct err *why)
{
    if (atomic_load(&claim->lost)) {
        return;
    }
    claim->why = *why;
    atomic_store(&claim->lost, true);
    client_cancel(claim->part.client->inner);
    if (claim->armed) {
        kvd_warning_raise(&claim->warning, why);
    }
}

static void on_lease_lost(struct kvd_lease_user *user, const struct err *why)
{
    lose(container_of(user, struct claim, user), why);
}

/* Does an event take the key away? Who puts something else in its place takes the lease
 * off, and with it the hold; what is put by its own lease is a candidate's new value. */
static bool takes_away(const struct claim *claim, const Mvccpb__Event *event,
                       struct err *why)
{
    bool deleted = event->type == MVCCPB__EVENT__EVENT_TYPE__DELETE;

    if (!deleted && event->kv->lease == kvd_lease_id(claim->lease)) {
        return false;
    }
    err_set(why, ERR_NOT_FOUND, "%.*s was released by another client%s",
            (int)claim->name.len, (const char *)claim->name.ptr,
            deleted ? "" : ", which overwrote its key");
    return true;
}

/* What was compacted away may have been a deletion: the key is taken for lost, since
 * holding on to it would be the worse mistake. */
static void on_key_news(void *owner)
{
    struct claim *claim = owner;
    struct watch_news *news;
    struct err why;

    while (watch_take(claim->watch, 0, &news, NULL) == 0) {
        size_t n = news->kind == WATCH_EVENTS ? news->response->n_events : 0;

        for (size_t i = 0; i < n; i++) {
            if (takes_away(claim, news->response->events[i], &why)) {
                lose(claim, &why);
            }
        }
        if (news->kind >= WATCH_COMPACTED) {
            lose(claim, &news->err);
        }
        watch_news_free(news);
    }
}

/* Who holds it goes on, also when the client is canceled. */
static void give_up_waiting(void *arg)
{
    struct claim *claim = arg;
    struct err why;

    if (!claim->armed) {
        err_set(&why, ERR_CANCELED, "canceled while waiting for %.*s",
                (int)(claim->name.len < 100 ? claim->name.len : 100),
                (const char *)claim->name.ptr);
        lose(claim, &why);
    }
}

/* ---- from other threads ---- */

static void on_cancel(struct kvd_part *part)
{
    io_run(client_io(part->client->inner), give_up_waiting,
           container_of(part, struct claim, part));
}

/* The lease is not kept alive any more; nobody is told. */
static void on_stop(struct kvd_part *part)
{
    struct claim *claim = container_of(part, struct claim, part);

    if (claim->watch != NULL) {
        watch_stop(claim->watch);
    }
}

int claim_open(struct claim *claim, struct kvd_client *client, struct kvd_bytes name,
               const struct claim_options *options, struct kvd_error *err)
{
    static const struct kvd_part_events events = {on_cancel, on_stop};
    struct kvd_lease_options lease = {.ttl_s = options->ttl_s};
    int rc = 0;

    *claim = (struct claim){.lease = options->lease};
    claim->user.lost = on_lease_lost;
    kvd_warning_init(&claim->warning, client, options->lost, options->lost_owner,
                     options->free);
    if (name.len > LIMIT_CLIENT_SEND / 2) {
        return kvd_fail(err, KVD_TOO_BIG, "the name is too long (%zu bytes)", name.len);
    }
    arena_init(&claim->arena, LIMIT_CLIENT_SEND);
    claim->name = kvd_copy(&claim->arena, name);
    if (claim->lease == NULL) {
        claim->own_lease = true;
        rc = kvd_lease_open(client, &lease, &claim->lease, err);
    }
    if (rc != 0) {
        arena_close(&claim->arena);
        return rc;
    }
    kvd_part_open(&claim->part, client, &events);
    kvd_lease_use(claim->lease, &claim->user);
    return 0;
}

static int explain_loss(const struct claim *claim, struct kvd_error *err)
{
    return kvd_fail(err, claim->why.code == ERR_CANCELED ? KVD_CANCELED : KVD_LOST, "%s",
                    claim->why.text);
}

int claim_ask(struct claim *claim, const struct client_method *method,
              const ProtobufCMessage *message, int64_t timeout_ms, struct arena *arena,
              void *reply, struct kvd_error *err)
{
    struct client_request request = {.method = method,
                                     .message = message,
                                     .timeout_ms = timeout_ms,
                                     .patient = timeout_ms != 0,
                                     .canceled = &claim->lost};
    int rc = kvd_request(claim->part.client, &request, arena, reply, err);

    return rc != 0 && atomic_load(&claim->lost) ? explain_loss(claim, err) : rc;
}

static void arm(void *arg)
{
    struct claim *claim = arg;

    claim->armed = !atomic_load(&claim->lost);
}

int claim_arm(struct claim *claim, struct kvd_bytes key, int64_t token,
              struct kvd_error *err)
{
    Etcdserverpb__WatchCreateRequest request = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;

    claim->key = kvd_copy(&claim->arena, key);
    claim->token = token;
    io_run(client_io(claim->part.client->inner), arm, claim);
    if (!claim->armed) {
        return explain_loss(claim, err);
    }
    if (claim->warning.lost != NULL) {
        request.key = kvd_binary(claim->key);
        request.start_revision = token + 1;
        claim->watch = watch_new(claim->part.client->inner, &request, on_key_news, claim);
        watch_start(claim->watch);
    }
    return 0;
}

int64_t claim_left_ms(struct claim *claim)
{
    return atomic_load(&claim->lost) ? 0 : kvd_lease_left_ms(claim->lease);
}

int64_t claim_undo_ms(const struct claim *claim)
{
    return atomic_load(&claim->lost) && claim->why.code == ERR_CANCELED ? UNDO_MS : 0;
}

bool claim_disarm(struct claim *claim)
{
    kvd_part_closing(&claim->part);
    kvd_lease_use_no_more(claim->lease, &claim->user);
    if (claim->watch != NULL) {
        watch_stop(claim->watch);
    }
    return kvd_warning_remove(&claim->warning);
}

int claim_close(struct claim *claim, struct kvd_error *err)
{
    int rc = 0;

    watch_close(claim->watch);
    claim->watch = NULL;
    if (claim->own_lease) {
        rc = kvd_lease_end(claim->lease, claim_undo_ms(claim), err);
    }
    kvd_lease_let_go(claim->lease);
    arena_close(&claim->arena);
    return rc;
}
