#include "tests/sim/node/etcd_session.h"

#include <stdlib.h>

#include "api/status.h"
#include "base/check.h"
#include "base/log.h"
#include "base/minmax.h"
#include "rpc.pb-c.h"

#define TICK_MS  500
#define GRANT_MS 400

static void confirm(struct etcd_session *session)
{
    CHECK(session->n_answered < session->n_sent);
    session->answered_ms = env_mono_ms(session->place.env);
    session->renewed_ms = session->sent_ms[session->n_answered++ % SESSION_SENT_MAX];
    session->visited = 1u << session->member;
    session->excess_ms =
        u64_max(session->excess_ms,
                lease_promises_excess_ms(session->cluster, session->id,
                                         session->renewed_ms, session->ttl_ms));
}

static void on_heard(void *owner, struct slice bytes)
{
    struct etcd_session *session = owner;
    Etcdserverpb__LeaseKeepAliveResponse *answer =
        etcdserverpb__lease_keep_alive_response__unpack(NULL, bytes.len, bytes.ptr);

    CHECK(answer != NULL);
    if (answer->ttl > 0) {
        confirm(session);
    } else {
        session->expired = true;
    }
    etcdserverpb__lease_keep_alive_response__free_unpacked(answer, NULL);
}

static void on_answered(void *owner, int code, const char *text, struct slice reply)
{
    struct etcd_session *session = owner;
    Etcdserverpb__LeaseGrantResponse *grant;

    if (session->id != 0 || code != GRPC_OK) {
        log_debug("session-failed", "a session leaves its member",
                  LOG_HEX("lease", session->id), LOG_UINT("member", session->member + 1),
                  LOG_TEXT("why", text));
        session->failed = true;
        return;
    }
    grant = etcdserverpb__lease_grant_response__unpack(NULL, reply.len, reply.ptr);
    CHECK(grant != NULL);
    session->id = grant->id;
    confirm(session);
    etcdserverpb__lease_grant_response__free_unpacked(grant, NULL);
}

static void on_lost(void *owner)
{
    ((struct etcd_session *)owner)->failed = true;
}

static void on_changed(void *owner, bool up)
{
    struct etcd_session *session = owner;

    session->due_ms = 0;
    session->failed |= !up;
}

void etcd_session_open(struct etcd_session *session, const struct sim_place *place,
                       const struct node_cluster *cluster, uint32_t member,
                       uint64_t ttl_ms)
{
    static const struct sim_rpc_events events = {on_heard, on_answered, on_lost,
                                                 on_changed};

    *session = (struct etcd_session){
        .place = *place, .cluster = cluster, .member = member, .ttl_ms = ttl_ms};
    sim_rpc_open(&session->rpc, place->env, &events, session);
    sim_rpc_set_user(&session->rpc, SIM_USER);
}

void etcd_session_close(struct etcd_session *session)
{
    sim_rpc_close(&session->rpc);
}

static void send_request(struct etcd_session *session, uint64_t now_ms)
{
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    Etcdserverpb__LeaseKeepAliveRequest renew =
        ETCDSERVERPB__LEASE_KEEP_ALIVE_REQUEST__INIT;

    CHECK(session->n_sent - session->n_answered < SESSION_SENT_MAX);
    session->sent_ms[session->n_sent++ % SESSION_SENT_MAX] = now_ms;
    session->asked_ms = now_ms;
    if (session->id == 0) {
        grant.ttl = (int64_t)session->ttl_ms / 1000;
        sim_rpc_call(&session->rpc, "/etcdserverpb.Lease/LeaseGrant", &grant.base,
                     GRANT_MS);
        return;
    }
    if (!session->streaming) {
        sim_rpc_begin(&session->rpc, "/etcdserverpb.Lease/LeaseKeepAlive", true);
        session->streaming = true;
    }
    renew.id = session->id;
    sim_rpc_send(&session->rpc, &renew.base);
}

/* gRPC skips a member that refuses connections without the pause after a stream. */
static void change_member(struct etcd_session *session, uint64_t now_ms)
{
    session->due_ms = now_ms + (session->streaming ? TICK_MS : TICK_MS / 10);
    sim_rpc_drop(&session->rpc);
    session->failed = false;
    session->streaming = false;
    session->n_answered = session->n_sent;
    session->member = (session->member + 1) % session->place.n_addresses;
}

void etcd_session_step(struct etcd_session *session)
{
    uint64_t now_ms = env_mono_ms(session->place.env);
    bool is_granting = session->id == 0 && session->n_answered < session->n_sent;
    bool is_waiting = is_granting || session->rpc.state == SIM_RPC_CONNECTING;

    if (session->failed || (is_waiting && now_ms >= session->due_ms)) {
        change_member(session, now_ms);
    }
    if (now_ms < session->due_ms) {
        return;
    }
    session->due_ms = now_ms + TICK_MS;
    if (session->rpc.state == SIM_RPC_DOWN) {
        sim_rpc_connect(&session->rpc, session->place.addresses[session->member]);
    } else if (session->id == 0 || now_ms >= session->answered_ms + session->ttl_ms / 3) {
        session->visited |= 1u << session->member;
        send_request(session, now_ms);
    }
}

bool etcd_session_is_lost(const struct etcd_session *session)
{
    return session->expired ||
           (session->id != 0 &&
            env_mono_ms(session->place.env) > session->answered_ms + session->ttl_ms);
}
