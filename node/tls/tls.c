/* The net that knows TLS: listeners, and the turn of all its streams. */
#include "node/tls/tls.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/log.h"
#include "base/mem.h"
#include "node/config/config_tls.h"
#include "node/tls/tls_stream.h"

struct listener {
    struct tls *tls;
    struct listener *below;
    enum net_security security;
    void (*accept)(void *owner, struct stream *stream);
    void *owner;
};

static struct tls *tls_of(struct net *net)
{
    return container_of(net, struct tls, net);
}

/* ---- listening ---- */

static void on_accept(void *owner, struct stream *below)
{
    struct listener *listener = owner;

    listener->accept(listener->owner,
                     tls_stream_accepted(listener->tls, listener->security, below));
}

static int tls_listen(struct net *net, const char *address, enum net_security security,
                      void (*accept)(void *owner, struct stream *stream), void *owner,
                      struct listener **out, struct err *err)
{
    struct tls *tls = tls_of(net);
    struct listener *listener = mem_zero(sizeof(*listener));
    int rc;

    *listener = (struct listener){
        .tls = tls,
        .security = security,
        .accept = accept,
        .owner = owner,
    };
    rc = tls->below->ops->listen(tls->below, address, NET_PLAIN, on_accept, listener,
                                 &listener->below, err);
    if (rc != 0) {
        free(listener);
        return rc;
    }
    *out = listener;
    return 0;
}

static void tls_unlisten(struct listener *listener)
{
    listener->tls->below->ops->unlisten(listener->below);
    free(listener);
}

static void tls_pause_accept(struct listener *listener, bool paused)
{
    listener->tls->below->ops->pause_accept(listener->below, paused);
}

static struct stream *tls_connect(struct net *net, const char *address,
                                  enum net_security security,
                                  const struct stream_events *events, void *owner)
{
    return tls_stream_dial(tls_of(net), address, address, security, events, owner);
}

static struct stream *tls_connect_via(struct net *net, const char *address,
                                      const char *via, const struct stream_events *events,
                                      void *owner)
{
    return tls_stream_dial(tls_of(net), address, via, NET_TLS_PEER, events, owner);
}

static const struct net_ops tls_ops = {
    .listen = tls_listen,
    .unlisten = tls_unlisten,
    .pause_accept = tls_pause_accept,
    .connect = tls_connect,
    .connect_via = tls_connect_via,
    .attach = tls_stream_attach,
    .write = tls_stream_write,
    .write_pieces = tls_stream_write_pieces,
    .backlog = tls_stream_backlog,
    .pause = tls_stream_pause,
    .close = tls_stream_close,
    .peer_address = tls_stream_peer_address,
    .peer_name = tls_stream_peer_name,
    .peer_key = tls_stream_peer_key,
    .peer_is = tls_stream_peer_is,
    .peer_is_privileged = tls_stream_peer_is_privileged,
    .trouble = tls_stream_trouble,
    .round_trip_us = tls_stream_round_trip_us,
};

/* ---- between the event loop and the I/O threads ---- */

bool tls_may_log(struct tls *tls)
{
    bool may;

    pthread_mutex_lock(&tls->common->lock);
    may = log_limit_allows(&tls->common->quiet, "TLS", env_mono_ms(tls->env));
    pthread_mutex_unlock(&tls->common->lock);
    return may;
}

void tls_warn_if_expired(struct tls *tls, const X509 *cert, const uint8_t *key_id,
                         const char *name, const char *address)
{
    uint64_t key = 0;
    bool may_log;

    if (X509_cmp_current_time(X509_get0_notAfter(cert)) > 0) {
        return;
    }
    pthread_mutex_lock(&tls->common->lock);
    may_log = log_limit_allows(&tls->common->expired, "expired certificates",
                               env_mono_ms(tls->env));
    pthread_mutex_unlock(&tls->common->lock);
    for (size_t i = 0; i < sizeof(key); i++) {
        key = key << 8 | key_id[i];
    }
    if (may_log) {
        log_warn("expired-client-connected",
                 "a client connected with an expired certificate, which works while its "
                 "key is listed; renew it, or end its access with kvctl cert revoke ID",
                 LOG_HEX("key", key), LOG_TEXT("name", name != NULL ? name : ""),
                 LOG_TEXT("address", address));
    }
}

static bool is_in_step(const struct tls *tls)
{
    return tls->common->n_reloads == tls_reload_number(&tls->sides, NET_TLS_CLIENT);
}

static void replace_context(SSL_CTX **context, SSL_CTX *by)
{
    CHECK(by == NULL || SSL_CTX_up_ref(by) == 1);
    SSL_CTX_free(*context);
    *context = by;
}

/* Copies the context for clients from the event loop to common, or from there to an I/O
 * thread. All threads use the same one, and so resume each other's sessions. */
static void pass_context(struct tls *tls)
{
    struct tls_common *common = tls->common;
    struct tls_reload_side *clients = &tls->sides.items[0];

    pthread_mutex_lock(&common->lock);
    if (tls->follows) {
        replace_context(&clients->terms.accepting, common->accepting);
        clients->terms.managed = common->managed;
        clients->n_reads = common->n_reloads;
    } else {
        replace_context(&common->accepting, clients->terms.accepting);
        common->managed = clients->terms.managed;
        common->n_reloads = clients->n_reads;
    }
    pthread_mutex_unlock(&common->lock);
}

static void take_counts(struct tls *tls)
{
    _Atomic uint64_t *counts = tls->common->counts;

    for (size_t i = 0; tls->metrics != NULL && i < ARRAY_LEN(tls->common->counts); i++) {
        if (counts[i] > 0) {
            metrics_add(tls->metrics, (enum metric)(METRIC_TLS_HANDSHAKES + i),
                        atomic_exchange(&counts[i], 0));
        }
    }
}

uint64_t tls_reloads(const struct tls *tls)
{
    return tls->common->n_reloads;
}

struct stream *tls_adopt(struct tls *tls, enum net_security security,
                         struct stream *below)
{
    if (!is_in_step(tls)) {
        pass_context(tls);
    }
    return tls_stream_accepted(tls, security, below);
}

/* ---- life ---- */

bool tls_wanted(const struct config *config)
{
    return config_tls_for_clients(config) || config_tls_for_peers(config);
}

static void warn_expired(const struct tls_context *context)
{
    for (size_t i = 0; i < context->n_expiries; i++) {
        const struct tls_expiry *expiry = &context->expiries[i];

        if (expiry->end.at_s < time(NULL)) {
            fprintf(stderr,
                    "kvd: warning: --%s=%s: contains an expired certificate or CRL\n",
                    expiry->option, expiry->path);
        }
    }
}

int tls_check(const struct config *config, struct err *err)
{
    const bool wanted[] = {
        [NET_TLS_CLIENT] =
            config_tls_for_clients(config) && !config->client_tls.self_signed,
        [NET_TLS_PEER] = config_tls_for_peers(config) && !config->peer_tls.self_signed,
    };
    int rc = 0;

    for (int side = NET_TLS_CLIENT; rc == 0 && side <= NET_TLS_PEER; side++) {
        struct tls_context terms = {0};

        if (wanted[side]) {
            rc = tls_context_load(&terms, config, (enum net_security)side, err);
            if (rc == 0 && terms.unusable.code != 0) {
                *err = terms.unusable;
                rc = err->code;
            }
            warn_expired(&terms);
            tls_context_close(&terms);
        }
    }
    return rc;
}

static void init_streams(struct tls *tls, struct env *env)
{
    tls->net = (struct net){&tls_ops, env->net->n_streams_max};
    tls->below = env->net;
    tls->env = env;
    tls->method = tls_stream_method();
    list_init(&tls->due);
    list_init(&tls->shaking);
    list_init(&tls->known[0]);
    list_init(&tls->known[1]);
    buf_init(&tls->output, LIMIT_TLS_OUTPUT);
    tls->input = mem_alloc(LIMIT_TLS_INPUT);
    pass_context(tls);
}

int tls_open(struct tls **out, const struct config *config, struct env *env,
             struct err *err)
{
    struct tls *tls = mem_zero(sizeof(*tls));
    int rc = tls_reload_open(&tls->sides, config, env, err);

    if (rc != 0) {
        free(tls);
        return rc;
    }
    tls->common = mem_zero(sizeof(*tls->common));
    pthread_mutex_init(&tls->common->lock, NULL);
    init_streams(tls, env);
    *out = tls;
    return 0;
}

struct tls *tls_follow(struct tls *leader, struct env *env)
{
    struct tls *tls;

    if (!leader->sides.items[0].used) {
        return NULL;
    }
    tls = mem_zero(sizeof(*tls));
    tls->follows = true;
    tls->common = leader->common;
    tls->sides.items[0].used = true;
    tls->sides.look_ms = UINT64_MAX;
    init_streams(tls, env);
    return tls;
}

struct net *tls_net(struct tls *tls)
{
    return &tls->net;
}

void tls_measure(struct tls *tls, struct metrics *metrics)
{
    tls->metrics = metrics;
    tls_reload_measure(&tls->sides, metrics);
}

void tls_tick(struct tls *tls, uint64_t now_ms)
{
    /* An I/O thread's tick costs little, and its other clients wait for each step. */
    int n_steps = tls->follows ? 1 : LIMIT_TLS_SHAKES;
    struct list due;

    if (!is_in_step(tls)) {
        pass_context(tls);
    }
    list_init(&due);
    list_splice_tail(&due, &tls->due);
    while (!list_empty(&due)) {
        tls_stream_continue(tls_stream_of(due.next));
    }
    for (int i = 0; i < n_steps && !list_empty(&tls->shaking); i++) {
        tls_stream_continue(tls_stream_of(tls->shaking.next));
    }
    tls_stream_judge_known(tls);
    if (!tls->follows) {
        take_counts(tls);
        tls_reload_tick(&tls->sides, now_ms);
    }
}

uint64_t tls_deadline_ms(const struct tls *tls)
{
    bool idle = list_empty(&tls->due) && list_empty(&tls->shaking) &&
                !tls_stream_has_to_judge(tls) && is_in_step(tls);

    return idle ? tls_reload_deadline_ms(&tls->sides) : 0;
}

void tls_reload(struct tls *tls)
{
    tls_reload_reload(&tls->sides);
}

bool tls_idle(const struct tls *tls)
{
    return tls == NULL || tls_reload_idle(&tls->sides);
}

void tls_close(struct tls *tls)
{
    if (tls == NULL) {
        return;
    }
    CHECK(list_empty(&tls->due) && list_empty(&tls->shaking));
    tls_reload_close(&tls->sides);
    if (!tls->follows) {
        SSL_CTX_free(tls->common->accepting);
        pthread_mutex_destroy(&tls->common->lock);
        free(tls->common);
    }
    BIO_meth_free(tls->method);
    buf_close(&tls->output);
    free(tls->input);
    free(tls);
}
