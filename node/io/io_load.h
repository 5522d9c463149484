/* Decides whether the I/O threads work, or the loop does their work inline.
 *
 * A call through a thread costs two thread switches. That pays only if the loop has other
 * work meanwhile, so the threads work when there is much I/O, unless it consists of small
 * calls that follow one another. */
#ifndef KVD_NODE_IO_IO_LOAD_H
#define KVD_NODE_IO_IO_LOAD_H

#include <stdbool.h>
#include <stdint.h>

/* Totals since the start. */
struct io_sample {
    uint64_t now_ns;
    uint64_t work_ns; /* of all workers, on any thread */
    uint64_t n_calls;
    uint64_t n_overlapping; /* see struct io_calls */
};

/* A zeroed struct starts inline. */
struct io_load {
    bool wants_threads;
    struct io_sample began; /* private: the current window */
};

/* The current window has ended, so io_load_judge should be called. */
bool io_load_is_due(const struct io_load *load, uint64_t now_ns);

/* Updates wants_threads and begins the next window. */
void io_load_judge(struct io_load *load, struct io_sample sample);

#endif
