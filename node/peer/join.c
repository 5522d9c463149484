#include "node/peer/join.h"

#include <stdio.h>
#include <string.h>

#include "api/cluster_version.h"
#include "base/check.h"
#include "base/limits.h"
#include "base/log.h"
#include "base/minmax.h"
#include "node/config/config_value.h"
#include "node/peer/peer_handshake.h"
#include "node/peer/peer_timeouts.h"
#include "raftlog/link.h"

#define OVERDUE_MS 2000 /* after which the reason for waiting is logged */

/* The delay between two rounds doubles each time. Early refusals are not logged: they
 * only mean that the responder has started to handle the request. */
#define PAUSE_FIRST_MS 20
#define PAUSE_MAX_MS   1000
#define QUIET_MS       200

/* ---- members to ask ---- */

/* Returns the URL at this position among the other members' URLs, or NULL. */
static const struct config_url *url_of(const struct join *join, size_t number)
{
    const struct config *config = join->config;
    size_t n = config->n_peers + (join->has_contact ? 0 : join->saved.n);

    for (size_t i = 0; i < n; i++) {
        bool is_saved = i >= config->n_peers;
        const struct member *saved =
            is_saved ? &join->saved.items[i - config->n_peers] : NULL;
        const char *name = is_saved ? saved->name : config->peers[i].name;
        const struct config_urls *urls =
            is_saved ? &saved->peer_urls : &config->peers[i].urls;

        if (strcmp(name, config->name) == 0) {
            continue;
        }
        if (number < urls->n) {
            return &urls->items[number];
        }
        number -= urls->n;
    }
    return NULL;
}

static size_t count_configured_urls(const struct config *config)
{
    size_t n = 0;

    for (size_t i = 0; i < config->n_peers; i++) {
        n += strcmp(config->peers[i].name, config->name) != 0 ? config->peers[i].urls.n
                                                              : 0;
    }
    return n;
}

static bool can_send_name(const struct join *join)
{
    struct buf frame = BUF_INIT(LIMIT_PEER_HELLO);
    bool fits =
        hello_ask(join->config, &join->trust, join->epoch, join->replaces, &frame);

    buf_close(&frame);
    return fits;
}

int join_begin(struct join *join, const struct config *config, struct env *env,
               const struct trust_view *view, bool replaces, struct membership *saved,
               struct err *err)
{
    *join = (struct join){
        .env = env,
        .config = config,
        .trust = {.view = view},
        .epoch = env_random_u64(env),
        .replaces = replaces,
        .began_ms = env_mono_ms(env),
        .pause_ms = PAUSE_FIRST_MS,
        .in = BUF_INIT(LIMIT_PEER_HELLO),
    };
    arena_init(&join->arena, 4 * LIMIT_PEER_HELLO);
    if (saved != NULL) {
        join->saved = *saved;
        saved->n = 0;
    }
    if (!can_send_name(join)) {
        join_close(join);
        return err_set(err, ERR_INVALID,
                       "--name: %zu bytes are too long for a join request, which holds "
                       "%d KiB including the peer URLs; choose a shorter name",
                       strlen(config->name), (int)(LIMIT_PEER_HELLO / KIB));
    }
    if (url_of(join, 0) == NULL) {
        join_close(join);
        return err_set(
            err, ERR_INVALID,
            "%s has no data, and --initial-cluster lists no other member to join "
            "through; %scorrect --data-dir, or specify a running member, as in "
            "--initial-cluster=NAME=URL%s",
            config->data_dir,
            replaces ? "on a new machine, run kvd init or kvd join (with your own "
                       "configuration, kvd bootstrap); otherwise "
                     : "",
            replaces ? ""
                     : ", or start a new cluster with "
                       "--initial-cluster-state=new");
    }
    return 0;
}

/* ---- the request ---- */

static void on_opened(void *owner, int rc, bool refused)
{
    struct join *join = owner;
    struct net *net = join->env->net;
    struct buf frame = BUF_INIT(LIMIT_PEER_HELLO);

    if (rc != 0) {
        join->ended = true;
        return;
    }
    hello_ask(join->config, &join->trust, join->epoch, join->replaces, &frame);
    net->ops->write(join->stream, buf_slice(&frame));
    buf_close(&frame);
    join->opened = true;
}

static void on_received(void *owner, struct slice bytes)
{
    struct join *join = owner;

    if (buf_append(&join->in, bytes.ptr, bytes.len) != 0) {
        join->ended = true;
    }
}

static void on_ended(void *owner, bool reset)
{
    ((struct join *)owner)->ended = true;
}

static const struct stream_events events = {
    .opened = on_opened,
    .received = on_received,
    .ended = on_ended,
};

static void ask(struct join *join, uint64_t now_ms)
{
    struct net *net = join->env->net;
    const struct config_url *url = url_of(join, join->next);

    join->opened = false;
    join->ended = false;
    join->due_ms = now_ms + peer_step_limit_ms(join->config->election_ms);
    join->stream =
        net->ops->connect(net, url->address, config_peer_security(url), &events, join);
}

/* ---- the response ---- */

static int take_members(struct join *join, const Kvd__Peer__Hello *hello, struct err *err)
{
    struct membership m = {.cluster_id = hello->cluster_id, .self = hello->to};
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < hello->n_members; i++) {
        const Kvd__Peer__Member *member = hello->members[i];
        struct config_urls urls = {0};

        if (m.n == LIMIT_MEMBERS || membership_find(&m, member->id) != NULL) {
            rc =
                err_set(err, ERR_CORRUPT, "the response contains an invalid member list");
        }
        if (rc == 0) {
            rc = config_urls_add_all(&urls, member->peer_urls, member->n_peer_urls, err);
        }
        if (rc == 0) {
            membership_add(&m, member->id, member->name, &urls)->learner =
                member->learner;
        }
        config_urls_close(&urls);
    }
    if (rc == 0 && (m.cluster_id == 0 || membership_find(&m, m.self) == NULL)) {
        rc = err_set(err, ERR_CORRUPT, "the response does not list this member");
    }
    if (rc != 0) {
        membership_close(&m);
        return rc;
    }
    join->found = m;
    return 0;
}

/* Returns 1 once this member has its ID, 0 if nothing has arrived yet, or an error. */
static int read_response(struct join *join, struct err *err)
{
    struct link_frame frame;
    int rc = link_next(&join->in, &join->arena, &frame, err);

    if (rc > 0 && frame.type != LINK_HELLO) {
        rc = err_set(err, ERR_CORRUPT, "the response is not a handshake");
    }
    if (rc > 0 &&
        peer_trust_check(&join->trust, net_peer_key(join->env->net, join->stream),
                         (const Kvd__Peer__Hello *)frame.message, NULL) != 0) {
        rc = err_set(err, ERR_REFUSED, "the server at %s does not have a member's key",
                     url_of(join, join->next)->text);
    }
    if (rc > 0) {
        const Kvd__Peer__Hello *hello = (const Kvd__Peer__Hello *)frame.message;

        /* The first entry and term are those of the bootstrap. */
        join->response = (struct join_response){
            .url = url_of(join, join->next)->text,
            .cluster_id = hello->cluster_id,
            .is_unused = hello->term == 1 && hello->last_index == 1,
        };
        join->has_contact |= !peer_trust_is_managed(&join->trust) &&
                             join->next < count_configured_urls(join->config);
        rc = hello_refusal(hello, err);
        rc = rc == 0 ? take_members(join, hello, err) : rc;
        rc = rc == 0 ? 1 : rc;
    }
    arena_reset(&join->arena);
    return rc;
}

/* ---- event loop ---- */

static void disconnect(struct join *join)
{
    if (join->stream != NULL) {
        join->env->net->ops->close(join->stream, true);
        join->stream = NULL;
    }
    buf_clear(&join->in);
}

static void log_reason(struct join *join)
{
    if (strcmp(join->logged.text, join->answer.text) != 0) {
        join->logged = join->answer;
        log_warn("join-waits", "waiting to join the cluster; retrying",
                 LOG_TEXT("why", join->logged.text));
    }
}

/* A member's refusal is more informative than a failure to reach another member. */
static void record_error(struct join *join, const struct err *err)
{
    if (join->answer.text[0] == '\0' || err->code != ERR_NETWORK) {
        join->answer = *err;
    }
}

/* If all members have lost their data, every request of a round times out. */
static bool is_overdue(const struct join *join, uint64_t now_ms)
{
    return peer_trust_is_managed(&join->trust) && now_ms - join->began_ms >= OVERDUE_MS;
}

static void ask_next(struct join *join, uint64_t now_ms)
{
    disconnect(join);
    join->next++;
    join->due_ms = now_ms;
    if (url_of(join, join->next) == NULL) {
        join->next = 0;
        join->n_rounds++;
        join->due_ms = now_ms + join->pause_ms;
        if (join->pause_ms > QUIET_MS || is_overdue(join, now_ms)) {
            log_reason(join);
        }
        join->pause_ms = u64_min(2 * join->pause_ms, PAUSE_MAX_MS);
        join->answer = (struct err){0};
    }
}

static const char *advice_for_silence(const struct join *join)
{
    if (join->response.url != NULL && !join->response.is_unused) {
        return "";
    }
    if (peer_trust_is_managed(&join->trust)) {
        return " (if no member has its data any more, restore a backup with kvd init "
               "--from)";
    }
    return join->replaces && join->saved.n == 0
               ? " (a cluster that has never run needs kvd bootstrap)"
               : "";
}

/* Without a trust directory, a member cannot know whether its cluster is managed. The
 * texts are OpenSSL's for a certificate from an unknown CA. */
static const char *advice_for_other_ca(const struct join *join, const char *why)
{
    if (peer_trust_is_managed(&join->trust) || why == NULL ||
        (strstr(why, "issuer certificate") == NULL &&
         strstr(why, "certificate in certificate chain") == NULL &&
         strstr(why, "unknown ca") == NULL)) {
        return peer_trust_advice(&join->trust, why);
    }
    return "; check this member's peer certificate and CA file. If the cluster manages "
           "its certificates, this member has lost its trust directory: stop it, run "
           "kvctl invite --replace NAME, empty its data directory, move its "
           "configuration file away, and run kvd join";
}

static int explain_silence(const struct join *join, struct err *err)
{
    const char *url = url_of(join, join->next)->text;
    const char *why = net_trouble(join->env->net, join->stream);
    const char *advice = advice_for_other_ca(join, why);

    if (advice[0] != '\0') {
        return err_set(err, ERR_REFUSED, "%s: %s%s", url, why, advice);
    }
    return err_set(err, ERR_NETWORK, "%s is not responding%s%s", url,
                   join->opened ? "" : ": is kvd running there?",
                   advice_for_silence(join));
}

bool join_continue(struct join *join, uint64_t now_ms)
{
    struct err err;
    int rc = 0;

    if (join->found.n > 0) {
        return true;
    }
    if (join->stream != NULL) {
        rc = read_response(join, &err);
        if (rc == 0 && (join->ended || now_ms >= join->due_ms)) {
            join->n_timeouts += !join->ended;
            rc = explain_silence(join, &err);
        }
    }
    if (rc > 0) {
        disconnect(join);
        return true;
    }
    if (rc < 0) {
        record_error(join, &err);
        ask_next(join, now_ms);
    }
    if (join->stream == NULL && now_ms >= join->due_ms) {
        ask(join, now_ms);
    }
    return false;
}

void join_restart_without_replacing(struct join *join)
{
    disconnect(join);
    join->replaces = false;
    join->next = 0;
    join->due_ms = 0;
}

const struct join_response *join_response(const struct join *join)
{
    return &join->response;
}

size_t join_rounds(const struct join *join)
{
    return join->n_rounds;
}

size_t join_timeouts(const struct join *join)
{
    return join->n_timeouts;
}

void join_take(struct join *join, struct membership *out)
{
    CHECK(join->found.n > 0 && out->n == 0);
    *out = join->found;
    join->found.n = 0;
}

void join_close(struct join *join)
{
    if (join->env != NULL) {
        disconnect(join);
        buf_close(&join->in);
        arena_close(&join->arena);
        membership_close(&join->found);
        membership_close(&join->saved);
        *join = (struct join){0};
    }
}
