/* One call for a key or a range of few. A server without the method is asked once. */
#include "cli/release/last_writer.h"

#include <time.h>

#include "api/status.h"
#include "base/local_time.h"
#include "history.pb-c.h"

static const struct whose unknown = {.user = "", .address = ""};

/* *res NULL: the server does not tell, or not this user, who learns the rest all the
 * same. */
static int ask(struct whose_source *source, const struct key_range *range, int64_t rev,
               bool current, Kvd__V1__ChangesResponse **res, struct err *err)
{
    Kvd__V1__ChangesRequest request = KVD__V1__CHANGES_REQUEST__INIT;
    int rc;

    *res = NULL;
    if (source->none) {
        return 0;
    }
    request.key = range->key;
    request.range_end = range->range_end;
    request.revision = rev;
    request.current = current;
    request.limit = current ? 0 : 1;
    request.keys_only = true;
    rc = session_call(source->session, &client_changes, &request.base, res, err);
    if (rc == ERR_REFUSED) {
        source->none =
            client_status_code(session_client(source->session)) == GRPC_UNIMPLEMENTED;
        *res = NULL;
        return 0;
    }
    return rc;
}

static struct whose whose_of(const Kvd__V1__Change *change)
{
    return (struct whose){
        .user = change->user, .address = change->address, .at_ms = change->at_ms};
}

int whose_range(struct whose_source *source, const struct key_range *range, int64_t rev,
                struct whose_list *out, struct err *err)
{
    struct arena *arena = &source->session->arena;
    Kvd__V1__ChangesResponse *res;
    int rc = ask(source, range, rev, true, &res, err);

    *out = (struct whose_list){0};
    if (rc != 0 || res == NULL) {
        return rc;
    }
    out->items = arena_alloc(arena, res->n_changes * sizeof(*out->items));
    out->revs = arena_alloc(arena, res->n_changes * sizeof(*out->revs));
    for (; out->n < res->n_changes; out->n++) {
        out->revs[out->n] = res->changes[out->n]->kv->mod_revision;
        out->items[out->n] = whose_of(res->changes[out->n]);
    }
    return 0;
}

int whose_last(struct whose_source *source, const struct key_range *range, int64_t rev,
               int64_t *changed, struct whose *out, struct err *err)
{
    Kvd__V1__ChangesResponse *res;
    int rc = ask(source, range, rev, false, &res, err);
    bool known = rc == 0 && res != NULL && res->n_changes > 0;

    *changed = known ? res->changes[0]->kv->mod_revision : 0;
    *out = known ? whose_of(res->changes[0]) : unknown;
    return rc;
}

struct whose whose_at(const struct whose_list *list, int64_t rev)
{
    for (size_t i = 0; i < list->n; i++) {
        if (list->revs[i] == rev) {
            return list->items[i];
        }
    }
    return unknown;
}

int whose_key(struct whose_source *source, struct slice key, int64_t rev,
              struct whose *out, struct err *err)
{
    struct key_range range = {.key = binary_of(key)};
    struct whose_list list;
    int rc = whose_range(source, &range, rev, &list, err);

    *out = list.n > 0 ? list.items[0] : unknown;
    return rc;
}

const char *whose_name(const struct whose *whose)
{
    return *whose->user != '\0' ? whose->user : whose->address;
}

void whose_time(const struct whose *whose, char text[WHOSE_TIME])
{
    if (whose->at_ms == 0 || !local_time_text(whose->at_ms, text)) {
        text[0] = '\0';
    }
}

void whose_json(const struct whose *whose, struct json *j)
{
    if (whose->at_ms != 0) {
        json_name(j, "at_ms");
        json_int(j, whose->at_ms);
    }
    if (*whose->user != '\0') {
        json_name(j, "user");
        json_text(j, slice_str(whose->user));
    }
    if (*whose->address != '\0') {
        json_name(j, "address");
        json_text(j, slice_str(whose->address));
    }
}
