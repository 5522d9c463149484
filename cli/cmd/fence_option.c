/* A name may hold colons, a token does not: the last one divides them. */
#include "cli/cmd/fence_option.h"

#include <string.h>

#include "cli/command.h"
#include "cli/lib/refusal.h"
#include "cli/need_kvd.h"
#include "cli/option.h"
#include "cli/run/fence_origin.h"

/* A fence that was read from a file may end with LF or CRLF. Of the latter, a shell's
 * command substitution leaves the CR. */
static const char *without_line_break(const char *text, struct arena *arena)
{
    char *copy = arena_text(arena, text);

    for (size_t len = strlen(copy); len > 0 && strchr("\r\n", copy[len - 1]); len--) {
        copy[len - 1] = '\0';
    }
    return copy;
}

int fence_parse(const char *text, struct arena *arena, Kvd__V1__Fence **out,
                struct err *err)
{
    static const struct option_spec spec = {.name = "TOKEN", .type = OPTION_NUMBER};
    const char *colon;
    Kvd__V1__Fence *fence;

    if (text == NULL) {
        *out = NULL;
        return 0;
    }
    text = without_line_break(text, arena);
    colon = strrchr(text, ':');
    fence = arena_alloc(arena, sizeof(*fence));
    kvd__v1__fence__init(fence);
    if (colon == NULL || colon == text ||
        option_set(&spec, &fence->token, colon + 1, NULL, NULL) != 0 ||
        fence->token <= 0) {
        return err_set(err, ERR_INVALID,
                       "--fence \"%s\": expected NAME:TOKEN, the lock name and its "
                       "fencing token (KVD_LOCK_TOKEN)",
                       text);
    }
    fence->name = api_bytes(slice_of(text, (size_t)(colon - text)));
    *out = fence;
    return 0;
}

int fence_check_server(struct session *session, const Kvd__V1__Fence *fence,
                       struct err *err)
{
    Kvd__V1__LockInspectRequest request = KVD__V1__LOCK_INSPECT_REQUEST__INIT;
    Kvd__V1__LockInspectResponse *res;
    int rc;

    if (fence == NULL) {
        return 0;
    }
    request.name = fence->name;
    rc = session_call(session, &client_lock_inspect, &request.base, &res, err);
    if (rc == 0) {
        return fence_check_origin(fence, res, err);
    }
    return rc == ERR_REFUSED ? need_kvd(session, "--fence", err) : rc;
}

enum exit_code fence_exit_code(int rc, const struct err *err)
{
    bool fenced = rc == ERR_REFUSED && refusal_in(err) == REFUSAL_FENCED;

    return fenced || rc == ERR_STALE ? EXIT_FENCED : exit_code_of(rc);
}

enum exit_code fence_begin(struct session *session, const char *text, struct err *err)
{
    Etcdserverpb__TxnRequest probe = ETCDSERVERPB__TXN_REQUEST__INIT;
    Etcdserverpb__TxnResponse *res;
    int rc;

    if (text == NULL) {
        return EXIT_OK;
    }
    if (fence_parse(text, &session->arena, &probe.fence, err) != 0) {
        return EXIT_ARGUMENTS;
    }
    rc = fence_check_server(session, probe.fence, err);
    if (rc != 0) {
        return fence_exit_code(rc, err);
    }
    client_fence_writes(session_client(session), probe.fence);
    rc = session_call(session, &client_txn_read, &probe.base, &res, err);
    return fence_exit_code(rc, err);
}

enum exit_code fence_end(struct session *session, enum exit_code code, struct err *err)
{
    static const char lost[] = "the lock is not held with this token";

    if (session->kvd == NULL || !client_was_fenced(session_client(session))) {
        return code;
    }
    if (code == EXIT_OK) {
        return command_fail(err, EXIT_FENCED, "%s", lost);
    }
    if (refusal_in(err) != REFUSAL_FENCED) { /* the cleanup after this error was fenced */
        err_prefix(err, err->code, "%s", lost);
    }
    return EXIT_FENCED;
}
