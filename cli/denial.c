/* Many commands tolerate some denials, so a denial is only recorded at first. The user's
 * roles are read if it becomes the command's error. What each request needs mirrors
 * kv/auth/auth_check.c, except for leases, whose keys the user may be unable to read. */
#include "cli/denial.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "base/mem.h"
#include "cli/lib/refusal.h"
#include "cli/permissions.h"
#include "cli/print/quote.h"
#include "history.pb-c.h"

#define NAME_TEXT_MAX 100 /* bytes of a key or user name in the message */
#define RECENT_MAX    4   /* the cleanup after a denial can be denied too */

#define READ  AUTHPB__PERMISSION__TYPE__READ
#define WRITE AUTHPB__PERMISSION__TYPE__WRITE

struct need {
    Authpb__Permission__Type type;
    bool write_suffices; /* in place of the read permission */
    struct key_range keys;
    struct need *next;
};

struct denial {
    const void *session; /* only compared, because it may be closed */
    struct err err;
    struct arena arena;
    struct need *first, *last;
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct denial recent[RECENT_MAX]; /* newest first */

/* ---- what a request needs ---- */

static void need_keys(struct denial *d, Authpb__Permission__Type type,
                      ProtobufCBinaryData key, ProtobufCBinaryData range_end)
{
    struct need *need = arena_zero(&d->arena, sizeof(*need));

    need->type = type;
    need->keys.key = binary_dup(&d->arena, api_slice(key));
    need->keys.range_end = binary_dup(&d->arena, api_slice(range_end));
    *(d->last != NULL ? &d->last->next : &d->first) = need;
    d->last = need;
}

static void need_prefix(struct denial *d, Authpb__Permission__Type type,
                        ProtobufCBinaryData prefix)
{
    struct key_range keys = key_range_of_prefix(api_slice(prefix), &d->arena);

    need_keys(d, type, keys.key, keys.range_end);
}

static void need_lock(struct denial *d, Authpb__Permission__Type type,
                      ProtobufCBinaryData name)
{
    uint8_t *prefix = arena_alloc(&d->arena, name.len + 1);

    if (name.len > 0) {
        memcpy(prefix, name.data, name.len);
    }
    prefix[name.len] = '/';
    need_prefix(d, type, api_bytes(slice_of(prefix, name.len + 1)));
}

static void need_fence(struct denial *d, const Kvd__V1__Fence *fence)
{
    if (fence != NULL) {
        need_lock(d, READ, fence->name);
        d->last->write_suffices = true;
    }
}

static void need_write(struct denial *d, struct key_range keys, bool prev_kv,
                       const Kvd__V1__Fence *fence)
{
    need_keys(d, WRITE, keys.key, keys.range_end);
    if (prev_kv) {
        need_keys(d, READ, keys.key, keys.range_end);
    }
    need_fence(d, fence);
}

static void need_request(struct denial *d, const void *request);

static void need_txn(struct denial *d, const Etcdserverpb__TxnRequest *txn)
{
    for (size_t i = 0; i < txn->n_compare; i++) {
        need_keys(d, READ, txn->compare[i]->key, txn->compare[i]->range_end);
    }
    need_fence(d, txn->fence);
    /* All kinds of operation share one pointer in a union. */
    for (size_t i = 0; i < txn->n_success; i++) {
        need_request(d, txn->success[i]->request_range);
    }
    for (size_t i = 0; i < txn->n_failure; i++) {
        need_request(d, txn->failure[i]->request_range);
    }
}

static void need_request(struct denial *d, const void *request)
{
    const ProtobufCMessageDescriptor *type =
        ((const ProtobufCMessage *)request)->descriptor;

    if (type == &etcdserverpb__range_request__descriptor) {
        const Etcdserverpb__RangeRequest *req = request;

        need_keys(d, READ, req->key, req->range_end);
    } else if (type == &etcdserverpb__put_request__descriptor) {
        const Etcdserverpb__PutRequest *req = request;

        need_write(d, (struct key_range){.key = req->key}, req->prev_kv, req->fence);
    } else if (type == &etcdserverpb__delete_range_request__descriptor) {
        const Etcdserverpb__DeleteRangeRequest *req = request;

        need_write(d, (struct key_range){req->key, req->range_end}, req->prev_kv,
                   req->fence);
    } else if (type == &etcdserverpb__txn_request__descriptor) {
        need_txn(d, request);
    } else if (type == &kvd__v1__changes_request__descriptor) {
        const Kvd__V1__ChangesRequest *req = request;

        need_keys(d, READ, req->key, req->range_end);
    } else if (type == &kvd__v1__disk_usage_request__descriptor) {
        need_prefix(d, READ, ((const Kvd__V1__DiskUsageRequest *)request)->prefix);
    } else if (type == &kvd__v1__lock_list_request__descriptor) {
        need_prefix(d, READ, ((const Kvd__V1__LockListRequest *)request)->prefix);
    } else if (type == &kvd__v1__lock_inspect_request__descriptor) {
        need_lock(d, READ, ((const Kvd__V1__LockInspectRequest *)request)->name);
    } else if (type == &kvd__v1__acquire_request__descriptor) {
        need_lock(d, WRITE, ((const Kvd__V1__AcquireRequest *)request)->name);
    } else if (type == &kvd__v1__release_request__descriptor) {
        need_lock(d, WRITE, ((const Kvd__V1__ReleaseRequest *)request)->name);
    } else if (type == &kvd__v1__force_release_request__descriptor) {
        const Kvd__V1__ForceReleaseRequest *req = request;

        need_lock(d, WRITE, req->name);
        need_lock(d, READ, req->name);
    }
}

/* ---- recording ---- */

void denial_record(void *session, const ProtobufCMessage *request, const struct err *err)
{
    struct denial d = {.session = session, .err = *err, .arena.max = LIMIT_CLIENT_ARENA};

    if (refusal_in(err) != REFUSAL_PERMISSION_DENIED) {
        return;
    }
    need_request(&d, request);
    pthread_mutex_lock(&mutex);
    arena_close(&recent[RECENT_MAX - 1].arena);
    memmove(recent + 1, recent, sizeof(recent) - sizeof(*recent));
    recent[0] = d;
    pthread_mutex_unlock(&mutex);
}

void denial_record_read(struct session *session, struct key_range keys,
                        const struct err *err)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;

    request.key = keys.key;
    request.range_end = keys.range_end;
    denial_record(session, &request.base, err);
}

/* ---- explaining ---- */

static char *describe_keys(const struct key_range *keys, struct arena *arena)
{
    char *key = plain_text(api_slice(keys->key), NAME_TEXT_MAX);
    char *end = plain_text(api_slice(keys->range_end), NAME_TEXT_MAX);
    char *text;

    if (keys->range_end.len == 0) {
        text = mem_strdup(key);
    } else if (key_range_is_all(keys)) {
        text = mem_strdup("the whole key space");
    } else if (coverage_is_prefix(keys, arena)) {
        text = mem_printf("the prefix %s", key);
    } else if (slice_eq(api_slice(keys->range_end), slice_of("", 1))) {
        text = mem_printf("the range from %s", key);
    } else {
        text = mem_printf("the range [%s, %s)", key, end);
    }
    free(key);
    free(end);
    return text;
}

static const struct need *find_unmet(const struct need *need, struct coverage *coverage)
{
    while (need != NULL &&
           (coverage_holds(coverage, need->type, &need->keys) ||
            (need->write_suffices && coverage_holds(coverage, WRITE, &need->keys)))) {
        need = need->next;
    }
    return need;
}

/* Returns the explanation, which the caller frees, or NULL if the lookup fails. */
static char *look_up(struct session *session, struct denial *d)
{
    struct client *client = session_client(session);
    const Kvd__V1__ReportResponse *report;
    struct coverage coverage = {0};
    const struct need *unmet;
    bool is_root = false;
    const char *user;
    char *name, *text;

    if (permissions_ask_report(session, client, &report, NULL) != 0) {
        return NULL;
    }
    user = permissions_user(session, report);
    if (user == NULL ||
        permissions_gather(client, user, &d->arena, &coverage, &is_root, NULL) != 0) {
        return NULL;
    }
    name = plain_text(slice_str(user), NAME_TEXT_MAX);
    unmet = is_root ? NULL : find_unmet(d->first, &coverage);
    if (unmet == NULL) {
        text = mem_printf("; the user is %s", name);
    } else {
        char *keys = describe_keys(&unmet->keys, &d->arena);

        text = mem_printf("; user %s lacks %s permission on %s", name,
                          unmet->type == READ ? "read" : "write", keys);
        free(keys);
    }
    free(name);
    return text;
}

/* Takes the newest denial that err quotes, and returns the text after the quotation, or
 * NULL. */
static const char *take_quoted(const struct err *err, struct denial *out)
{
    const char *rest = NULL;

    pthread_mutex_lock(&mutex);
    for (size_t i = 0; i < RECENT_MAX && rest == NULL; i++) {
        rest =
            recent[i].session != NULL ? refusal_after_quote(err, &recent[i].err) : NULL;
        if (rest != NULL) {
            *out = recent[i];
            recent[i] = (struct denial){0};
        }
    }
    pthread_mutex_unlock(&mutex);
    return rest;
}

void denial_explain(struct session *session, struct err *err)
{
    struct denial d = {0};
    const char *rest = take_quoted(err, &d);
    char *text = rest != NULL && d.session == session ? look_up(session, &d) : NULL;

    /* A truncated message could name the wrong key, or lose the command's own advice. */
    if (text != NULL && strlen(err->text) + strlen(text) < sizeof(err->text)) {
        err_set_cause(err, err->code, err->cause, "%.*s%s%s", (int)(rest - err->text),
                      err->text, text, rest);
    }
    free(text);
    arena_close(&d.arena);
}
