/* A check asks for the CAs on the command's own connection, which a member answers
 * without a quorum. Only outdated files cause a renewal, which has its own connection.
 * The thread blocks all signals, and neither the network nor the disk is ever waited for
 * on the I/O thread that renews leases. */
#include "cli/trust/auto_renew.h"

#include <openssl/ssl.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/limits.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "base/small_file.h"
#include "base/thread.h"
#include "cli/admin/trust.h"
#include "cli/context_file.h"
#include "cli/context_mark.h"
#include "cli/context_warn.h"
#include "cli/lib/kvd_parts.h"
#include "cli/lib/refusal.h"
#include "cli/trust/credentials.h"
#include "cli/trust/endpoint_list.h"
#include "cli/trust/renewal.h"

#define OPTIONAL_MS     1000 /* the most that a check may delay a command */
#define BACKGROUND_MS   5000
#define INTERVAL_MIN_MS 1000
#define INTERVAL_MAX_MS 10000
#define EXPIRY_MARGIN_S 2

struct auto_renew {
    char *dir;
    char *endpoints;
    int64_t timeout_ms;
    int64_t interval_ms;
    bool may_be_read_only; /* as a mounted login directory, which its host renews */
    bool warned;
    bool checked; /* by the thread */
    struct client *client;
    struct context_mark *mark; /* the session's */
    bool running;
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t wake;
    atomic_bool stopping;
};

/* ---- renewing ---- */

/* The member that the command uses is known to respond, so it comes first. */
static void renew(struct auto_renew *r, enum enroll_retry retry, int64_t timeout_ms,
                  bool urgent)
{
    char endpoints[TOKEN_ENDPOINTS_MAX] = "";
    struct renewal_order order = {r->dir, endpoints, timeout_ms, retry, &r->stopping};
    struct err err;
    int rc;

    if (r->may_be_read_only && credentials_check_writable(r->dir, false, NULL) != 0) {
        return;
    }
    if (r->client != NULL) {
        client_endpoint(r->client, endpoints);
    }
    endpoint_list_add(endpoints, r->endpoints);
    rc = renewal_run(&order, &err);
    if (rc != 0 && (urgent || rc == ERR_IO || rc == ERR_INVALID || rc == ERR_STALE) &&
        !r->warned && !atomic_load(&r->stopping)) {
        fprintf(stderr, "warning: cannot renew the certificate in %s: %s\n", r->dir,
                err.text);
        r->warned = true;
    }
}

/* A certificate from the first of two CAs is rejected once a rotation is forced to end.
 */
static void renew_if_due(struct auto_renew *r, int64_t optional_ms)
{
    struct stored_credentials stored;
    int64_t now_s = time(NULL);
    bool loaded = credentials_load(r->dir, &stored, NULL) == 0;
    bool unusable = !loaded || !token_has_ca(&stored.trust, stored.issuer) ||
                    now_s + EXPIRY_MARGIN_S >= cert_until_s(stored.cert);
    bool due = credentials_are_due(&stored, now_s) ||
               (stored.trust.n_cas == 2 &&
                memcmp(stored.issuer, stored.trust.ca_ids[0], KEY_ID_SIZE) == 0);

    r->interval_ms = i64_max(
        INTERVAL_MIN_MS, i64_min(INTERVAL_MAX_MS, (int64_t)stored.state.lifetime_s * 50));
    credentials_close(&stored);
    if (unusable) {
        renew(r, ENROLL_RETRY_REACHABLE, r->timeout_ms, true);
    } else if (due) {
        renew(r, ENROLL_RETRY_NONE, optional_ms, false);
    }
}

/* ---- checking ---- */

/* A patient call never makes the client leave a member that is slow. The thread's calls
 * require a leader, so that a failover never settles for a member without one. */
static int ask(struct auto_renew *r, const struct client_method *method,
               const ProtobufCMessage *message, struct arena *arena, void *reply)
{
    struct client_method variant = *method;
    struct client_request request = {
        .method = &variant,
        .message = message,
        .timeout_ms = r->running ? BACKGROUND_MS : i64_min(OPTIONAL_MS, r->timeout_ms),
        .patient = true,
        .canceled = &r->stopping,
    };

    variant.local = !r->running;
    return client_ask(r->client, &request, arena, reply, &(struct err){0});
}

/* After a recovery, the former members usually join again at their old addresses. */
static bool awaits_members(struct auto_renew *r, size_t n_members, struct arena *arena)
{
    Kvd__V1__ListTimelinesRequest request = KVD__V1__LIST_TIMELINES_REQUEST__INIT;
    const Kvd__V1__ListTimelinesResponse *res;

    return n_members < ENDPOINT_LIST_ENOUGH &&
           (ask(r, &client_list_timelines, &request.base, arena, &res) != 0 ||
            (res->succession != NULL && res->succession->former_members > n_members));
}

static void follow_members(struct auto_renew *r, const Kvd__V1__GetAuthorityResponse *res,
                           struct arena *arena)
{
    Etcdserverpb__MemberListRequest request = ETCDSERVERPB__MEMBER_LIST_REQUEST__INIT;
    const Etcdserverpb__MemberListResponse *list;
    char members[TOKEN_ENDPOINTS_MAX] = "";
    char endpoint[TOKEN_ENDPOINTS_MAX] = "";
    bool complete = true;

    if (credentials_check_writable(r->dir, false, NULL) != 0 ||
        ask(r, &client_member_list, &request.base, arena, &list) != 0 ||
        list->header == NULL || list->header->member_id != res->header->member_id) {
        return;
    }
    for (size_t i = 0; i < list->n_members; i++) {
        complete &= list->members[i]->n_clienturls > 0;
        for (size_t k = 0; k < list->members[i]->n_clienturls; k++) {
            endpoint_list_add_member(members, list->members[i]->clienturls[k]);
        }
    }
    complete = complete && !awaits_members(r, list->n_members, arena);
    client_endpoint(r->client, endpoint);
    if (credentials_claim(r->dir, res->header->cluster_id, endpoint)) {
        (void)credentials_follow(r->dir, members, res->authority->generation, complete,
                                 NULL);
    }
}

static bool is_outdated(const struct stored_credentials *stored,
                        const Kvd__V1__GetAuthorityResponse *res)
{
    return !credentials_match(stored, res->authority) ||
           credentials_are_due(stored, time(NULL)) ||
           (res->authority->phase >= KVD__V1__AUTHORITY__PHASE__USERS &&
            res->caller->progress != KVD__V1__LISTED_KEY__PROGRESS__PRESENTS);
}

static void check(struct auto_renew *r)
{
    Kvd__V1__GetAuthorityRequest request = KVD__V1__GET_AUTHORITY_REQUEST__INIT;
    const Kvd__V1__GetAuthorityResponse *res;
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    struct stored_credentials stored = {0};

    if (ask(r, &client_trust_authority, &request.base, &arena, &res) == 0 &&
        res->header != NULL && res->authority != NULL && res->caller != NULL &&
        credentials_load(r->dir, &stored, NULL) == 0 &&
        !credentials_are_newer(&stored, res->authority)) {
        if (is_outdated(&stored, res)) {
            renew(r, ENROLL_RETRY_NONE, r->timeout_ms, false);
        }
        if (res->authority->generation != stored.state.members_generation ||
            (stored.state.cluster_id != 0 &&
             res->header->cluster_id != stored.state.cluster_id)) {
            follow_members(r, res, &arena);
        }
    }
    credentials_close(&stored);
    arena_close(&arena);
}

/* ---- the thread ---- */

/* Returns false if the thread should exit. */
static bool pause_for(struct auto_renew *r, int64_t ms)
{
    struct timespec until;
    int64_t ns;

    clock_gettime(CLOCK_MONOTONIC, &until);
    ns = until.tv_nsec + ms * 1000000;
    until.tv_sec += ns / 1000000000;
    until.tv_nsec = ns % 1000000000;
    pthread_mutex_lock(&r->lock);
    while (!atomic_load(&r->stopping) &&
           pthread_cond_clockwait(&r->wake, &r->lock, CLOCK_MONOTONIC, &until) == 0) {
    }
    pthread_mutex_unlock(&r->lock);
    return !atomic_load(&r->stopping);
}

static void *run(void *arg)
{
    struct auto_renew *r = arg;

    for (int64_t ms = INTERVAL_MIN_MS; pause_for(r, ms); ms = r->interval_ms) {
        renew_if_due(r, BACKGROUND_MS);
        check(r);
        context_mark_update(r->mark, r->client, &r->stopping);
        r->checked |= !atomic_load(&r->stopping);
    }
    return NULL;
}

void auto_renew_start(struct session *session)
{
    struct auto_renew *r = session->renewal;

    if (r != NULL) {
        r->client = kvd_inner(session->kvd);
        r->mark = session->mark;
        r->running = true;
        if (thread_start(&r->thread, run, r) != 0) {
            r->running = false;
            fputs("warning: cannot start the thread that renews the certificate\n",
                  stderr);
        }
    }
}

void auto_renew_stop(struct session *session)
{
    struct auto_renew *r = session->renewal;

    if (r == NULL || !r->running) {
        return;
    }
    pthread_mutex_lock(&r->lock);
    atomic_store(&r->stopping, true);
    pthread_cond_signal(&r->wake);
    pthread_mutex_unlock(&r->lock);
    client_cancel(r->client);
    pthread_join(r->thread, NULL);
    atomic_store(&r->stopping, false);
    r->running = false;
}

/* ---- the session ---- */

static bool is_file_of(const char *path, const char *dir, const char *name)
{
    char *expected = mem_printf("%s/%s", dir, name);
    struct file_mark a = file_mark_at(path);
    struct file_mark b = file_mark_at(expected);
    /* Another process may replace the file between the two looks. */
    bool same = path != NULL && (strcmp(path, expected) == 0 || file_mark_same(&a, &b));

    free(expected);
    return same;
}

/* Responses count only from servers that the directory's own CAs have verified. */
static bool verifies_servers(const struct session *session, const char *dir)
{
    for (size_t i = 0; i < session->n_endpoints; i++) {
        if (session->endpoints[i].scheme == ENDPOINT_HTTP) {
            return false;
        }
    }
    return !session->settings.insecure_skip_tls_verify &&
           is_file_of(session->settings.cacert, dir, CREDENTIALS_CA);
}

void auto_renew_open(struct session *session)
{
    const struct settings *set = &session->settings;
    char *dir = credentials_dir_of(set->cert);
    struct auto_renew *r;

    if (dir == NULL || !verifies_servers(session, dir)) {
        free(dir);
        return;
    }
    /* The process may exit while a thread uses OpenSSL. */
    OPENSSL_init_ssl(OPENSSL_INIT_NO_ATEXIT, NULL);
    r = session->renewal = mem_zero(sizeof(*r));
    r->dir = dir;
    r->may_be_read_only = login_dir_is_named(set->context);
    r->endpoints = mem_strdup(set->discovery_srv == NULL ? set->endpoints : "");
    r->timeout_ms = set->command_timeout_ms;
    pthread_mutex_init(&r->lock, NULL);
    pthread_cond_init(&r->wake, NULL);
    renew_if_due(r, i64_min(OPTIONAL_MS, r->timeout_ms));
}

void auto_renew_finish(struct session *session)
{
    struct auto_renew *r = session->renewal;
    struct kvd_client *client;

    /* A lock that could not be released in time abandons the session's client. */
    if (r == NULL || (r->running && session->kvd == NULL) ||
        session_kvd(session, &client, &(struct err){0}) != EXIT_OK) {
        return;
    }
    auto_renew_stop(session);
    if (!r->checked) {
        check(r);
    }
}

/* The member without a leader may be one that a CA rotation skipped, like this context.
 */
static bool others_have_new_ca(const struct auto_renew *r)
{
    struct renewal_order order = {r->dir, r->endpoints,
                                  i64_min(BACKGROUND_MS, r->timeout_ms),
                                  ENROLL_RETRY_NONE, NULL};
    struct err err;

    return renewal_run(&order, &err) != 0 && (err.cause & CAUSE_OTHER_CA) != 0;
}

/* --endpoints replaces the current context, including its certificates. */
static void suggest_context(const struct session *session)
{
    const struct settings *set = &session->settings;
    bool is_variable = (session->from_environment & ~session->from_arguments &
                        context_option_bit("endpoints")) != 0;
    const char *variable = context_variable("KVCTL", "endpoints") != NULL
                               ? "KVCTL_ENDPOINTS"
                               : "ETCDCTL_ENDPOINTS";
    struct contexts contexts;
    const char *name = contexts_open(&contexts, &(struct err){0}) == 0
                           ? contexts_current(&contexts)
                           : NULL;
    const json_t *context = name != NULL ? json_object_get(contexts.all, name) : NULL;
    const char *endpoints = context_stored(context, "endpoints");
    char *dir = credentials_dir_of(context_stored(context, "cert"));

    if (dir != NULL && endpoints != NULL &&
        endpoint_list_overlaps(set->endpoints, endpoints)) {
        fprintf(stderr,
                "With %s, the current context is not used. To use its "
                "certificates, add --context %s.\n",
                is_variable ? variable : "--endpoints", name);
    }
    free(dir);
    contexts_close(&contexts);
}

void auto_renew_explain(const struct session *session, bool unreachable,
                        const struct err *err)
{
    const struct settings *set = &session->settings;

    if (session->renewal != NULL) {
        if ((err->cause & CAUSE_UNKNOWN_CA) != 0 ||
            (refusal_in(err) == REFUSAL_NO_LEADER &&
             others_have_new_ca(session->renewal))) {
            fputs(RENEWAL_TEXT_LOGIN_AGAIN "\n", stderr);
        }
    } else if (unreachable && !session->offline && !session->printer.etcd &&
               set->context == NULL && set->cacert == NULL &&
               !context_uses_default(session)) {
        suggest_context(session);
    }
}

void auto_renew_close(struct session *session)
{
    struct auto_renew *r = session->renewal;

    if (r != NULL) {
        auto_renew_stop(session);
        pthread_mutex_destroy(&r->lock);
        pthread_cond_destroy(&r->wake);
        free(r->dir);
        free(r->endpoints);
        free(r);
        session->renewal = NULL;
    }
}
