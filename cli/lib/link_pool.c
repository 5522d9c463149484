/* Happy path: a call wants a link, the best server is dialed, the link logs in, and all
 * calls share it. Once the client belongs to a cluster, a new link must first prove that
 * it leads there. More links to the same member are opened when the stream limit is
 * reached, and for renewals and releases when the others are crowded.
 *
 * A round dials each server once. A slow one is not waited for: the next is dialed beside
 * it, and the first that is ready wins. If none is, the waiting calls get all reasons.
 *
 * When a member cannot serve, its links are retired: they accept nothing new. They are
 * closed once another member serves and only waits and streams remain on them, which then
 * resume there. Closing is safer than resetting the streams, because kvd 0.3.0 answers
 * the reset of an Acquire by releasing its hold. */
#include "cli/lib/link_pool.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "api/status.h"
#include "base/check.h"
#include "base/mem.h"
#include "cli/lib/failover.h"
#include "cli/lib/member_query.h"
#include "cli/lib/socket.h"

#define STAGGER_MS 250 /* until the next server is dialed too */
#define LOGIN_MS   5000
#define RETIRED_KEPT                                                                     \
    4                    /* retired links that are kept although the member serves again \
                          */
#define KVD_PING_MS 2000 /* unlike etcd, kvd accepts frequent pings */

/* A client that ends soon does not ask for the members, and the clients of a failed
 * member do not all ask at once: each pause is up to twice as long. */
#define REFRESH_FIRST_MS 1000
#define REFRESH_AGAIN_MS 30000

enum role {
    ROLE_JOINING,  /* dialing, logging in or being checked */
    ROLE_SHARED,   /* for all calls */
    ROLE_RESERVED, /* for renewals and releases */
    ROLE_RETIRED,
};

struct pooled {
    struct list in_pool;
    struct link *link;
    enum role role;
    struct login login;
    struct member_query query;
    int64_t ready_ms;
    bool local_only; /* the member had no quorum when it was checked */
    bool superseded; /* another member serves the client now */
    bool identified; /* it was asked for the timelines */
    bool discovers;  /* the member list follows the running query */
    bool may_log_in; /* once for each refresh, if its token is rejected */
};

struct link_pool {
    struct io *io;
    const struct io_options *options;
    struct list wants;
    struct list links; /* oldest first */
    struct servers servers;
    struct io_task refresh;
    struct io_want successor; /* finds a member for the streams on retired links */

    struct lineage lineage;
    _Atomic uint64_t history;     /* a copy for other threads */
    bool long_running;            /* a wait or stream was opened */
    char last[ENDPOINT_TEXT_MAX]; /* the endpoint that served last */
    bool orphaned;                /* the last round found no member of the cluster */

    uint64_t round;
    bool round_began;
    int64_t dialed_ms;
    struct io_failure failure; /* of this round */
    size_t n_not_refused;      /* servers that failed without a final refusal */
    bool member_answered;      /* one that may be a member could not serve */
};

static struct pooled *pooled_of(const struct list *at)
{
    return container_of(at, struct pooled, in_pool);
}

static bool is_in_use(const struct pooled *one)
{
    return one->role == ROLE_SHARED || one->role == ROLE_RESERVED;
}

static size_t count(const struct link_pool *pool, enum role role)
{
    size_t n = 0;

    LIST_FOREACH (at, &pool->links) {
        n += pooled_of(at)->role == role;
    }
    return n;
}

static struct pooled *find_in_use(const struct link_pool *pool, const struct link *link)
{
    LIST_FOREACH (at, &pool->links) {
        if (is_in_use(pooled_of(at)) && (link == NULL || pooled_of(at)->link == link)) {
            return pooled_of(at);
        }
    }
    return NULL;
}

static bool is_logging_in(const struct link_pool *pool, const struct pooled *one)
{
    return io_has_login(pool->io) && one->login.state != LOGIN_DONE;
}

/* Ends the streams that it still has. */
static void drop(struct pooled *one)
{
    list_del(&one->in_pool);
    link_close(one->link);
    login_close(&one->login);
    member_query_close(&one->query);
    free(one);
}

/* ---- who wants a link ---- */

void io_want(struct io *io, struct io_want *want)
{
    struct link_pool *pool = io_pool(io);

    CHECK(!want->waiting);
    want->waiting = true;
    want->round = pool->round + pool->round_began;
    pool->long_running |= want->lasting;
    list_add_tail(&pool->wants, &want->link);
}

void io_want_no_more(struct io_want *want)
{
    if (want->waiting) {
        want->waiting = false;
        list_del(&want->link);
    }
}

static struct io_want *want_of(const struct list *at)
{
    return container_of(at, struct io_want, link);
}

/* Returns the link for a want, which may still be logging in, or NULL. */
static struct pooled *choose(const struct link_pool *pool, const struct io_want *want)
{
    struct pooled *shared = NULL;

    LIST_FOREACH (at, &pool->links) {
        struct pooled *one = pooled_of(at);

        if (!is_in_use(one) || !link_takes_streams(one->link) ||
            (one->local_only && !want->local)) {
            continue;
        }
        if (one->role == ROLE_RESERVED && want->priority) {
            return one;
        }
        if (one->role == ROLE_SHARED && shared == NULL &&
            !(want->priority && link_is_crowded(one->link))) {
            shared = one;
        }
    }
    return shared;
}

/* Whether a want has no link. priority: only renewals and releases count. */
static bool lacks_link(const struct link_pool *pool, bool priority)
{
    bool has_room = !priority && count(pool, ROLE_SHARED) < POOL_SHARED_MAX;
    bool may_reserve = count(pool, ROLE_RESERVED) < POOL_SHARED_MAX;

    LIST_FOREACH (at, &pool->wants) {
        if ((want_of(at)->priority ? may_reserve : has_room) &&
            choose(pool, want_of(at)) == NULL) {
            return true;
        }
    }
    return false;
}

static bool has_local_want(const struct link_pool *pool)
{
    LIST_FOREACH (at, &pool->wants) {
        if (want_of(at)->local) {
            return true;
        }
    }
    return false;
}

/* Returns whether any want got a link. Callbacks may add and remove wants. */
static bool give_links(struct link_pool *pool)
{
    struct list wants;
    bool gave = false;

    list_init(&wants);
    list_splice_tail(&wants, &pool->wants);
    while (!list_empty(&wants)) {
        struct io_want *want = want_of(wants.next);
        struct pooled *one = choose(pool, want);

        if (one == NULL || is_logging_in(pool, one)) {
            list_del(&want->link);
            list_add_tail(&pool->wants, &want->link);
        } else {
            gave = true;
            io_want_no_more(want);
            want->ready(want, one->link);
        }
    }
    return gave;
}

/* ---- rounds ---- */

static void begin_round(struct link_pool *pool)
{
    pool->round++;
    pool->round_began = false;
    pool->failure = (struct io_failure){0};
    pool->n_not_refused = 0;
    pool->member_answered = false;
    failover_begin_round(&pool->servers);
}

/* Tells the wants that have waited since the round began. */
static void fail_round(struct link_pool *pool)
{
    struct io_failure failure = pool->failure;
    struct list wants;

    failure.final |= pool->n_not_refused == 0;
    failure.final &= failure.err.code == ERR_REFUSED;
    pool->orphaned = !pool->member_answered;
    lineage_fail_round(&pool->lineage, pool->orphaned,
                       pool->long_running ? failure.err.text : NULL);
    list_init(&wants);
    LIST_FOREACH_SAFE (at, &pool->wants) {
        if (want_of(at)->round <= pool->round && choose(pool, want_of(at)) == NULL) {
            list_del(at);
            list_add_tail(&wants, at);
        }
    }
    begin_round(pool);
    while (!list_empty(&wants)) {
        struct io_want *want = want_of(wants.next);

        io_want_no_more(want);
        want->failed(want, &failure);
    }
}

/* A further link goes to the member in use, whatever its rank. */
static void dial_next(struct link_pool *pool, int64_t now_ms)
{
    const struct pooled *used = pool->round_began ? NULL : find_in_use(pool, NULL);
    const struct endpoint *ep =
        used != NULL ? link_endpoint(used->link) : failover_take(&pool->servers, now_ms);
    struct pooled *one = mem_zero(sizeof(*one));

    io_trace(pool->io, "%s: connecting", ep->text);
    one->link =
        link_open(ep, io_tls_for(pool->io, ep), now_ms + pool->options->dial_timeout_ms,
                  pool->options->ping_ms);
    list_add_tail(&pool->links, &one->in_pool);
    pool->round_began = true;
    pool->dialed_ms = now_ms;
    link_hear(one->link, now_ms);
}

/* When to dial the next server; INT64_MAX: not at all. */
static int64_t dial_due_ms(const struct link_pool *pool)
{
    if (!lacks_link(pool, false) || failover_round_is_over(&pool->servers)) {
        return INT64_MAX;
    }
    return count(pool, ROLE_JOINING) == 0 ? 0 : pool->dialed_ms + STAGGER_MS;
}

/* Drops a link that did not become ready. */
static void reject(struct link_pool *pool, struct pooled *one, struct io_failure why)
{
    const struct endpoint *ep = link_endpoint(one->link);

    io_trace(pool->io, "%s: %s", ep->text, why.err.text);
    io_failure_add(&pool->failure, ep, &why);
    pool->n_not_refused += why.passing || why.err.code != ERR_REFUSED;
    if (why.final) {
        failover_end_round(&pool->servers);
    }
    failover_leave(&pool->servers, ep, false, clock_ms());
    drop(one);
}

/* ---- leaving a member ---- */

static void retire_all(struct link_pool *pool)
{
    LIST_FOREACH (at, &pool->links) {
        if (is_in_use(pooled_of(at))) {
            pooled_of(at)->role = ROLE_RETIRED;
        }
    }
}

static void leave(struct link_pool *pool, struct pooled *one, bool cannot_serve)
{
    int64_t now_ms = clock_ms();

    retire_all(pool);
    failover_leave(&pool->servers, link_endpoint(one->link), cannot_serve, now_ms);
    if (count(pool, ROLE_JOINING) == 0) {
        begin_round(pool);
        io_set_current(pool->io, failover_peek(&pool->servers, now_ms));
    }
    LIST_FOREACH (at, &pool->links) {
        if (link_has_waits(pooled_of(at)->link) && !pool->successor.waiting) {
            io_want(pool->io, &pool->successor);
        }
    }
}

void io_follow(struct io *io, const struct link *link, enum verdict verdict)
{
    struct link_pool *pool = io_pool(io);
    struct pooled *one = find_in_use(pool, link);

    CHECK(link != NULL);
    if (one == NULL) {
        return;
    }
    if (verdict == VERDICT_NEXT) {
        leave(pool, one, true);
    } else if (verdict == VERDICT_BROKEN) {
        leave(pool, one, clock_ms() < one->ready_ms + FAILOVER_STABLE_MS);
    } else if (verdict == VERDICT_LOGIN && one->login.state == LOGIN_DONE) {
        one->login.state = LOGIN_NONE;
    }
}

static void on_successor(struct io_want *want, struct link *link)
{
    (void)want;
    (void)link;
}

/* The streams stay where they are until they fail, or a call finds a member. */
static void on_no_successor(struct io_want *want, const struct io_failure *failure)
{
    (void)want;
    (void)failure;
}

/* ---- the cluster behind a link ---- */

static void ask(struct link_pool *pool, struct pooled *one, enum query_step step)
{
    one->identified |= step == QUERY_TIMELINES;
    one->query.before = pool->lineage.seen;
    member_query_start(&one->query, one->link, step,
                       step == QUERY_TIMELINES ||
                           (step == QUERY_MEMBERS && one->role == ROLE_JOINING),
                       io_has_login(pool->io));
}

/* Judges the answer to the link's query, and adopts the cluster if it is acceptable.
 *
 * Without timelines, a restore looks like any other cluster. It is assumed when the
 * endpoint that served last has a new cluster ID and no old member can be found. */
static bool accept_cluster(struct link_pool *pool, struct pooled *one,
                           struct io_failure *why)
{
    const struct member_query *query = &one->query;
    const struct endpoint *ep = link_endpoint(one->link);
    bool is_given = servers_is_given(&pool->servers, ep);
    bool is_last = is_given && strcmp(ep->text, pool->last) == 0;
    struct timelines timelines = {0};
    enum kinship kinship;

    if (query->step == QUERY_TIMELINES && !member_query_timelines(query, &timelines)) {
        err_set(&why->err, ERR_CORRUPT, "ListTimelines: cannot decode the reply");
        return false;
    }
    kinship = lineage_compare(&pool->lineage, query->at.cluster_id,
                              query->step == QUERY_STATUS ? NULL : &timelines);
    if (query->step == QUERY_STATUS && kinship == KINSHIP_SAME) {
        return true;
    }
    if (query->step != QUERY_STATUS &&
        (kinship == KINSHIP_SAME || (is_given && pool->lineage.any_cluster) ||
         (kinship == KINSHIP_UNPROVEN && is_last && pool->orphaned))) {
        lineage_adopt(&pool->lineage, &query->before, &query->at, &timelines);
        if (atomic_exchange(&pool->history, pool->lineage.history) !=
            pool->lineage.history) {
            io_trace(pool->io, "%s: the cluster's history was replaced", ep->text);
        }
        if (query->step == QUERY_TIMELINES && pool->options->ping_is_default) {
            link_set_ping(one->link, KVD_PING_MS);
        }
        return true;
    }
    why->passing =
        kinship == KINSHIP_UNPROVEN && (is_last || query->step == QUERY_STATUS);
    lineage_reject(&pool->lineage, query->at.cluster_id, !why->passing, &why->err);
    return false;
}

static void refresh_later(struct link_pool *pool, int64_t pause_ms)
{
    uint32_t jitter;

    CHECK(getrandom(&jitter, sizeof(jitter), 0) == sizeof(jitter));
    io_set_timer(pool->io, &pool->refresh, clock_ms() + pause_ms + jitter % pause_ms);
}

static void on_refresh(struct io_task *task)
{
    struct link_pool *pool = container_of(task, struct link_pool, refresh);
    struct pooled *one = choose(pool, &(struct io_want){.local = true});

    if (one != NULL) {
        one->identified = false;
        one->discovers = !pool->options->fixed;
        one->may_log_in = true;
    }
    pool->long_running = true;
    refresh_later(pool, REFRESH_AGAIN_MS);
}

/* A client that only watches or waits makes no other call that would replace its token.
 */
static void repeat_after_login(struct pooled *one)
{
    struct member_query *query = &one->query;

    if (query->state != QUERY_FAILED || !query->needs_login || !one->may_log_in) {
        return;
    }
    one->may_log_in = false;
    one->identified &= query->step != QUERY_TIMELINES;
    one->discovers |= query->step == QUERY_MEMBERS;
    if (one->login.state == LOGIN_DONE) {
        one->login.state = LOGIN_NONE;
    }
}

/* Keeps the origin and the member list current. Nothing waits for these queries, and
 * their other failures are left to the next call. */
static void tend_queries(struct link_pool *pool, struct pooled *one)
{
    struct member_query *query = &one->query;
    struct io_failure why = {0};

    if (query->state == QUERY_RUNNING) {
        return;
    }
    if (query->state == QUERY_DONE && query->step == QUERY_MEMBERS) {
        member_query_learn(query, &pool->servers, link_endpoint(one->link));
        io_trace(pool->io, "%s: listed the members", link_endpoint(one->link)->text);
    } else if (query->state == QUERY_DONE && !accept_cluster(pool, one, &why)) {
        io_trace(pool->io, "%s: %s", link_endpoint(one->link)->text, why.err.text);
        leave(pool, one, true);
        one->superseded = true;
        return;
    }
    query->state = QUERY_NONE;
    if (is_logging_in(pool, one) || !link_takes_streams(one->link)) {
        return;
    }
    if (!one->identified && pool->long_running && pool->lineage.seen.cluster_id != 0) {
        ask(pool, one, QUERY_TIMELINES);
    } else if (one->discovers) {
        one->discovers = false;
        ask(pool, one, QUERY_MEMBERS);
    }
}

/* ---- links that join ---- */

/* The first link that is ready wins the round. */
static void admit(struct link_pool *pool, struct pooled *up)
{
    const struct endpoint *ep = link_endpoint(up->link);
    struct server *server = servers_find(&pool->servers, ep);
    const struct pooled *used = find_in_use(pool, NULL);
    size_t n_retired = 0;

    io_trace(pool->io, "%s: connected", ep->text);
    if (used != NULL && strcmp(link_endpoint(used->link)->text, ep->text) != 0) {
        retire_all(pool);
    }
    up->role = count(pool, ROLE_SHARED) > 0 && lacks_link(pool, true) ? ROLE_RESERVED
                                                                      : ROLE_SHARED;
    up->ready_ms = clock_ms();
    up->query.state = QUERY_NONE;
    for (struct list *at = pool->links.prev; at != &pool->links; at = at->prev) {
        struct pooled *other = pooled_of(at);

        if (other->role == ROLE_JOINING) {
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
    lineage_connect(&pool->lineage);
    io_set_current(pool->io, ep);
    begin_round(pool);
    if (!pool->refresh.waiting ||
        pool->refresh.due_ms > up->ready_ms + 2 * REFRESH_FIRST_MS) {
        refresh_later(pool, REFRESH_FIRST_MS);
    }
}

/* A wrong password ends the round, unless it may come from an unrelated cluster. */
static void reject_login(struct link_pool *pool, struct pooled *one)
{
    const struct server *server = servers_find(&pool->servers, link_endpoint(one->link));
    bool is_member =
        pool->lineage.seen.cluster_id == 0 || server == NULL || server->is_member;

    pool->member_answered |= one->login.passing;
    reject(pool, one,
           (struct io_failure){.err = one->login.err,
                               .passing = one->login.passing,
                               .final = one->login.wrong && is_member});
}

static void check_cluster(struct link_pool *pool, struct pooled *one)
{
    struct member_query *query = &one->query;
    struct io_failure why = {0};

    if (query->state == QUERY_NONE) {
        ask(pool, one, QUERY_TIMELINES);
    } else if (query->state == QUERY_FAILED && query->step == QUERY_TIMELINES &&
               query->grpc_code == GRPC_UNIMPLEMENTED) {
        ask(pool, one, QUERY_MEMBERS);
    } else if (query->state == QUERY_FAILED && query->step != QUERY_STATUS &&
               query->passing && has_local_want(pool)) {
        pool->member_answered = true;
        one->local_only = true;
        ask(pool, one, QUERY_STATUS);
    }
    if (query->state == QUERY_FAILED) {
        pool->member_answered |= query->passing;
        reject(pool, one,
               (struct io_failure){.err = query->err,
                                   .grpc_code = query->grpc_code,
                                   .passing = query->passing});
    } else if (query->state == QUERY_DONE && accept_cluster(pool, one, &why)) {
        admit(pool, one);
    } else if (query->state == QUERY_DONE) {
        reject(pool, one, why);
    }
}

static void tend_login(struct link_pool *pool, struct pooled *one, int64_t now_ms)
{
    if (io_has_login(pool->io) &&
        (one->login.state == LOGIN_NONE ||
         (one->login.state == LOGIN_WAITING && now_ms >= one->login.due_ms))) {
        login_start(&one->login, one->link, &pool->options->credentials, LOGIN_MS);
    }
}

static void tend_joining(struct link_pool *pool, struct pooled *one, int64_t now_ms)
{
    if (link_state(one->link) == LINK_DOWN) {
        reject(pool, one, (struct io_failure){.err = *link_error(one->link)});
        return;
    }
    if (link_state(one->link) != LINK_UP) {
        return;
    }
    tend_login(pool, one, now_ms);
    if (one->login.state == LOGIN_FAILED) {
        reject_login(pool, one);
    } else if (is_logging_in(pool, one)) {
        return;
    } else if (pool->lineage.seen.cluster_id == 0) {
        admit(pool, one);
    } else {
        check_cluster(pool, one);
    }
}

/* ---- links that have served ---- */

static void tend_used(struct link_pool *pool, struct pooled *one, int64_t now_ms)
{
    if (link_is_ending(one->link)) {
        leave(pool, one, false);
        return;
    }
    repeat_after_login(one);
    tend_login(pool, one, now_ms);
    if (one->login.state == LOGIN_FAILED) {
        leave(pool, one, one->login.passing);
    } else if (one->local_only && !has_local_want(pool) && lacks_link(pool, false)) {
        leave(pool, one, true);
    } else if (one->role == ROLE_SHARED && link_n_streams(one->link) == 0 &&
               choose(pool, &(struct io_want){.local = true}) != one) {
        one->role = ROLE_RETIRED; /* an older link has room again */
    } else {
        login_refresh(&one->login, one->link, &pool->options->credentials);
        tend_queries(pool, one);
    }
}

/* Two links can reach different clusters while the client belongs to none yet. */
static void observe(struct link_pool *pool, struct pooled *one)
{
    if (one->ready_ms != 0 && !one->superseded &&
        !lineage_observe(&pool->lineage, link_position(one->link))) {
        if (is_in_use(one)) {
            leave(pool, one, true);
        }
        one->superseded = true;
    }
    link_forget_position(one->link);
}

static void observe_all(struct link_pool *pool)
{
    LIST_FOREACH (at, &pool->links) {
        if (pooled_of(at)->role != ROLE_JOINING) {
            observe(pool, pooled_of(at));
        }
    }
}

static void tend_links(struct link_pool *pool, int64_t now_ms)
{
    size_t n_retired;

    observe_all(pool);
    LIST_FOREACH_SAFE (at, &pool->links) {
        if (pooled_of(at)->role == ROLE_JOINING) {
            tend_joining(pool, pooled_of(at), now_ms);
        } else if (is_in_use(pooled_of(at))) {
            tend_used(pool, pooled_of(at), now_ms);
        }
    }
    n_retired = count(pool, ROLE_RETIRED);
    LIST_FOREACH_SAFE (at, &pool->links) {
        struct pooled *one = pooled_of(at);

        if (one->role == ROLE_RETIRED &&
            (link_n_streams(one->link) == 0 || n_retired > POOL_RETIRED_MAX ||
             (one->superseded && link_only_waits(one->link)))) {
            n_retired--;
            drop(one);
        }
    }
}

void link_pool_step(struct link_pool *pool, int64_t now_ms)
{
    for (;;) {
        tend_links(pool, now_ms);
        if (give_links(pool)) {
            continue;
        }
        if (pool->round_began && count(pool, ROLE_JOINING) == 0 &&
            failover_round_is_over(&pool->servers)) {
            fail_round(pool);
        } else if (dial_due_ms(pool) <= now_ms) {
            dial_next(pool, now_ms);
        } else {
            return;
        }
    }
}

int64_t link_pool_due_ms(const struct link_pool *pool, int64_t now_ms)
{
    int64_t due_ms = dial_due_ms(pool);

    LIST_FOREACH (at, &pool->links) {
        const struct pooled *one = pooled_of(at);
        int64_t link_ms =
            link_state(one->link) == LINK_DOWN ? now_ms : link_due_ms(one->link, now_ms);

        if (one->role != ROLE_RETIRED && one->login.state == LOGIN_WAITING &&
            one->login.due_ms < link_ms) {
            link_ms = one->login.due_ms;
        }
        due_ms = link_ms < due_ms ? link_ms : due_ms;
    }
    return due_ms > now_ms ? due_ms : now_ms;
}

size_t link_pool_list(const struct link_pool *pool, struct link *out[POOL_LINKS_MAX])
{
    size_t n = 0;

    LIST_FOREACH (at, &pool->links) {
        CHECK(n < POOL_LINKS_MAX);
        out[n++] = pooled_of(at)->link;
    }
    return n;
}

/* ---- questions and settings ---- */

const char *io_failures(const struct io *io)
{
    return io_pool(io)->failure.err.text;
}

size_t io_n_servers(const struct io *io)
{
    return io_pool(io)->servers.n;
}

uint64_t io_history(const struct io *io)
{
    return atomic_load(&io_pool(io)->history);
}

bool io_is_crowded(const struct io *io, const struct link *link)
{
    const struct pooled *one = find_in_use(io_pool(io), link);

    return link_is_crowded(link) && (one == NULL || one->role != ROLE_RESERVED);
}

struct lineage *io_lineage(struct io *io)
{
    observe_all(io_pool(io));
    return &io_pool(io)->lineage;
}

/* ---- open and close ---- */

struct link_pool *link_pool_new(struct io *io, const struct io_options *options)
{
    struct link_pool *pool = mem_zero(sizeof(*pool));

    pool->io = io;
    pool->options = options;
    pool->refresh.run = on_refresh;
    pool->successor = (struct io_want){.ready = on_successor, .failed = on_no_successor};
    list_init(&pool->wants);
    list_init(&pool->links);
    servers_open(&pool->servers, options->endpoints, options->n_endpoints,
                 options->tls != NULL);
    return pool;
}

void link_pool_stop(struct link_pool *pool)
{
    io_clear_timer(&pool->refresh);
    io_want_no_more(&pool->successor);
    while (!list_empty(&pool->links)) {
        drop(pooled_of(pool->links.next));
    }
}

void link_pool_free(struct link_pool *pool)
{
    CHECK(list_empty(&pool->wants));
    servers_close(&pool->servers);
    free(pool);
}
