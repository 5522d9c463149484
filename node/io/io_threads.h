/* The I/O threads of the daemon, which serve the connections of clients.
 *
 * Each thread drives one worker (io_worker.h) with its own poller and TLS buffers. While
 * the load is light (io_load.h), the loop drives the workers itself and the threads rest.
 * Only starting can fail. All functions are for the loop. */
#ifndef KVD_NODE_IO_IO_THREADS_H
#define KVD_NODE_IO_IO_THREADS_H

#include "node/config/config.h"
#include "node/metrics/metrics.h"
#include "node/os/env_uv.h"
#include "node/tls/tls.h"

struct io_threads;

/* The value of --io-threads, with auto resolved for so many usable cores and sockets. */
size_t io_threads_count(const struct config *config, size_t n_cores, size_t n_sockets);

/* Sets env->io. tls is NULL without TLS; it must outlive the threads, like uv. */
int io_threads_open(struct io_threads **out, size_t n, bool may_inline, struct env_uv *uv,
                    struct tls *tls, struct err *err);

/* Before each turn: delivers what the workers have received. */
void io_threads_receive(struct io_threads *threads);

/* After each turn: sends the remaining commands. */
void io_threads_send(struct io_threads *threads);

uint64_t io_threads_deadline_ms(const struct io_threads *threads);
void io_threads_measure(const struct io_threads *threads, struct metric_threads *out);

/* No more turns follow. The threads send what is left for at most LIMIT_LAST_FLUSH_MS. */
void io_threads_finish(struct io_threads *threads);

/* After all client connections have been closed. Accepts NULL. */
void io_threads_close(struct io_threads *threads);

#endif
