/* Finds a new link for the pool: dials, logs in, checks the cluster and admits the link.
 *
 * A round dials each server once. A slow one is not waited for: the next is dialed beside
 * it, and the first that is ready wins. If none is, the waiting calls get all reasons.
 *
 * Handshakes are the cost of a failover, so a server has at most one attempt at a time.
 * A link whose handshake is slow, or whose member has no leader yet, fails its round but
 * stays open for the next. Waits and streams back off between rounds. */
#include <stdio.h>
#include <string.h>

#include "api/status.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "cli/lib/failover.h"
#include "cli/lib/link_pool_private.h"
#include "cli/lib/refusal.h"
#include "cli/lib/socket.h"

#define STAGGER_MS   250 /* until the next server is dialed too */
#define PROGRESS_MS  750 /* more, while the server keeps answering */
#define RETIRED_KEPT 4   /* retired links that stay although the member serves again */
#define REPORT_MAX   (ERR_TEXT_MAX + 128)

#define PARKED_MS LIMIT_HANDSHAKE_MS /* as long as a member waits for a handshake */

#define BACKOFF_FIRST_MS   32
#define BACKOFF_DOUBLINGS  4
#define PATIENCE_DOUBLINGS 2

/* ---- rounds ---- */

/* A search that soon follows another one pauses for twice as long, give or take half. */
static void back_off(struct link_pool *pool)
{
    int64_t now_ms = clock_ms();
    int64_t pause_ms;

    if (now_ms >= pool->searched_ms + FAILOVER_STABLE_MS) {
        pool->n_searches = 0;
    }
    pause_ms = (int64_t)BACKOFF_FIRST_MS << pool->n_searches;
    pool->n_searches += pool->n_searches < BACKOFF_DOUBLINGS;
    pool->searched_ms = now_ms;
    pool->resume_ms = now_ms + pause_ms / 2 + link_pool_jitter_ms(pause_ms);
}

void link_dial_begin_round(struct link_pool *pool)
{
    pool->round++;
    pool->round_began = false;
    pool->failure = (struct io_failure){0};
    pool->n_not_refused = 0;
    pool->rejection.code = 0;
    pool->member_answered = false;
    failover_begin_round(&pool->servers);
}

static bool concerns_certificate(const struct err *why)
{
    return (why->cause & CAUSE_CERTIFICATE) != 0 ||
           refusal_in(why) == REFUSAL_KEY_UNLISTED;
}

/* The line for the callback of client_expect. */
static const char *report_text(const struct err *why, char text[REPORT_MAX])
{
    snprintf(text, REPORT_MAX, "%s: %s%s",
             concerns_certificate(why) ? "Cannot reconnect, still trying"
                                       : "Cluster not found",
             why->text,
             (why->cause & CAUSE_UNKNOWN_CA) != 0
                 ? "; if the cluster's CA has been replaced, run kvctl login again"
                 : "");
    return text;
}

void link_dial_fail_round(struct link_pool *pool)
{
    struct io_failure failure = pool->failure;
    char text[REPORT_MAX];
    struct list wants;

    failure.final |= pool->n_not_refused == 0;
    failure.final &= failure.err.code == ERR_REFUSED;
    pool->orphaned = !pool->member_answered;
    lineage_fail_round(&pool->lineage, pool->orphaned,
                       pool->long_running ? report_text(&failure.err, text) : NULL);
    if (pool->rejection.code != 0 && pool->long_running && pool->orphaned &&
        !failure.final) {
        lineage_report_rejection(&pool->lineage, report_text(&pool->rejection, text));
    }
    back_off(pool);
    list_init(&wants);
    LIST_FOREACH_SAFE (at, &pool->wants) {
        if (want_of(at)->round <= pool->round &&
            link_pool_choose(pool, want_of(at)) == NULL) {
            list_del(at);
            list_add_tail(&wants, at);
        }
    }
    link_dial_begin_round(pool);
    while (!list_empty(&wants)) {
        struct io_want *want = want_of(wants.next);

        io_want_no_more(want);
        want->failed(want, &failure);
    }
}

static struct pooled *find_attempt(const struct link_pool *pool,
                                   const struct endpoint *ep)
{
    LIST_FOREACH (at, &pool->links) {
        struct pooled *one = pooled_of(at);

        if ((one->role == ROLE_JOINING || one->role == ROLE_PARKED) &&
            strcmp(link_endpoint(one->link)->text, ep->text) == 0) {
            return one;
        }
    }
    return NULL;
}

/* Behind the only configured endpoint, a new connection may reach a better member. */
static bool may_be_balancer(const struct link_pool *pool, const struct endpoint *ep)
{
    return pool->servers.n_given == 1 && servers_is_given(&pool->servers, ep);
}

static int64_t patience_ms(const struct link_pool *pool, const struct endpoint *ep)
{
    int64_t dial_ms = pool->options->dial_timeout_ms;

    if (dial_ms >= PARKED_MS) {
        return dial_ms;
    }
    return may_be_balancer(pool, ep)
               ? i64_min(dial_ms << pool->n_slow_handshakes, PARKED_MS)
               : PARKED_MS;
}

static struct pooled *dial(struct link_pool *pool, const struct endpoint *ep,
                           int64_t now_ms)
{
    struct pooled *one = mem_zero(sizeof(*one));

    io_trace(pool->io, "%s: connecting", ep->text);
    one->link =
        link_open(ep, io_tls_for(pool->io, ep), now_ms + pool->options->dial_timeout_ms,
                  pool->options->ping_ms);
    link_set_patience(one->link, patience_ms(pool, ep));
    list_add_tail(&pool->links, &one->in_pool);
    one->dialed_ms = now_ms;
    link_hear(one->link, now_ms);
    return one;
}

void link_dial_next(struct link_pool *pool, int64_t now_ms)
{
    const struct pooled *used =
        pool->round_began ? NULL : link_pool_find_in_use(pool, NULL);
    const struct endpoint *ep;
    struct pooled *one;

    if (!pool->round_began && used == NULL) {
        io_refresh_options(pool->io);
    }
    ep = used != NULL ? link_endpoint(used->link) : failover_take(&pool->servers, now_ms);
    one = find_attempt(pool, ep);
    one = one != NULL ? one : dial(pool, ep, now_ms);
    one->role = ROLE_JOINING;
    one->tried_ms = now_ms;
    pool->round_began = true;
}

/* When the round turned to the link, or its server last answered. */
static int64_t progress_ms(const struct pooled *one)
{
    return i64_max(one->tried_ms, link_heard_ms(one->link));
}

static bool only_waits_want_links(const struct link_pool *pool)
{
    LIST_FOREACH (at, &pool->wants) {
        if (!want_of(at)->lasting && want_of(at) != &pool->successor) {
            return false;
        }
    }
    return true;
}

int64_t link_dial_due_ms(const struct link_pool *pool)
{
    int64_t due_ms = 0;

    if (!link_pool_lacks_link(pool, false) || failover_round_is_over(&pool->servers)) {
        return INT64_MAX;
    }
    if (!pool->round_began && link_pool_find_in_use(pool, NULL) == NULL &&
        only_waits_want_links(pool)) {
        return pool->resume_ms; /* other calls have their own pauses and deadlines */
    }
    LIST_FOREACH (at, &pool->links) {
        const struct pooled *one = pooled_of(at);

        /* The steps of a handshake count, but a server could answer pings forever. */
        if (one->role == ROLE_JOINING) {
            due_ms = i64_max(due_ms, STAGGER_MS + i64_min(progress_ms(one),
                                                          one->tried_ms + PROGRESS_MS));
        }
    }
    return due_ms;
}

/* An unrelated cluster rejects credentials before it can be recognized. */
static bool is_member(struct link_pool *pool, const struct pooled *one)
{
    const struct server *server = servers_find(&pool->servers, link_endpoint(one->link));

    return pool->lineage.seen.cluster_id == 0 || server == NULL || server->is_member;
}

static void judge_refused_key(struct link_pool *pool, const struct pooled *one,
                              struct io_failure *why)
{
    if (pool->key_refused_ms == 0) {
        pool->key_refused_ms = clock_ms();
    }
    why->grpc_code = GRPC_PERMISSION_DENIED;
    why->passing = pool->lineage.seen.cluster_id != 0 &&
                   one->dialed_ms < pool->key_refused_ms + FAILOVER_NEW_KEY_MS;
    why->final = !why->passing && is_member(pool, one);
}

static bool is_handshaking(const struct pooled *one)
{
    return link_state(one->link) == LINK_SECURING ||
           link_state(one->link) == LINK_GREETING;
}

/* The next round logs in and checks the cluster again. */
static void park(struct pooled *one)
{
    login_close(&one->login);
    member_query_close(&one->query);
    one->login = (struct login){0};
    one->query = (struct member_query){0};
    one->local_only = false;
    one->role = ROLE_PARKED;
}

static bool is_worth_parking(const struct link_pool *pool, const struct pooled *one,
                             const struct io_failure *why)
{
    const struct endpoint *ep = link_endpoint(one->link);

    if (is_handshaking(one)) {
        return patience_ms(pool, ep) > pool->options->dial_timeout_ms;
    }
    return why->passing && why->err.code == ERR_REFUSED &&
           link_takes_streams(one->link) && link_n_streams(one->link) == 0 &&
           !may_be_balancer(pool, ep);
}

static void give_up(struct link_pool *pool, struct pooled *one)
{
    if ((is_handshaking(one) || link_error(one->link)->code == ERR_TIMEOUT) &&
        may_be_balancer(pool, link_endpoint(one->link))) {
        pool->n_slow_handshakes += pool->n_slow_handshakes < PATIENCE_DOUBLINGS;
    }
    link_pool_drop(one);
}

/* Takes a link that did not become ready out of the round. */
static void reject(struct link_pool *pool, struct pooled *one, struct io_failure why)
{
    const struct endpoint *ep = link_endpoint(one->link);
    bool parks = is_worth_parking(pool, one, &why); /* a refused key needs a new link */

    if (refusal_in(&why.err) == REFUSAL_KEY_UNLISTED) {
        judge_refused_key(pool, one, &why);
    }
    io_trace(pool->io, "%s: %s", ep->text, why.err.text);
    io_failure_add(&pool->failure, ep, &why);
    pool->n_not_refused += why.passing || why.err.code != ERR_REFUSED;
    if (concerns_certificate(&why.err)) {
        err_set_cause(&pool->rejection, ERR_NETWORK, why.err.cause, "%s: %s", ep->text,
                      why.err.text);
    }
    if (why.final) {
        failover_end_round(&pool->servers);
    }
    failover_leave(&pool->servers, ep, false, clock_ms());
    if (parks) {
        park(one);
    } else {
        give_up(pool, one);
    }
}

/* ---- links that join ---- */

/* The first link that is ready wins the round. */
static void admit(struct link_pool *pool, struct pooled *up)
{
    const struct endpoint *ep = link_endpoint(up->link);
    struct server *server = servers_find(&pool->servers, ep);
    const struct pooled *used = link_pool_find_in_use(pool, NULL);
    size_t n_retired = 0;

    io_trace(pool->io, "%s: connected", ep->text);
    if (used == NULL) {
        back_off(pool);
    }
    if (used != NULL && strcmp(link_endpoint(used->link)->text, ep->text) != 0) {
        link_pool_retire_all(pool);
    }
    up->role = link_pool_count(pool, ROLE_SHARED) > 0 && link_pool_lacks_link(pool, true)
                   ? ROLE_RESERVED
                   : ROLE_SHARED;
    up->ready_ms = clock_ms();
    up->history = pool->lineage.history;
    up->query.state = QUERY_NONE;
    for (struct list *at = pool->links.prev; at != &pool->links; at = at->prev) {
        struct pooled *other = pooled_of(at);

        if (other->role == ROLE_JOINING || other->role == ROLE_PARKED) {
            other->role = ROLE_RETIRED;
            other->superseded = true;
            stream_stop(&other->login.stream);
            stream_stop(&other->query.stream);
        } else if (other->role == ROLE_RETIRED && !up->local_only) {
            other->superseded |=
                strcmp(link_endpoint(other->link)->text, ep->text) != 0 ||
                ++n_retired > RETIRED_KEPT;
        }
    }
    if (server != NULL) {
        server->is_member = true;
    }
    strcpy(pool->last, ep->text);
    pool->orphaned = false;
    pool->key_refused_ms = 0;
    pool->n_slow_handshakes = 0;
    lineage_connect(&pool->lineage);
    io_set_current(pool->io, ep);
    link_dial_begin_round(pool);
    if (!pool->refresh.waiting ||
        pool->refresh.due_ms > up->ready_ms + 2 * REFRESH_FIRST_MS) {
        link_pool_refresh_later(pool, REFRESH_FIRST_MS);
    }
}

/* A wrong password ends the round, unless it may come from an unrelated cluster. */
static void reject_login(struct link_pool *pool, struct pooled *one)
{
    pool->member_answered |= one->login.passing;
    reject(pool, one,
           (struct io_failure){.err = one->login.err,
                               .passing = one->login.passing,
                               .final = one->login.wrong && is_member(pool, one)});
}

static void check_cluster(struct link_pool *pool, struct pooled *one)
{
    struct member_query *query = &one->query;
    struct io_failure why = {0};

    if (query->state == QUERY_NONE) {
        link_pool_ask(pool, one, QUERY_TIMELINES);
    } else if (query->state == QUERY_FAILED && query->step == QUERY_TIMELINES &&
               query->grpc_code == GRPC_UNIMPLEMENTED) {
        link_pool_ask(pool, one, QUERY_MEMBERS);
    } else if (query->state == QUERY_FAILED && query->step != QUERY_STATUS &&
               query->passing && link_pool_has_local_want(pool)) {
        pool->member_answered = true;
        one->local_only = true;
        link_pool_ask(pool, one, QUERY_STATUS);
    }
    if (query->state == QUERY_FAILED && pool->lineage.seen.cluster_id == 0 &&
        query->grpc_code != 0 && !query->passing) {
        admit(pool, one); /* the caller gets the same refusal, or needs no login */
        return;
    }
    if (query->state == QUERY_FAILED) {
        if (query->needs_login) {
            login_forget(&pool->token);
        }
        pool->member_answered |= query->passing;
        reject(pool, one,
               (struct io_failure){.err = query->err,
                                   .grpc_code = query->grpc_code,
                                   .passing = query->passing});
    } else if (query->state == QUERY_DONE && link_pool_accept_cluster(pool, one, &why)) {
        admit(pool, one);
    } else if (query->state == QUERY_DONE) {
        reject(pool, one, why);
    }
}

/* A member hangs up after it has rejected a key, and one read can bring both. */
static const struct err *why_down(const struct pooled *one)
{
    if (refusal_in(&one->login.err) == REFUSAL_KEY_UNLISTED) {
        return &one->login.err;
    }
    return refusal_in(&one->query.err) == REFUSAL_KEY_UNLISTED ? &one->query.err
                                                               : link_error(one->link);
}

int64_t link_dial_tend_ms(const struct link_pool *pool, const struct pooled *one)
{
    if (one->role == ROLE_PARKED && link_state(one->link) == LINK_UP) {
        return one->dialed_ms + PARKED_MS;
    }
    return one->role == ROLE_JOINING && is_handshaking(one)
               ? progress_ms(one) + pool->options->dial_timeout_ms
               : INT64_MAX;
}

void link_dial_tend(struct link_pool *pool, struct pooled *one, int64_t now_ms)
{
    bool is_due = now_ms >= link_dial_tend_ms(pool, one);

    if (one->role == ROLE_PARKED) {
        if (is_due || link_is_ending(one->link)) {
            give_up(pool, one);
        }
        return;
    }
    if (is_due) {
        struct io_failure why = {0};

        link_explain_silence(one->link, &why.err);
        reject(pool, one, why);
        return;
    }
    if (link_state(one->link) == LINK_DOWN) {
        reject(pool, one, (struct io_failure){.err = *why_down(one)});
        return;
    }
    if (link_state(one->link) != LINK_UP) {
        return;
    }
    link_pool_tend_login(pool, one, now_ms);
    if (one->login.state == LOGIN_FAILED) {
        reject_login(pool, one);
    } else if (is_logging_in(pool, one)) {
        return;
    } else if (pool->lineage.seen.cluster_id == 0 && pool->lineage.mark.rank == 0) {
        admit(pool, one);
    } else {
        check_cluster(pool, one);
    }
}
