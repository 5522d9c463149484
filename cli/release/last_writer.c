/* One call per key or small range. A server without the method is asked only once. */
#include "cli/release/last_writer.h"

#include <time.h>

#include "api/status.h"
#include "base/local_time.h"
#include "history.pb-c.h"

static const struct last_writer unknown = {.user = "", .address = ""};

/* Sets *res to NULL if the server lacks the method or denies it, which is not an
 * error. */
static int ask(struct last_writer_source *source, const struct key_range *range,
               int64_t rev, bool current, Kvd__V1__ChangesResponse **res, struct err *err)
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

static struct last_writer writer_of(const Kvd__V1__Change *change)
{
    return (struct last_writer){
        .user = change->user, .address = change->address, .at_ms = change->at_ms};
}

int last_writer_of_keys(struct last_writer_source *source, const struct key_range *range,
                        int64_t rev, struct last_writer_list *out, struct err *err)
{
    struct arena *arena = &source->session->arena;
    Kvd__V1__ChangesResponse *res;
    int rc = ask(source, range, rev, true, &res, err);

    *out = (struct last_writer_list){0};
    if (rc != 0 || res == NULL) {
        return rc;
    }
    out->items = arena_alloc(arena, res->n_changes * sizeof(*out->items));
    out->revs = arena_alloc(arena, res->n_changes * sizeof(*out->revs));
    for (; out->n < res->n_changes; out->n++) {
        out->revs[out->n] = res->changes[out->n]->kv->mod_revision;
        out->items[out->n] = writer_of(res->changes[out->n]);
    }
    return 0;
}

int last_writer_of_range(struct last_writer_source *source, const struct key_range *range,
                         int64_t rev, int64_t *changed, struct last_writer *out,
                         struct err *err)
{
    Kvd__V1__ChangesResponse *res;
    int rc = ask(source, range, rev, false, &res, err);
    bool known = rc == 0 && res != NULL && res->n_changes > 0;

    *changed = known ? res->changes[0]->kv->mod_revision : 0;
    *out = known ? writer_of(res->changes[0]) : unknown;
    return rc;
}

struct last_writer last_writer_at(const struct last_writer_list *list, int64_t rev)
{
    for (size_t i = 0; i < list->n; i++) {
        if (list->revs[i] == rev) {
            return list->items[i];
        }
    }
    return unknown;
}

int last_writer_of_key(struct last_writer_source *source, struct slice key, int64_t rev,
                       struct last_writer *out, struct err *err)
{
    struct key_range range = {.key = api_bytes(key)};
    struct last_writer_list list;
    int rc = last_writer_of_keys(source, &range, rev, &list, err);

    *out = list.n > 0 ? list.items[0] : unknown;
    return rc;
}

const char *last_writer_name(const struct last_writer *writer)
{
    return *writer->user != '\0' ? writer->user : writer->address;
}

void last_writer_time(const struct last_writer *writer, char text[LAST_WRITER_TIME])
{
    if (writer->at_ms == 0 || !local_time_text(writer->at_ms, text)) {
        text[0] = '\0';
    }
}

void last_writer_json(const struct last_writer *writer, struct json *j)
{
    if (writer->at_ms != 0) {
        json_name(j, "at_ms");
        json_int(j, writer->at_ms);
    }
    if (*writer->user != '\0') {
        json_name(j, "user");
        json_text(j, slice_str(writer->user));
    }
    if (*writer->address != '\0') {
        json_name(j, "address");
        json_text(j, slice_str(writer->address));
    }
}
