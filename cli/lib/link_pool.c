/* Happy path: a call wants a link, link_dial.c dials the best server, the link logs in,
 * and all calls share it. Once the client belongs to a cluster, a new link must first
 * prove that it leads there. More links to the same member are opened when the stream
 * limit is reached, and for renewals and releases when the others are crowded.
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

#include "base/check.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "cli/lib/failover.h"
#include "cli/lib/link_pool_private.h"
#include "cli/lib/socket.h"

#define LOGIN_MS    5000
#define KVD_PING_MS 2000 /* unlike etcd, kvd accepts frequent pings */

size_t link_pool_count(const struct link_pool *pool, enum role role)
{
    size_t n = 0;

    LIST_FOREACH (at, &pool->links) {
        n += pooled_of(at)->role == role;
    }
    return n;
}

struct pooled *link_pool_find_in_use(const struct link_pool *pool,
                                     const struct link *link)
{
    LIST_FOREACH (at, &pool->links) {
        if (is_in_use(pooled_of(at)) && (link == NULL || pooled_of(at)->link == link)) {
            return pooled_of(at);
        }
    }
    return NULL;
}

void link_pool_drop(struct pooled *one)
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

struct pooled *link_pool_choose(const struct link_pool *pool, const struct io_want *want)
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

bool link_pool_lacks_link(const struct link_pool *pool, bool priority)
{
    bool has_room = !priority && link_pool_count(pool, ROLE_SHARED) < POOL_SHARED_MAX;
    bool may_reserve = link_pool_count(pool, ROLE_RESERVED) < POOL_SHARED_MAX;

    LIST_FOREACH (at, &pool->wants) {
        if ((want_of(at)->priority ? may_reserve : has_room) &&
            link_pool_choose(pool, want_of(at)) == NULL) {
            return true;
        }
    }
    return false;
}

bool link_pool_has_local_want(const struct link_pool *pool)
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
        struct pooled *one = link_pool_choose(pool, want);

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

/* ---- leaving a member ---- */

void link_pool_retire_all(struct link_pool *pool)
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

    link_pool_retire_all(pool);
    failover_leave(&pool->servers, link_endpoint(one->link), cannot_serve, now_ms);
    if (link_pool_count(pool, ROLE_JOINING) == 0) {
        link_dial_begin_round(pool);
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
    struct pooled *one = link_pool_find_in_use(pool, link);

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

void link_pool_ask(struct link_pool *pool, struct pooled *one, enum query_step step)
{
    one->identified |= step == QUERY_TIMELINES;
    one->query.before = pool->lineage.seen;
    member_query_start(&one->query, one->link, step,
                       step == QUERY_TIMELINES ||
                           (step == QUERY_MEMBERS && one->role == ROLE_JOINING),
                       io_has_login(pool->io));
}

bool link_pool_accept_cluster(struct link_pool *pool, struct pooled *one,
                              struct io_failure *why)
{
    const struct member_query *query = &one->query;
    const struct endpoint *ep = link_endpoint(one->link);
    bool is_given = servers_is_given(&pool->servers, ep);
    bool is_last = is_given && strcmp(ep->text, pool->last) == 0;
    struct timelines timelines = {0};
    /* Status does not show the origin, so the client assumes its own. */
    struct sighting seen = {
        .origin = query->step == QUERY_STATUS ? pool->lineage.mark.origin : 0,
        .cluster_id = query->at.cluster_id,
        .revision = query->at.revision};
    enum kinship kinship;

    if (query->step == QUERY_TIMELINES &&
        !member_query_timelines(query, &timelines, &seen)) {
        err_set(&why->err, ERR_CORRUPT, "ListTimelines: cannot decode the reply");
        return false;
    }
    if (lineage_reject_replaced(&pool->lineage, &seen, &why->err)) {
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
        recovery_mark_follow(&pool->lineage.mark, &seen);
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

int64_t link_pool_jitter_ms(int64_t limit_ms)
{
    uint32_t jitter;

    CHECK(getrandom(&jitter, sizeof(jitter), 0) == sizeof(jitter));
    return jitter % limit_ms;
}

void link_pool_refresh_later(struct link_pool *pool, int64_t pause_ms)
{
    io_set_timer(pool->io, &pool->refresh,
                 clock_ms() + pause_ms + link_pool_jitter_ms(pause_ms));
}

static void on_refresh(struct io_task *task)
{
    struct link_pool *pool = container_of(task, struct link_pool, refresh);
    struct pooled *one = link_pool_choose(pool, &(struct io_want){.local = true});

    if (one != NULL) {
        one->identified = false;
        one->discovers = !pool->options->fixed;
        one->may_log_in = true;
    }
    pool->long_running = true;
    link_pool_refresh_later(pool, REFRESH_AGAIN_MS);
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
    } else if (query->state == QUERY_DONE && !link_pool_accept_cluster(pool, one, &why)) {
        io_trace(pool->io, "%s: %s", link_endpoint(one->link)->text, why.err.text);
        leave(pool, one, true);
        one->superseded = one->foreign = true;
        return;
    }
    query->state = QUERY_NONE;
    if (is_logging_in(pool, one) || !link_takes_streams(one->link)) {
        return;
    }
    if (!one->identified && pool->long_running && pool->lineage.seen.cluster_id != 0) {
        link_pool_ask(pool, one, QUERY_TIMELINES);
    } else if (one->discovers) {
        one->discovers = false;
        link_pool_ask(pool, one, QUERY_MEMBERS);
    }
}

/* ---- links that have served ---- */

void link_pool_tend_login(struct link_pool *pool, struct pooled *one, int64_t now_ms)
{
    if (io_has_login(pool->io) &&
        (one->login.state == LOGIN_NONE ||
         (one->login.state == LOGIN_WAITING && now_ms >= one->login.due_ms))) {
        one->login.last = &pool->token;
        login_start(&one->login, one->link, &pool->options->credentials, LOGIN_MS);
    }
}

static void tend_used(struct link_pool *pool, struct pooled *one, int64_t now_ms)
{
    if (link_is_ending(one->link)) {
        leave(pool, one, false);
        return;
    }
    repeat_after_login(one);
    link_pool_tend_login(pool, one, now_ms);
    if (one->login.state == LOGIN_FAILED) {
        leave(pool, one, one->login.passing);
    } else if (one->local_only && !link_pool_has_local_want(pool) &&
               link_pool_lacks_link(pool, false)) {
        leave(pool, one, true);
    } else if (one->role == ROLE_SHARED && link_n_streams(one->link) == 0 &&
               link_pool_choose(pool, &(struct io_want){.local = true}) != one) {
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
        one->superseded = one->foreign = true;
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

/* A message that is still arriving would only start over on the new link. */
static bool has_done_its_part(const struct link_pool *pool, const struct pooled *one,
                              int64_t now_ms)
{
    return one->superseded && link_only_waits(one->link) &&
           (one->foreign || one->history != pool->lineage.history ||
            !link_is_receiving(one->link, now_ms));
}

static void tend_links(struct link_pool *pool, int64_t now_ms)
{
    size_t n_retired;

    observe_all(pool);
    LIST_FOREACH_SAFE (at, &pool->links) {
        if (pooled_of(at)->role == ROLE_JOINING || pooled_of(at)->role == ROLE_PARKED) {
            link_dial_tend(pool, pooled_of(at), now_ms);
        } else if (is_in_use(pooled_of(at))) {
            tend_used(pool, pooled_of(at), now_ms);
        }
    }
    n_retired = link_pool_count(pool, ROLE_RETIRED);
    LIST_FOREACH_SAFE (at, &pool->links) {
        struct pooled *one = pooled_of(at);

        if (one->role == ROLE_RETIRED && has_done_its_part(pool, one, now_ms) &&
            !one->foreign && one->history == pool->lineage.history) {
            link_displace(one->link);
        }
        if (one->role == ROLE_RETIRED &&
            (link_n_streams(one->link) == 0 || n_retired > POOL_RETIRED_MAX ||
             has_done_its_part(pool, one, now_ms))) {
            n_retired--;
            link_pool_drop(one);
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
        if (pool->round_began && link_pool_count(pool, ROLE_JOINING) == 0 &&
            failover_round_is_over(&pool->servers)) {
            link_dial_fail_round(pool);
        } else if (link_dial_due_ms(pool) <= now_ms) {
            link_dial_next(pool, now_ms);
        } else {
            return;
        }
    }
}

int64_t link_pool_due_ms(const struct link_pool *pool, int64_t now_ms)
{
    int64_t due_ms = link_dial_due_ms(pool);

    LIST_FOREACH (at, &pool->links) {
        const struct pooled *one = pooled_of(at);
        int64_t link_ms =
            link_state(one->link) == LINK_DOWN ? now_ms : link_due_ms(one->link, now_ms);

        if (one->role != ROLE_RETIRED && one->login.state == LOGIN_WAITING &&
            one->login.due_ms < link_ms) {
            link_ms = one->login.due_ms;
        }
        due_ms = i64_min(due_ms, i64_min(link_ms, link_dial_tend_ms(pool, one)));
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

int link_pool_failure_cause(const struct link_pool *pool)
{
    return pool->failure.err.cause;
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
    const struct pooled *one = link_pool_find_in_use(io_pool(io), link);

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

void link_pool_reconfigure(struct link_pool *pool, const struct endpoint *given, size_t n)
{
    login_forget(&pool->token); /* the user may be another */
    LIST_FOREACH_SAFE (at, &pool->links) {
        if (pooled_of(at)->role ==
            ROLE_PARKED) { /* it may use the previous certificate */
            link_pool_drop(pooled_of(at));
        }
    }
    if (n > 0) {
        servers_replace(&pool->servers, given, n, pool->options->tls != NULL);
    }
    if (pool->options->fixed) {
        pool->servers.n = pool->servers.n_given;
    }
}

void link_pool_stop(struct link_pool *pool)
{
    io_clear_timer(&pool->refresh);
    io_want_no_more(&pool->successor);
    while (!list_empty(&pool->links)) {
        link_pool_drop(pooled_of(pool->links.next));
    }
}

void link_pool_free(struct link_pool *pool)
{
    CHECK(list_empty(&pool->wants));
    login_forget(&pool->token);
    servers_close(&pool->servers);
    free(pool);
}
