/* Classifies a server's error into an enum. No other client code compares error texts. */
#ifndef KVD_LIB_REFUSAL_H
#define KVD_LIB_REFUSAL_H

#include <stdbool.h>

#include "base/err.h"

/* REFUSAL_OK means that there is no server error. */
enum refusal {
#define API_STATUS(name, code, text) REFUSAL_##name,
#include "api/status.def"
#undef API_STATUS
    REFUSAL_ELECTION_NO_LEADER,  /* the election has no candidate */
    REFUSAL_ELECTION_NOT_LEADER, /* the candidate does not lead the election */
    REFUSAL_SESSION_EXPIRED,     /* the key of a Lock call is gone */
    REFUSAL_DEADLOCK,            /* the wait for a lock would never end */
    REFUSAL_MESSAGE_TOO_LARGE,   /* gRPC's limit on the size of a request */
    REFUSAL_LEADER_CHANGED,      /* etcd dropped a read */
    REFUSAL_STREAM_REFUSED,      /* the server did not process the request */
    REFUSAL_OTHER,               /* a text that this client does not know */
};

/* Classifies the server's own text: a gRPC status message or a watch's cancel reason. The
 * gRPC code is ignored, because the Lock and Election services send all as Unknown. */
enum refusal refusal_of(const char *text);

/* Classifies the text of a struct err or struct kvd_error. libkvd reports a server error
 * as "Method: text (Code)" or "Watch: reason"; callers may have added prefixes, and
 * remarks after a semicolon. A server text anywhere else, as in a key, does not count. */
enum refusal refusal_in(const char *message);

/* Whether a failed transaction may succeed when it is split. rc is an ERR_ or KVD_ code,
 * and message is as for refusal_in. */
bool refusal_txn_too_large(int rc, const char *message);

/* Sets err to ERR_REFUSED and a message that refusal_in recognizes, with a hint for the
 * user if there is one. */
int refusal_explain(struct err *err, const char *method, int grpc_code, const char *text);

/* Whether the message has a hint that names one of kvctl's global options. */
bool refusal_names_option(const char *message);

/* connection.c writes these texts in its errors, and handshake_failure_in finds them. */
#define HANDSHAKE_TEXT_TLS     "TLS handshake"
#define HANDSHAKE_TEXT_HTTP2   "HTTP/2 handshake"
#define HANDSHAKE_TEXT_TIMEOUT "no answer in time"

#define TLS_TEXT_WANTS_CERT                                                              \
    "the server requires a client certificate (kvctl: --cert and --key)"

/* How an endpoint failed after it had accepted the connection. */
enum handshake_failure {
    HANDSHAKE_NONE,    /* the error is not from a handshake */
    HANDSHAKE_TIMEOUT, /* no response, in either handshake */
    HANDSHAKE_TLS,     /* TLS failed, or the server closed the connection right after */
    HANDSHAKE_HTTP2,   /* the server did not begin with valid HTTP/2 */
};

/* Classifies the text of a struct err. */
enum handshake_failure handshake_failure_in(const char *message);

/* Whether the client or the server has rejected the other's certificate. */
bool refusal_concerns_certificate(const char *message);

#endif
