/* Connects to every known URL of the other voters at once, and waits for one handshake
 * frame on each connection. A connection that fails or stays silent is logged. */
#include "node/membership/quorum_probe.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/quorum.h"
#include "base/limits.h"
#include "base/log.h"
#include "base/mem.h"
#include "node/membership/omitted_members.h"
#include "node/peer/peer_handshake.h"
#include "raftlog/link.h"

#define ANSWER_MS 5000
#define NAMES_MAX 128
#define OVERRIDE                                                                         \
    "To create a second, independent cluster on purpose, add --ignore-live-quorum"

struct request {
    struct quorum_probe *probe;
    const struct config_url *url;
    struct stream *stream; /* NULL: finished */
    struct buf in;
    bool ended;
};

struct quorum_probe {
    struct env *env;
    const struct config *config;
    const struct membership *members;
    struct membership *former; /* owns `members` after a restore; otherwise NULL */
    struct peer_trust trust;
    uint64_t deadline_ms;
    uint64_t clusters[LIMIT_MEMBERS]; /* by position in members; 0: no answer */
    struct request requests[LIMIT_MEMBERS * 2 * CONFIG_URLS_MAX];
    size_t n_requests;
};

static void on_opened(void *owner, int rc, bool refused)
{
    struct request *request = owner;
    struct env *env = request->probe->env;
    struct buf frame = BUF_INIT(LIMIT_PEER_HELLO);

    if (rc != 0) {
        request->ended = true;
        return;
    }
    hello_ask(request->probe->config, &request->probe->trust, env_random_u64(env), false,
              &frame);
    env->net->ops->write(request->stream, buf_slice(&frame));
    buf_close(&frame);
}

static void on_received(void *owner, struct slice bytes)
{
    struct request *request = owner;

    request->ended |= buf_append(&request->in, bytes.ptr, bytes.len) != 0;
}

static void on_ended(void *owner, bool reset)
{
    ((struct request *)owner)->ended = true;
}

static void start_request(struct quorum_probe *probe, const struct config_url *url)
{
    static const struct stream_events events = {
        .opened = on_opened, .received = on_received, .ended = on_ended};
    struct request *request = &probe->requests[probe->n_requests++];
    struct net *net = probe->env->net;

    *request =
        (struct request){.probe = probe, .url = url, .in = BUF_INIT(LIMIT_PEER_HELLO)};
    request->stream =
        net->ops->connect(net, url->address, config_peer_security(url), &events, request);
}

static void close_request(struct request *request)
{
    if (request->stream != NULL) {
        request->probe->env->net->ops->close(request->stream, true);
        request->stream = NULL;
    }
    buf_close(&request->in);
}

/* The IDs in the answer count, not the URL: two URLs can lead to the same member, and an
 * address can now belong to another cluster. */
static bool read_answer(struct quorum_probe *probe, struct request *request)
{
    const struct membership *members = probe->members;
    struct arena arena = {.max = 4 * LIMIT_PEER_HELLO};
    struct link_frame frame;
    struct err err;
    bool answered =
        link_next(&request->in, &arena, &frame, &err) > 0 && frame.type == LINK_HELLO;

    if (answered &&
        peer_trust_check(&probe->trust, net_peer_key(probe->env->net, request->stream),
                         (const Kvd__Peer__Hello *)frame.message, &err) != 0) {
        log_warn("peer-wrong", "member failed the identity check and is assumed lost",
                 LOG_TEXT("url", request->url->text), LOG_TEXT("detail", err.text));
        arena_close(&arena);
        return true;
    }
    for (size_t i = 0; answered && i < members->n; i++) {
        const Kvd__Peer__Hello *hello = (const Kvd__Peer__Hello *)frame.message;

        if (hello->from == members->items[i].id &&
            probe->clusters[i] != members->cluster_id) {
            probe->clusters[i] = hello->cluster_id;
        }
    }
    arena_close(&arena);
    return answered;
}

struct quorum_probe *quorum_probe_new(struct env *env, const struct config *config,
                                      const struct membership *members,
                                      const struct trust_view *view)
{
    struct quorum_probe *probe = mem_zero(sizeof(*probe));

    probe->env = env;
    probe->config = config;
    probe->members = members;
    probe->trust = (struct peer_trust){.view = view, .members = members};
    probe->deadline_ms = env_mono_ms(env) + ANSWER_MS;
    for (size_t i = 0; i < members->n; i++) {
        const struct member *member = &members->items[i];

        if (member->id == members->self || member->learner) {
            continue;
        }
        for (size_t k = 0; k < member->peer_urls.n + member->other_urls.n; k++) {
            start_request(probe, member_url(member, k));
        }
    }
    return probe;
}

struct quorum_probe *quorum_probe_for_restore(struct env *env,
                                              const struct config *config,
                                              const struct membership *members,
                                              const struct trust_view *view)
{
    struct membership *former = mem_zero(sizeof(*former));
    struct quorum_probe *probe;

    if (!omitted_members_find(former, members, view, env->disk, config->data_dir)) {
        free(former);
        return NULL;
    }
    probe = quorum_probe_new(env, config, former, view);
    probe->former = former;
    return probe;
}

bool quorum_probe_continue(struct quorum_probe *probe, uint64_t now_ms)
{
    bool done = true;

    for (size_t i = 0; i < probe->n_requests; i++) {
        struct request *request = &probe->requests[i];

        if (request->stream == NULL) {
            continue;
        }
        if (read_answer(probe, request)) {
            close_request(request);
        } else if (request->ended || now_ms >= probe->deadline_ms) {
            const char *why = net_trouble(probe->env->net, request->stream);

            log_warn("peer-unreachable", "member is unreachable and is assumed lost",
                     LOG_TEXT("url", request->url->text),
                     LOG_TEXT("detail", why != NULL ? why : "no response"));
            close_request(request);
        } else {
            done = false;
        }
    }
    return done;
}

/* Whether the voters that answered as members of this cluster ID form a quorum. This
 * member votes only under its own ID. */
static bool has_quorum(const struct quorum_probe *probe, uint64_t cluster,
                       char names[NAMES_MAX])
{
    const struct membership *members = probe->members;
    struct quorum quorum = {0};

    names[0] = '\0';
    for (size_t i = 0; i < members->n; i++) {
        const struct member *member = &members->items[i];
        enum quorum_sign sign = QUORUM_SILENT;
        size_t len = strlen(names);

        if (member->id == members->self) {
            sign = cluster == members->cluster_id ? QUORUM_OWN : QUORUM_SILENT;
        } else if (probe->clusters[i] == cluster && !member->learner) {
            sign = QUORUM_RUNNING;
            (void)snprintf(names + len, NAMES_MAX - len, "%s%s", len > 0 ? ", " : "",
                           member->name);
        }
        quorum_count(&quorum, !member->learner, sign);
    }
    return quorum_is_alive(&quorum);
}

/* A voter without a known URL was not asked, so its silence proves nothing. */
static bool depends_on_unasked(const struct quorum_probe *probe)
{
    const struct membership *members = probe->members;
    struct quorum quorum = {0};

    for (size_t i = 0; i < members->n; i++) {
        const struct member *member = &members->items[i];
        bool may_run =
            member_url(member, 0) == NULL || probe->clusters[i] == members->cluster_id;
        enum quorum_sign sign = may_run ? QUORUM_RUNNING : QUORUM_SILENT;

        quorum_count(&quorum, !member->learner,
                     member->id == members->self ? QUORUM_OWN : sign);
    }
    return quorum_is_alive(&quorum);
}

static int judge_restore(const struct quorum_probe *probe, struct err *err)
{
    char names[NAMES_MAX];

    for (size_t i = 0; i < probe->members->n; i++) {
        uint64_t cluster = probe->clusters[i];

        if (cluster != 0 && cluster != probe->members->cluster_id &&
            has_quorum(probe, cluster, names)) {
            err_set(err, ERR_REFUSED,
                    "the restored data in %s would start a second cluster, because this "
                    "member's cluster has a quorum (%s). To repair this member, move "
                    "that data away, keep the trust directory, and start it under its "
                    "usual name. To restore the cluster, stop all its members and run "
                    "kvd init --from. " OVERRIDE,
                    probe->config->data_dir, names);
            err->cause = QUORUM_PROBE_CAUSE_FINAL;
            return ERR_REFUSED;
        }
    }
    return 0;
}

int quorum_probe_result(const struct quorum_probe *probe, struct err *err)
{
    const struct membership *members = probe->members;
    char names[NAMES_MAX];

    if (probe->former != NULL) {
        return judge_restore(probe, err);
    }
    if (has_quorum(probe, members->cluster_id, names)) {
        return err_set(err, ERR_REFUSED,
                       "--force-new-cluster: the quorum is not lost, because other "
                       "voters are running (%s); nothing was changed. Start this member "
                       "without --force-new-cluster. " OVERRIDE,
                       names);
    }
    /* An interrupted conversion has already replaced this member's cluster ID. */
    for (size_t i = 0; i < members->n; i++) {
        if (probe->clusters[i] != 0 && has_quorum(probe, probe->clusters[i], names)) {
            return err_set(err, ERR_REFUSED,
                           "--force-new-cluster: the other voters (%s) have a quorum "
                           "under another cluster ID, as after an interrupted "
                           "conversion; nothing was changed. Move this member's data "
                           "aside and start it with --rejoin. " OVERRIDE,
                           names);
        }
    }
    if (depends_on_unasked(probe)) {
        return err_set(err, ERR_REFUSED,
                       "--force-new-cluster: the addresses of other voters are unknown, "
                       "so they may have a quorum; nothing was changed. Use another "
                       "survivor or, if you are sure that they are lost, add "
                       "--ignore-live-quorum");
    }
    return 0;
}

void quorum_probe_free(struct quorum_probe *probe)
{
    for (size_t i = 0; probe != NULL && i < probe->n_requests; i++) {
        close_request(&probe->requests[i]);
    }
    if (probe != NULL && probe->former != NULL) {
        membership_close(probe->former);
        free(probe->former);
    }
    free(probe);
}
