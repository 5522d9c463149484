/* Calls as their handlers see them, and all calls of a member as the turn sees them.
 *
 * A handler (rpc_*.c) begins with the decoded request and ends the call exactly once, now
 * or later, with call_reply or call_fail. In between it may wait for one operation at a
 * time: a command's way through the log, a read gate, pages of a long read, or a
 * condition. The client may leave at any time: then the handler is simply never called
 * again. */
#ifndef KVD_NODE_RPC_CALLS_H
#define KVD_NODE_RPC_CALLS_H

#include "api/status.h"
#include "base/arena.h"
#include "base/list.h"
#include "base/log_limit.h"
#include "command.pb-c.h"
#include "kv/kv.h"
#include "node/auth/rate_limit.h"
#include "node/auth/user_streams.h"
#include "node/config/config.h"
#include "node/http/flow.h"
#include "node/propose/proposals.h"
#include "node/rpc/call.h"
#include "node/rpc/call_stages.h"
#include "node/rpc/key_gate.h"
#include "node/rpc/reply_memory.h"
#include "node/rpc/rpc.h"
#include "node/rpc/slow_call.h"
#include "node/rpc/timer_wheel.h"
#include "raftlog/raftlog.h"

/*   READING --last message--> READY --turn--> WORKING --reply, fail--> ENDED
 *      +------------------------+-- fail, client leaves ---------------^  */
enum call_state { CALL_READING, CALL_READY, CALL_WORKING, CALL_ENDED, CALL_NSTATES };

/* What a handler wants to hear of a call that stays open; set by the method's start. Any
 * may be NULL. */
struct call_events {
    /* Bidirectional: a message of the client, gone after this function, which may end the
     * call. */
    void (*on_message)(struct call *call, const ProtobufCMessage *message);
    /* Bidirectional: the client sends nothing more. NULL: the call ends with OK. */
    void (*on_half_close)(struct call *call);
    /* The client has taken most of what was sent on this stream. Called where nothing may
     * be sent: record only. */
    void (*on_writable)(struct call *call);
    /* Streams of replies: what a read of the state gave, gone after this function or
     * call_send_read. NULL: the call ends with it. */
    void (*on_read)(struct call *call, enum api_status status, ProtobufCMessage *reply);
    /* Streams of replies: asked before each further message of a call_send_read. Any
     * other status than API_OK ends the call. */
    enum api_status (*may_continue)(struct call *call);
    /* Streams of replies: the client has stopped reading after the first n_keys of a
     * call_send_read. True: the rest is discarded, and call_read_more follows. */
    bool (*on_stall)(struct call *call, size_t n_keys, struct slice last_key);
    /* A read gate did not open; the call goes on, or ends with what status the handler
     * thinks right. NULL: it ends with that of the gate. */
    void (*on_read_failed)(struct call *call);
    /* The call has ended, for whatever reason; call->owner is the handler's to free. */
    void (*on_close)(struct call *call);
    /* The outcome of the command that was in flight when the call ended. */
    void (*on_late_result)(struct call *call, enum api_status status,
                           ProtobufCMessage *response);
};

struct call {
    struct node *node;
    struct conn *conn;
    struct wire_call *stream; /* NULL once it is gone */
    struct flow *flow;        /* of conn */
    struct account *account;  /* see call_account; NULL: not settled yet */
    enum rpc_id method;
    ProtobufCMessage *request; /* decoded, in the arena; bidirectional: what is heard */
    struct arena arena;        /* request and reply; bidirectional: what was heard */
    Kvd__V1__Fence *fence;     /* of the metadata, for writes; or NULL */
    const char *token;         /* of the metadata, as long as the stream is there */
    const char *traceparent;   /* likewise; "" if the client sent none */
    bool from_gateway; /* the connection's certificate is a proxy's, not the client's */
    const char *user;  /* who called, while auth is on; or NULL */
    uint64_t auth_revision; /* that the user's token names; 0: any */
    uint64_t n_voided;      /* see authn_n_voided, when the user was known */
    uint64_t keys_progress; /* see issuers_reload_progress, when it began to wait */
    struct user_stream user_stream; /* registered if the call stays open */
    bool audited;    /* recorded even if other calls of its method are not */
    bool has_leader; /* the client wants an error when there is no leader */
    bool background; /* no application waits for the response */
    bool is_stream;  /* may stay open for ever: ended first when the member stops */
    bool canceled; /* for ended: the client took the call back, or its deadline passed */
    bool disconnected;                /* for ended: the connection was lost */
    const struct call_events *events; /* the handler's, or NULL */
    void *owner;                      /* the handler's */

    enum call_state state; /* private, as all below */
    int holds;             /* the stream, and each operation in flight */
    struct call_times times;
    struct call_stages stages;
    bool is_counted;     /* in flow->n_streams */
    bool secret;         /* the arena is overwritten in the end */
    struct list inbox;   /* bidirectional: messages that were not heard yet */
    struct list talking; /* in calls' list while there are any, or news of the end */
    bool half_closed;    /* bidirectional: the client's half is closed */
    struct list place;   /* ready, opened, scanning or waiting: one of calls' lists */
    struct list of_conn; /* in the calls of its conn_gate */
    struct wheel_timer timer; /* the nearer one of the two */
    uint64_t deadline_ms;     /* the client's; UINT64_MAX: none */
    uint64_t limit_ms;        /* of a read gate, or a pause; UINT64_MAX: none */
    Kvd__Command__Command command;
    Kvd__Command__Client client;
    struct proposal op;
    const char *refusal; /* replaces the text of the status in op; or NULL */
    bool proposing;      /* the command is on its way */
    bool has_effect;     /* it was applied, and the call waits for its consequences */
    struct raftlog_read read;
    bool permitted;   /* there may be an answer other than a refusal: authz.h */
    bool caught_up;   /* this member has been as far as the others since it came */
    bool unconfirmed; /* continues although no quorum responded: authz.h */
    bool reading;     /* raftlog has the read */
    bool whole;       /* it reads nothing while a command is under way */
    int read_rc;
    struct kv_scan *scan;
    struct large_reply *large; /* its reply goes out in parts; or NULL */
    uint64_t queued_ms;        /* when the last of them was queued */
    bool owns_reply;           /* that is in its arena after unbuilt, and nobody else's */
    bool is_applied;           /* its command has succeeded */
    bool wrote_nothing;        /* that was a transaction whose branch changed no key */
    bool is_long;              /* it is a long read, or waits for memory */
    struct list in_line;       /* in its account's long reads, or alone */
    struct reply_charge charge;
    struct arena_mark unbuilt; /* of the arena, before build */
    void (*applied)(struct call *call, enum api_status status,
                    ProtobufCMessage *response);
    void (*opened)(struct call *call);
    void (*build)(struct call *call);
    void (*sent)(struct call *call); /* follows its large reply */
    void (*poll)(struct call *call);
};

struct calls {
    struct list ready; /* complete requests and new streams, to be started in this turn */
    struct list talking; /* streams with an inbox; those of slow readers stay there */
    struct list opened;  /* read gates that opened or failed */
    struct list scans;   /* one long read per user, and large replies: round robin */
    int n_long;          /* reads that turned out to be long, in this turn */
    struct list waiting; /* for a condition that is polled once a turn */
    struct list all;     /* place of those in none of the above */
    struct wheel deadlines;
    struct list idle; /* ended, kept for reuse */
    size_t n_idle;
    struct rate rate;          /* of client addresses */
    struct rate user_rate;     /* of users */
    size_t n;                  /* in use */
    struct wire_memory memory; /* that clients make us hold */
    struct accounts accounts;
    struct key_gate key_gate;
    size_t response_max; /* memory of one reply */
    uint64_t slow_ms;    /* what takes longer is told; UINT64_MAX: nothing is */
    struct slow_writes slow_writes;
    struct write_minute write_minutes[2]; /* by the parity of the minute */
    struct trace_queue *traces;           /* NULL: tracing is off */
    struct log_limit rejections;
    struct list samples; /* that are counting: top_sample.h */
    size_t n_samples;    /* including those that prepare their response */
};

/* ---- for handlers ---- */

/* Charges the call and its connection to a user, or to none (NULL). A call stays with the
 * first account that it gets. */
void call_charge(struct call *call, const char *user);
struct account *call_account(struct call *call);

/* Ends the call with this reply; its header is filled in. */
void call_reply(struct call *call, ProtobufCMessage *reply);
/* The same when status is API_OK; else it ends with that. */
void call_answer(struct call *call, enum api_status status, ProtobufCMessage *reply);
void call_finish(struct call *call); /* OK, after the messages that were sent */
void call_fail(struct call *call, enum api_status status);
void call_fail_as(struct call *call, enum grpc_code code, enum api_status status);
/* Because of a message that was heard before: the audit names what it asked for. */
void call_fail_for(struct call *call, ProtobufCMessage *message, enum api_status status);
void call_fail_text(struct call *call, enum grpc_code code, const char *text);
/* The error for a reply that cannot be sent, which says whether anything was written. */
enum api_status call_why_unanswered(const struct call *call);
/* Ends with PERMISSION_DENIED, which is audited and counted as a refusal. */
void call_deny(struct call *call, const char *text);

/* For the record: what was heard is refused, and the call goes on. */
void call_refuse_message(struct call *call, enum api_status status);

/* Sends a message of a stream of replies, its header filled in by the caller. */
void call_send(struct call *call, const ProtobufCMessage *message);

/* The same from on_read, for a message around what it was given. The message must live
 * until sent is called, now or later, unless the call ends before. */
void call_send_read(struct call *call, const ProtobufCMessage *message,
                    void (*sent)(struct call *call));

/* The same for a message that the caller encodes: room for size bytes, to be filled at
 * once. NULL: the message is too large, and the call has failed. */
uint8_t *call_send_begin(struct call *call, size_t size);

/* Streams of replies: the client has taken most of what was sent before, on this stream
 * and on the others of its connection. */
bool call_takes_more(const struct call *call);

/* When it does not: goes on in the first turn in which it does. */
void call_resume_when_writable(struct call *call, void (*go_on)(struct call *call));

/* Fills call->command as call_propose does, without sending it. */
void call_make_command(struct call *call, ProtobufCMessage *request);

/* Sends a command with this request through the log; where the client's deadline has
 * passed, the call ends instead. */
void call_propose(struct call *call, ProtobufCMessage *request,
                  void (*applied)(struct call *call, enum api_status status,
                                  ProtobufCMessage *response));

/* The same, not before so many milliseconds, unless other commands are sent. */
void call_propose_delayed(struct call *call, ProtobufCMessage *request,
                          uint64_t max_delay_ms,
                          void (*applied)(struct call *call, enum api_status status,
                                          ProtobufCMessage *response));

/* Builds the reply: now, or once the client has taken enough of those before. */
void call_when_writable(struct call *call, void (*build)(struct call *call));

/* The same, when the applied state may be read linearizably. */
void call_read_index(struct call *call, void (*opened)(struct call *call));

/* Both for what the state machine shows whole only between two commands: kv_is_whole. */
void call_when_whole(struct call *call, void (*build)(struct call *call));
void call_read_whole(struct call *call, void (*opened)(struct call *call));

/* The same, so many ms later. */
void call_pause(struct call *call, uint64_t ms, void (*go_on)(struct call *call));

/* An operation of the handler's own, on another thread, holds the call until it says on
 * the loop that it has ended: the call goes on later, unless it has ended meanwhile. */
void call_hold(struct call *call);
void call_resume(struct call *call, void (*go_on)(struct call *call));

/* Ends the call with what a read of the state gave; where that is call->scan, later,
 * after more pages. */
void call_finish_read(struct call *call, enum api_status status, ProtobufCMessage *reply);

/* For on_read: builds the next reply, as the first one, when the client takes it. */
void call_read_more(struct call *call);

/* Asks once a turn, until poll ends the call. */
void call_wait(struct call *call, void (*poll)(struct call *call));

/* ---- for the turn ---- */

void calls_init(struct calls *calls, const struct config *config, uint64_t now_ms);

/* Starts the requests that are complete; streams hear what arrived. */
void calls_start(struct calls *calls);

/* Goes on with opened gates, long reads and conditions, and ends what is late. True when
 * there is more to do at once. */
bool calls_continue(struct calls *calls, uint64_t now_ms);

uint64_t calls_deadline_ms(const struct calls *calls);

/* Ends every call that is not ended; or only those that could stay open for ever. */
void calls_fail_all(struct calls *calls, enum api_status status);
void calls_fail_streams(struct calls *calls, enum api_status status);

/* Ends the open streams of clients that asked for a member with a leader. */
void calls_fail_leaderless(struct calls *calls);

/* Ends those clients' pending writes that have a request ID: another member may have a
 * leader, and a retry there is safe. */
void calls_fail_retryable(struct calls *calls);

/* Ends the calls that wait for a read index, and those that the condition holds for. A
 * call whose command is in flight ends with a status that leaves the outcome open. */
void calls_fail_unavailable(struct calls *calls,
                            bool (*condition)(const struct call *call),
                            enum api_status status);

/* All streams are closed and all operations have ended. */
void calls_close(struct calls *calls);

/* ---- between call.c, call_read.c, call_reply.c and calls.c ---- */

void call_arm(struct call *call); /* its timer, for the nearer one of its two limits */
void call_end_late(struct call *call);
void call_stop_reading(struct call *call);
void call_abort_read(struct call *call, enum api_status status); /* its read gate */
void call_send_more(struct call *call); /* a part of a large reply */
bool call_send_rest(struct call *call); /* false: that is not possible at once */
void call_drop_large(struct call *call);
void call_drop_scan(struct call *call);
void call_discard_built(struct call *call); /* what a read built, and its charge */
void call_end_scan(struct call *call);      /* and leaves the line of long reads */

/* Moves a call into one of the lists. */
void call_place(struct call *call, struct list *where);
void call_start(struct call *call);
void call_deliver(struct call *call);     /* its inbox */
void call_resume_read(struct call *call); /* its read gate opened, or failed */
void call_read_page(struct call *call);
void call_timeout(struct call *call, uint64_t now_ms); /* its timer ran out */

struct call *calls_take_idle(struct calls *calls); /* NULL: none */
void calls_give_idle(struct calls *calls, struct call *call);

#endif
