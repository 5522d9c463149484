/* Simulated I/O threads of one host: the real hub and workers (node/io), with seeded
 * delays in place of threads. Both queues of each worker are delayed independently, and a
 * worker alternates between running on its own and being driven inline by the loop. */
#ifndef KVD_SIM_WORLD_SIM_IO_H
#define KVD_SIM_WORLD_SIM_IO_H

#include "node/io/io_hub.h"
#include "node/io/io_worker.h"
#include "tests/sim/world/sim_world.h"

#define SIM_IO_WORKERS 2

struct sim_io_worker {
    struct sim_io *io;
    struct io_worker *worker;
    uint64_t due;    /* its next turn; UINT64_MAX: none */
    bool is_visible; /* the loop's next turn takes its events */
    bool is_inline;
};

/* Must outlive the world's events. All fields are private. */
struct sim_io {
    struct sim_host *host;
    struct sim_rng rng;
    struct io_hub *hub; /* NULL: closed */
    uint64_t delay_max;
    uint64_t turned;
    unsigned n_catching_up; /* turns that follow a pause of the host */
    struct sim_io_worker workers[SIM_IO_WORKERS];
};

/* Sets the host's env->io. All other functions do nothing on a zeroed or closed struct.
 */
void sim_io_open(struct sim_io *io, struct sim_host *host, struct sim_rng rng);

/* Around each turn of the host's program. */
void sim_io_receive(struct sim_io *io);
void sim_io_send(struct sim_io *io);

/* The workers obey all commands now, as they do before a process exits. */
void sim_io_finish(struct sim_io *io);

/* After the program has closed its connections. */
void sim_io_close(struct sim_io *io);

#endif
