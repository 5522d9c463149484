/* The sockets of one I/O thread: a libuv loop that runs one iteration at a time.
 *
 * Either the thread waits for it and runs it, or the event loop does (libuv's embedding,
 * uv_backend_fd). The caller ensures that only one thread uses it at a time, except where
 * a function says otherwise. Only opening can fail. */
#ifndef KVD_NODE_OS_POLLER_UV_H
#define KVD_NODE_OS_POLLER_UV_H

#include "node/os/env_uv.h"

struct poller_uv;

/* On the event loop, before it listens. The poller's own descriptors lower the number of
 * streams that the event loop's net allows. */
int poller_uv_open(struct poller_uv **out, struct env_uv *uv, struct err *err);

/* Has a clock, wake and a net that neither listens nor connects. */
struct env *poller_uv_env(struct poller_uv *poller);

/* Replaces an accepted, unattached stream of the event loop by its socket, or by -1. */
int poller_uv_detach(struct stream *stream);

/* Takes that socket. NULL: it is unusable. */
struct stream *poller_uv_adopt(struct poller_uv *poller, int fd);

/* Delivers the events of the streams without blocking. */
void poller_uv_run(struct poller_uv *poller);

/* When the next run is due even without input. */
uint64_t poller_uv_deadline_ms(const struct poller_uv *poller);

/* No closed stream has anything left to send. */
bool poller_uv_flushed(const struct poller_uv *poller);

/* ---- any thread, at any time ---- */

/* Blocks until there is input, a wake-up, or the deadline. */
void poller_uv_wait(struct poller_uv *poller, uint64_t deadline_ms);
void poller_uv_wake(struct poller_uv *poller);
void poller_uv_wake_loop(struct poller_uv *poller);

/* Descriptors are short, so each run ends the streams that only linger. */
bool poller_uv_lacks_sockets(const struct poller_uv *poller);

/* ---- the event loop ---- */

/* The owner of a detached stream has closed it. Any poller serves. */
void poller_uv_disown(struct poller_uv *poller);

/* While watched, input or a wake-up causes a turn of the event loop. */
void poller_uv_watch(struct poller_uv *poller, bool watched);

/* That has happened since the last call. */
bool poller_uv_is_ready(struct poller_uv *poller);

/* Breaks the remaining streams. Before env_uv_close. Accepts NULL. */
void poller_uv_close(struct poller_uv *poller);

#endif
