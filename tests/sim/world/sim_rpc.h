/* A gRPC client on simulated streams: one connection, one call at a time, unary or a
 * stream of messages both ways.
 *
 * Events come while the connection is read: they only record; what follows from them is
 * done in the owner's turn.
 *
 * Once it has a user: when a member wants to know who calls, or does not know the token
 * any more, the owner is told that the member did not serve it, and the next connection
 * signs in before it is used. A member without a vote serves nobody, either. */
#ifndef KVD_SIM_WORLD_SIM_RPC_H
#define KVD_SIM_WORLD_SIM_RPC_H

#include <stdbool.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#include "base/buf.h"
#include "base/env.h"

#define SIM_USER     "sim" /* who most clients are */
#define SIM_PASSWORD "sim" /* of every user */

struct wire;
struct wire_call;

enum sim_rpc_state { SIM_RPC_DOWN, SIM_RPC_CONNECTING, SIM_RPC_UP };

struct sim_rpc_events {
    /* Streams: a message of the server; borrowed. NULL where there are none. */
    void (*heard)(void *owner, struct slice message);
    /* The answer: code 0 with a reply (a stream: with nothing), or a status of the
     * server. lost: the connection broke first, and what happened is not known. */
    void (*answered)(void *owner, int code, const char *text, struct slice reply);
    void (*lost)(void *owner);
    /* The connection came up, or could not be made or broke while no call was under way.
     */
    void (*changed)(void *owner, bool up);
};

/* When a token was issued. */
struct sim_sign_in {
    uint64_t sent;     /* ns */
    uint64_t answered; /* 0: there is no token */
    int64_t revision;  /* of the answer's header */
};

struct sim_rpc {
    struct env *env;
    const struct sim_rpc_events *events;
    void *owner;
    enum sim_rpc_state state;
    struct sim_sign_in signed_in;
    const char *user; /* NULL: whatever members say is told; private, as all below */
    const char *request_id; /* or NULL */
    char token[64];         /* "": none */
    bool is_unknown;        /* the next connection signs in first */
    bool is_signing_in;     /* that is the call under way */
    struct stream *stream;
    struct wire *wire;
    struct wire_call *call;
    struct buf reply;
    struct buf out;
    bool heard;
    bool streaming;
    bool leaving; /* the server said goodbye */
};

void sim_rpc_open(struct sim_rpc *rpc, struct env *env,
                  const struct sim_rpc_events *events, void *owner);

/* The next call, which must follow at once, carries this ID. */
void sim_rpc_set_request_id(struct sim_rpc *rpc, const char *id);

void sim_rpc_connect(struct sim_rpc *rpc, const char *address);

/* Whose token is shown from the next connection on. The name must stay. */
void sim_rpc_set_user(struct sim_rpc *rpc, const char *user);

/* Whether that text, of a status or within a stream, says that the caller is not known
 * (any more): nothing was done, and the next connection signs in. */
bool sim_rpc_disowned(struct sim_rpc *rpc, const char *text);

void sim_rpc_call(struct sim_rpc *rpc, const char *path, const ProtobufCMessage *message,
                  uint64_t timeout_ms);

/* A stream of messages, open until the server ends it or the connection is dropped.
 * leader: the server should end it when it knows no leader. */
void sim_rpc_begin(struct sim_rpc *rpc, const char *path, bool leader);
/* Nothing happens when the stream has ended, which was or will be told. */
void sim_rpc_send(struct sim_rpc *rpc, const ProtobufCMessage *message);
void sim_rpc_send_no_more(struct sim_rpc *rpc);

/* The client takes the call back; it counts as lost. */
void sim_rpc_cancel(struct sim_rpc *rpc);

/* A slow reader: what arrives waits in the network, and fills it. */
void sim_rpc_pause(struct sim_rpc *rpc, bool paused);

/* Whether that text, of a status, says that the call surely had no effect. */
bool sim_rpc_says_refused(const char *text);

/* Breaks the connection; a call under way is lost, which is told. */
void sim_rpc_drop(struct sim_rpc *rpc);
void sim_rpc_close(struct sim_rpc *rpc);

/* From now on all clients take DATA_LOSS for UNAVAILABLE, and try another member. */
void sim_rpc_expect_corruption(bool expected);

#endif
