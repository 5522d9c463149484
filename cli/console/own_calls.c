#include "cli/console/own_calls.h"

#include <pthread.h>

#include "api/status.h"
#include "cli/console/edit.h"
#include "cli/errors.h"

#define ATTEMPTS_KEPT 256

/* Not generated, because members reflect every service of proto/api. */
static const ProtobufCServiceDescriptor service = {
    .name = "kvctl.Console",
    .n_methods = 2,
    .methods =
        (const ProtobufCMethodDescriptor[]){
            {"Edit", &kvctl__edit_request__descriptor, &kvctl__edit_response__descriptor},
            {"Info", &kvctl__info_request__descriptor, &kvctl__info_response__descriptor},
        },
    .method_indices_by_name = (const unsigned[]){0, 1},
};

const struct gateway_path *own_calls_find(struct slice target)
{
    static const struct gateway_path edit = {"kvctl/edit", &service, "Edit"};
    static const struct gateway_path info = {"kvctl/info", &service, "Info"};

    if (slice_eq(target, slice_str("/v3/kvctl/edit"))) {
        return &edit;
    }
    return slice_eq(target, slice_str("/v3/kvctl/info")) ? &info : gateway_find(target);
}

bool own_calls_include(const struct gateway_path *path)
{
    return path->service == &service;
}

/* A browser silently resends a request whose connection broke. The failure of that copy
 * would say nothing about the original. Returns false if the attempt is known. */
static bool record_attempt(uint64_t attempt)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static uint64_t attempts[ATTEMPTS_KEPT];
    static size_t n;
    bool is_new = true;

    pthread_mutex_lock(&lock);
    for (size_t i = 0; is_new && i < ATTEMPTS_KEPT; i++) {
        is_new = attempts[i] != attempt;
    }
    attempts[n++ % ATTEMPTS_KEPT] = attempt;
    pthread_mutex_unlock(&lock);
    return is_new;
}

static int answer_edit(struct upstream *upstream, const Kvctl__EditRequest *request,
                       struct arena *arena, Kvctl__EditResponse *out, struct err *err)
{
    if (!upstream->editable) {
        err_set(err, ERR_REFUSED, "the console is read-only; use kvctl console --edit");
        return GRPC_PERMISSION_DENIED;
    }
    if (request->attempt != 0 && !record_attempt(request->attempt)) {
        err_set(err, ERR_UNKNOWN, "the response was lost");
        return GRPC_UNKNOWN;
    }
    client_call_terms(&upstream->canceled, 0);
    switch (console_edit(upstream->client, request, arena, out, err)) {
    case 0:
        return GRPC_OK;
    case ERR_CONFLICT:
        return GRPC_ABORTED;
    case ERR_UNKNOWN:
        return GRPC_UNKNOWN;
    case ERR_NETWORK:
    case ERR_TIMEOUT:
        return GRPC_UNAVAILABLE;
    default:
        return GRPC_FAILED_PRECONDITION;
    }
}

int own_calls_answer(struct upstream *upstream, const ProtobufCMessage *request,
                     struct arena *arena, ProtobufCMessage **reply, struct err *err)
{
    Kvctl__InfoResponse *about;

    if (request->descriptor == &kvctl__edit_request__descriptor) {
        Kvctl__EditResponse *res = arena_alloc(arena, sizeof(*res));

        kvctl__edit_response__init(res);
        *reply = &res->base;
        return answer_edit(upstream, (const Kvctl__EditRequest *)request, arena, res,
                           err);
    }
    about = arena_alloc(arena, sizeof(*about));
    kvctl__info_response__init(about);
    about->editable = upstream->editable;
    about->context = (char *)upstream->context;
    about->endpoints = (char *)upstream->endpoints;
    *reply = &about->base;
    return GRPC_OK;
}
