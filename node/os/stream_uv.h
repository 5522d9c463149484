/* One TCP connection on libuv: the stream of base/env.h. */
#ifndef KVD_NODE_OS_STREAM_UV_H
#define KVD_NODE_OS_STREAM_UV_H

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#include "base/address.h"
#include "base/env.h"
#include "base/list.h"
#include "node/os/net_uv.h"

/*                 close
 *   DIALING ─────────────────────────┐
 *    │    └─ failed ─┐               │
 *    │ connected     │               │
 *    ▼    ended      ▼     close     ▼
 *   OPEN ─────────▶ ENDED ───────▶ CLOSING ─▶ freed
 *    │                │              ▲
 *    └─ close ─┬──────┘              │ sent, and the peer ended;
 *              ▼                     │ or it has stopped reading
 *          LINGERING ────────────────┘
 */
enum stream_state {
    STREAM_DIALING,   /* name lookup and connect */
    STREAM_OPEN,      /* both directions, or not attached yet */
    STREAM_ENDED,     /* failed or ended: told, or about to be */
    STREAM_LINGERING, /* the owner is gone: what is held goes out, input is dropped */
    STREAM_CLOSING,   /* libuv is closing the socket */
    STREAM_NSTATES,
};

struct dial;

struct stream {
    uv_tcp_t tcp;
    struct net_uv *net;
    struct list link;      /* in net->streams */
    struct list telling;   /* in net->telling */
    struct list lingering; /* in net->lingering or net->sending */
    enum stream_state state;
    const struct stream_events *events;
    void *owner;
    struct dial *dial; /* while DIALING, until it is connected */
    bool paused;       /* reading, by the owner */
    bool writable;     /* no write has failed */
    bool above_low;    /* drained is to be told */
    bool failed;       /* the dial failed: to be told as opened, not as ended */
    bool refused;      /* and every address refused */
    char *why;         /* it failed, when that is known; or NULL */
    bool shut;         /* lingering: all is sent */
    bool peer_ended;   /* the peer's last byte was read */
    uv_shutdown_t shutdown;
    uint64_t linger_until_ms; /* the next check */
    size_t unsent;            /* lingering: bytes in the backlog and the kernel ... */
    uint64_t moved_ms;        /* ... and when they last became fewer */
    size_t charged;           /* of sending_bytes */
    char address[ADDRESS_TEXT_MAX]; /* of the peer */
};

/* A stream around a connected, non-blocking socket, which it owns from here on; NULL when
 * libuv does not take it (the socket is closed then). */
struct stream *stream_uv_accepted(struct net_uv *net, int fd,
                                  const struct sockaddr *peer);

/* Moves a stream that was never attached to another net. In between, its socket counts
 * as a stream. Without a free descriptor, detach resets the connection and returns -1. */
int stream_uv_detach(struct stream *s);
struct stream *stream_uv_adopt(struct net_uv *net, int fd); /* as stream_uv_accepted */

/* The owner of a detached stream has closed it, and the other net will follow. */
void stream_uv_disown(struct net_uv *first);

/* A stream without a socket yet, DIALING. */
struct stream *stream_uv_dialing(struct net_uv *net, const struct stream_events *events,
                                 void *owner);

/* The end of a dial, told from the tick: fd is connected and the stream's from here on,
 * or it failed. */
void stream_uv_connected(struct stream *s, int fd);
void stream_uv_failed(struct stream *s, bool refused);

/* ---- net_ops ---- */
void stream_uv_attach(struct stream *s, const struct stream_events *events, void *owner);
void stream_uv_write(struct stream *s, struct slice bytes);
bool stream_uv_write_pieces(struct stream *s, const struct piece *pieces, size_t n);
size_t stream_uv_backlog(struct stream *s);
void stream_uv_pause(struct stream *s, bool paused);
void stream_uv_close(struct stream *s, bool abort);
const char *stream_uv_peer_address(struct stream *s);
uint32_t stream_uv_round_trip_us(struct stream *s);
bool stream_uv_peer_is_privileged(struct stream *s);
const char *stream_uv_trouble(struct stream *s);

/* ---- for net_uv.c ---- */
struct stream *stream_uv_of(struct list *link);
struct stream *stream_uv_of_telling(struct list *telling);
void stream_uv_tell(struct stream *s);
void stream_uv_end_lingering(struct net_uv *net, uint64_t now_ms);
uint64_t stream_uv_linger_deadline_ms(const struct net_uv *net);
bool stream_uv_make_room(struct net_uv *net); /* ends a lingering one */
void stream_uv_abandon(struct stream *s);     /* closes at once, in any state */

#endif
