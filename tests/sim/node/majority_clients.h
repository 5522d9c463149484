/* The clients of `sim majority` besides its probe: writers of large values, and an
 * operator who changes the membership once. They do nothing until they are asked. */
#ifndef KVD_SIM_NODE_MAJORITY_CLIENTS_H
#define KVD_SIM_NODE_MAJORITY_CLIENTS_H

#include "tests/sim/node/node_cluster.h"

#define MAJORITY_WRITERS_MAX 40

struct majority_clients;

/* The addresses are borrowed. */
struct majority_clients *majority_clients_open(struct node_cluster *cluster,
                                               uint32_t host, const char **addresses,
                                               uint32_t n_addresses, struct sim_rng rng);
void majority_clients_close(struct majority_clients *clients);

/* At most once. The writers use the last address, 5 ms apart. Their entries have this
 * size, but change no key, so that only the Raft log grows. */
void majority_clients_write(struct majority_clients *clients, uint32_t n_writers,
                            size_t bytes, uint64_t interval_ms);

/* From the world's time `at` on, the operator repeats the request until it is accepted,
 * and starts an added member. */
void majority_clients_add(struct majority_clients *clients, struct node_member *machine,
                          uint64_t at);
void majority_clients_remove(struct majority_clients *clients, struct node_member *member,
                             uint64_t at);

/* The request was not committed. A removal may be committed without a reply: that waits
 * until the leader's own links reach a quorum of the remaining voters. */
bool majority_clients_await_change(const struct majority_clients *clients);

#endif
