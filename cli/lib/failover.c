#include "cli/lib/failover.h"

#include "api/status.h"
#include "cli/lib/refusal.h"

/* ---- after an attempt ---- */

/* The request was not applied, and another member may accept it. */
static bool concerns_one_member(enum refusal refusal)
{
    static const bool rows[REFUSAL_OTHER + 1] = {
        [REFUSAL_NO_LEADER] = true,         [REFUSAL_NOT_LEADER] = true,
        [REFUSAL_NOT_FOR_LEARNER] = true,   [REFUSAL_NO_STATE] = true,
        [REFUSAL_DISK_FULL] = true,         [REFUSAL_LAGGING] = true,
        [REFUSAL_CORRUPT] = true,           [REFUSAL_UNHEALTHY] = true,
        [REFUSAL_TOO_MANY_REQUESTS] = true, [REFUSAL_TOKEN_KEYS_UNAVAILABLE] = true,
        [REFUSAL_TOKEN_KEY] = true,         [REFUSAL_TOKEN_EARLY] = true,
        [REFUSAL_NO_SIGNING_KEY] = true,    [REFUSAL_STREAM_REFUSED] = true,
        [REFUSAL_TRUST_NOT_READY] = true,
    };

    return rows[refusal];
}

/* "User name is empty" follows when authentication is enabled after the login. It is also
 * the answer to a request that names no user, so it counts only without a token. */
static bool needs_new_token(enum refusal refusal, bool had_token)
{
    return refusal == REFUSAL_INVALID_AUTH_TOKEN || refusal == REFUSAL_TOKEN_EXPIRED ||
           refusal == REFUSAL_AUTH_OLD_REVISION ||
           (refusal == REFUSAL_USER_EMPTY && !had_token);
}

/* The Lock and Election services send every error with the code Unknown. */
static int true_code(int code, enum refusal refusal)
{
    if (code != GRPC_UNKNOWN || refusal == REFUSAL_OK) {
        return code;
    }
    if (refusal == REFUSAL_LEADER_CHANGED) {
        return GRPC_UNAVAILABLE;
    }
    return (int)refusal < API_NSTATUS ? (int)api_status_code((enum api_status)refusal)
                                      : code;
}

/* A server sends these when it gives up waiting, and a reset stream maps to them. */
static bool leaves_outcome_open(int code)
{
    return code == GRPC_UNAVAILABLE || code == GRPC_DEADLINE_EXCEEDED ||
           code == GRPC_CANCELLED || code == GRPC_INTERNAL;
}

static bool concerns_the_request(int code)
{
    return code == GRPC_INVALID_ARGUMENT || code == GRPC_NOT_FOUND ||
           code == GRPC_ALREADY_EXISTS || code == GRPC_PERMISSION_DENIED ||
           code == GRPC_FAILED_PRECONDITION || code == GRPC_OUT_OF_RANGE ||
           code == GRPC_UNIMPLEMENTED || code == GRPC_UNAUTHENTICATED;
}

/* Only applying a write yields these, so every attempt with its ID gets the same. */
static bool is_result_of_write(int code, enum refusal refusal)
{
    return code == GRPC_NOT_FOUND || code == GRPC_OUT_OF_RANGE ||
           code == GRPC_FAILED_PRECONDITION || refusal == REFUSAL_KEY_NOT_FOUND;
}

static enum verdict judge_error(const struct attempt *attempt,
                                const struct stream_end *end, bool may_be_applied)
{
    enum refusal refusal = refusal_of(end->text);
    int code = true_code(end->grpc_code, refusal);

    if (end->retry_ms > 0 || refusal == REFUSAL_AUTH_GUESSES) {
        return VERDICT_LATER;
    }
    if (concerns_one_member(refusal)) {
        return VERDICT_NEXT;
    }
    if (refusal == REFUSAL_KEY_UNLISTED && end->was_served) {
        return VERDICT_BROKEN; /* the next connection reads the TLS files again */
    }
    if (attempt->has_login && needs_new_token(refusal, end->had_token)) {
        return VERDICT_LOGIN;
    }
    if (refusal == REFUSAL_AUTH_OLD_REVISION) {
        return VERDICT_AGAIN; /* a certificate's permissions are looked up again */
    }
    if (refusal == REFUSAL_INVALID_REQUEST || refusal == REFUSAL_MESSAGE_TOO_LARGE) {
        return VERDICT_REFUSED; /* their codes do not show that the request is at fault */
    }
    if (attempt->kind == ATTEMPT_STREAM) {
        return concerns_the_request(code) ? VERDICT_REFUSED : VERDICT_NEXT;
    }
    if (may_be_applied) {
        return leaves_outcome_open(code) ? VERDICT_UNKNOWN : VERDICT_REFUSED;
    }
    if (code == GRPC_DEADLINE_EXCEEDED) {
        return VERDICT_LATE;
    }
    return code == GRPC_UNAVAILABLE || code == GRPC_CANCELLED ? VERDICT_NEXT
                                                              : VERDICT_REFUSED;
}

/* Revises a final refusal of an attempt that carried a request ID. */
static enum verdict judge_refused_id(struct attempt *attempt,
                                     const struct stream_end *end)
{
    enum refusal refusal = refusal_of(end->text);
    bool needs_id = attempt->in_doubt && attempt->kind == ATTEMPT_WRITE;

    if (refusal == REFUSAL_NEEDS_VERSION_6 && needs_id) {
        return VERDICT_NEXT;
    }
    if ((refusal == REFUSAL_NEEDS_VERSION_6 || refusal == REFUSAL_REQUEST_ID_EXPIRED) &&
        !needs_id) {
        attempt->in_doubt = false;
        return VERDICT_NEW_ID;
    }
    attempt->in_doubt &= !is_result_of_write(end->grpc_code, refusal);
    return VERDICT_REFUSED;
}

enum verdict failover_judge(struct attempt *attempt, const struct stream_end *end)
{
    bool may_be_applied =
        end->sent && (attempt->kind == ATTEMPT_WRITE || attempt->has_id);
    enum verdict verdict;

    if (!end->answered) {
        verdict = may_be_applied ? VERDICT_UNKNOWN : VERDICT_BROKEN;
    } else if (end->grpc_code == GRPC_OK) {
        verdict = attempt->kind == ATTEMPT_STREAM ? VERDICT_NEXT : VERDICT_DONE;
    } else {
        verdict = judge_error(attempt, end, may_be_applied);
    }
    if (verdict == VERDICT_UNKNOWN) {
        attempt->in_doubt = true;
        if (attempt->has_id) {
            return end->answered ? VERDICT_NEXT : VERDICT_BROKEN;
        }
    }
    return verdict == VERDICT_REFUSED && attempt->has_id ? judge_refused_id(attempt, end)
                                                         : verdict;
}

/* ---- which server comes next ---- */

static void set_offered(struct servers *servers, bool offered)
{
    for (size_t i = 0; i < servers->n; i++) {
        servers->all[i].offered = offered;
    }
}

void failover_begin_round(struct servers *servers)
{
    set_offered(servers, false);
}

void failover_end_round(struct servers *servers)
{
    set_offered(servers, true);
}

bool failover_round_is_over(const struct servers *servers)
{
    return failover_peek(servers, 0) == NULL;
}

static int rank(const struct servers *servers, size_t i, int64_t now_ms)
{
    if (now_ms < servers->all[i].avoid_until_ms) {
        return 2;
    }
    return i < servers->n_given ? 0 : 1;
}

const struct endpoint *failover_peek(const struct servers *servers, int64_t now_ms)
{
    const struct server *best = NULL;
    int best_rank = 0;

    for (size_t i = 0; i < servers->n; i++) {
        const struct server *server = &servers->all[i];
        int own_rank = rank(servers, i, now_ms);

        if (!server->offered && (best == NULL || own_rank < best_rank ||
                                 (own_rank == best_rank && server->left < best->left))) {
            best = server;
            best_rank = own_rank;
        }
    }
    return best != NULL ? &best->ep : NULL;
}

const struct endpoint *failover_take(struct servers *servers, int64_t now_ms)
{
    const struct endpoint *ep = failover_peek(servers, now_ms);

    if (ep != NULL) {
        servers_find(servers, ep)->offered = true;
    }
    return ep;
}

void failover_leave(struct servers *servers, const struct endpoint *ep, bool cannot_serve,
                    int64_t now_ms)
{
    struct server *server = servers_find(servers, ep);

    if (server != NULL) {
        server->left = ++servers->n_left;
        server->avoid_until_ms =
            cannot_serve ? now_ms + FAILOVER_AVOID_MS : server->avoid_until_ms;
    }
}
