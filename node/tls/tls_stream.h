/* One stream of the net of node/tls/tls.h, around a stream of the net below. */
#ifndef KVD_NODE_TLS_TLS_STREAM_H
#define KVD_NODE_TLS_TLS_STREAM_H

#include <openssl/ssl.h>
#include <pthread.h>

#include "base/buf.h"
#include "base/env.h"
#include "base/list.h"
#include "base/log_limit.h"
#include "node/tls/tls_reload.h"

/* What the event loop shares with the I/O threads. */
struct tls_common {
    _Atomic uint64_t n_reloads; /* of accepting; changed with the lock */
    _Atomic uint64_t counts[METRIC_TLS_FAILURES - METRIC_TLS_HANDSHAKES + 1]; /* theirs */
    pthread_mutex_t lock;     /* of the rest */
    SSL_CTX *accepting;       /* clients; has a reference of its own */
    bool managed;             /* as in the tls_context of accepting */
    struct log_limit quiet;   /* about connections that failed */
    struct log_limit expired; /* about clients with an expired certificate */
};

/* What all streams of one thread share. */
struct tls {
    struct net net;
    struct net *below;
    struct env *env;
    struct tls_reload sides;
    struct metrics *metrics;
    BIO_METHOD *method;   /* between OpenSSL and the stream below */
    struct list due;      /* streams with something to do or to tell in the next tick */
    struct list shaking;  /* streams whose next step of the handshake can be done */
    struct list known[2]; /* open, of clients and members with a certificate; see terms */
    struct buf output;    /* encrypted, of the stream at work */
    uint8_t *input;       /* decrypted, likewise: LIMIT_TLS_INPUT bytes */
    struct tls_common *common;
    bool follows; /* of an I/O thread: sides has only the context for clients */
};

/*   DIALLING --connected--> SHAKING --keys agreed--> OPEN --end--> ENDED
 *       |                      |                       |            ^
 *       +---- failed ----------+------ broken, or ended -----------+
 *                              |     broken inside a call           |
 *                              +-------> BROKEN <------+--> tick ---+
 *   An accepted stream begins SHAKING. close frees it in any state. */
enum tls_state {
    TLS_DIALLING, /* the stream below is not connected yet */
    TLS_SHAKING,
    TLS_OPEN,
    TLS_BROKEN, /* to be told */
    TLS_ENDED,  /* told */
    TLS_NSTATES,
};

/* below is a stream that was accepted. */
struct stream *tls_stream_accepted(struct tls *tls, enum net_security security,
                                   struct stream *below);
/* Connects to via, and verifies the certificate for the host of address. */
struct stream *tls_stream_dial(struct tls *tls, const char *address, const char *via,
                               enum net_security security,
                               const struct stream_events *events, void *owner);

/* ---- net_ops ---- */
void tls_stream_attach(struct stream *s, const struct stream_events *events, void *owner);
void tls_stream_write(struct stream *s, struct slice bytes);
bool tls_stream_write_pieces(struct stream *s, const struct piece *pieces, size_t n);
size_t tls_stream_backlog(struct stream *s);
void tls_stream_pause(struct stream *s, bool paused);
void tls_stream_close(struct stream *s, bool abort);
const char *tls_stream_peer_address(struct stream *s);
uint32_t tls_stream_round_trip_us(struct stream *s);
const char *tls_stream_peer_name(struct stream *s);
const struct net_key *tls_stream_peer_key(struct stream *s);
bool tls_stream_peer_is(struct stream *s, const char *host);
const char *tls_stream_trouble(struct stream *s);
bool tls_stream_peer_is_privileged(struct stream *s);

/* The rate limit of log lines about connections, which all threads share. */
bool tls_may_log(struct tls *tls);

/* After a client's handshake; only a managed member accepts an expired certificate. */
void tls_warn_if_expired(struct tls *tls, const X509 *cert, const uint8_t *key_id,
                         const char *name, const char *address);

/* ---- for tls.c ---- */
struct stream *tls_stream_of(struct list *due);
void tls_stream_continue(struct stream *s); /* from the tick */
BIO_METHOD *tls_stream_method(void);

/* Ends connections whose other side's certificate does not count by new authorities and
 * lists, some each time. */
void tls_stream_judge_known(struct tls *tls);
bool tls_stream_has_to_judge(const struct tls *tls);

#endif
