/* The cause of an error as a value, in the field `cause` of struct err.
 *
 * Only refusal.c compares error texts: those of servers, and those of struct kvd_error,
 * whose frozen layout has no field for a cause. err_prefix and a copy of the struct keep
 * the cause. err_set clears it, so quote another error with err_set_cause. */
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

/* A cause is an enum refusal plus flags. An error that lists several endpoints has the
 * flags of all, and the last refusal. */
enum cause {
    CAUSE_REFUSAL = 0x3ff,        /* the bits of the enum refusal */
    CAUSE_SILENT = 1 << 10,       /* the server did not answer in either handshake */
    CAUSE_TLS = 1 << 11,          /* TLS failed, or the server hung up right after it */
    CAUSE_HTTP2 = 1 << 12,        /* the server did not begin with valid HTTP/2 */
    CAUSE_NO_PROTOCOL = 1 << 13,  /* the server did not select the protocol (ALPN) */
    CAUSE_CERTIFICATE = 1 << 14,  /* either side rejected the other's certificate */
    CAUSE_UNKNOWN_CA = 1 << 15,   /* the client does not trust the server's CA */
    CAUSE_OTHER_CA = 1 << 16,     /* in an enrollment, the server has no pinned CA */
    CAUSE_SERVER_DATES = 1 << 17, /* the server's certificate is not valid now */
    CAUSE_CLIENT_DATES = 1 << 18, /* the server says that of the client's certificate */
    CAUSE_WANTS_CERT = 1 << 19,   /* the client has no certificate, and needs one */
};

struct kvd_error;

/* Classifies the server's own text: a gRPC status message or a watch's cancel reason. The
 * gRPC code is ignored, because the Lock and Election services send all as Unknown. */
enum refusal refusal_of(const char *text);

/* The longest text of status.def that this one begins with, or REFUSAL_INVALID_REQUEST.
 */
enum refusal refusal_of_start(const char *text);

/* Sets err to ERR_REFUSED and the server's text, with a hint if there is one. */
int refusal_explain(struct err *err, const char *method, int grpc_code, const char *text);

enum refusal refusal_in(const struct err *err);

/* Whether a failed transaction may succeed when it is split. rc is an ERR_ or KVD_ code.
 */
bool refusal_txn_too_large(int rc, const struct err *err);

/* Like err_set, with a cause. The arguments may point into *err. */
int err_set_cause(struct err *err, int code, int cause, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

/* Returns what follows the whole text of `quoted` in err, or NULL if err lacks it. */
const char *refusal_after_quote(const struct err *err, const struct err *quoted);

/* The cause of an error that lists both. */
int cause_merge(int earlier, int later);

/* libkvd reports a server error as "Method: text (Code)" or "Watch: reason", with
 * prefixes and with remarks after a semicolon. A server text anywhere else, as in a key,
 * does not count. Of the flags, only CAUSE_UNKNOWN_CA is recovered. */
enum refusal refusal_in_public(const struct kvd_error *error);
int cause_of_public(const struct kvd_error *error);

/* Copies the text and recovers the cause. Returns code. */
int err_from_public(struct err *err, int code, const struct kvd_error *error);

/* Whether the error has a hint that names one of kvctl's global options. */
bool refusal_names_option(const struct kvd_error *error);

#endif
