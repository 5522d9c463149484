/* Measures how soon a quorum commits. It writes through every member at a fixed interval,
 * without waiting for earlier writes. The writes change no key. */
#ifndef KVD_SIM_NODE_COMMIT_PROBE_H
#define KVD_SIM_NODE_COMMIT_PROBE_H

#include "tests/sim/world/sim_actor.h"

struct commit_probe;

struct commit_probe *commit_probe_open(struct sim_place *place);

/* A probe that runs on a new host of this number. The addresses are borrowed. */
struct commit_probe *commit_probe_start(struct sim_world *world, uint32_t host,
                                        const char **addresses, uint32_t n_addresses,
                                        struct sim_rng *rng);
void commit_probe_close(struct commit_probe *probe);

void commit_probe_step(struct commit_probe *probe);
uint64_t commit_probe_due_ms(const struct commit_probe *probe);

/* The longest wait that has ended since since_ms, or still lasts. A wait begins with each
 * round of writes, and ends when any member acknowledges that round or a later one. */
uint64_t commit_probe_worst_ms(const struct commit_probe *probe, uint64_t since_ms);

/* The age of the oldest wait that still lasts, or 0. */
uint64_t commit_probe_waiting_ms(const struct commit_probe *probe);

/* The waits that still last count from now on. */
void commit_probe_forgive(struct commit_probe *probe);

#endif
