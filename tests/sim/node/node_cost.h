/* Measures the cost of operations: `sim cost [SEED]`. Clients run a fixed number of
 * operations of each kind in turn, chosen by the seed, on three healthy members.
 * Callgrind counts each kind's instructions in node_cost_count(), from its first request
 * to its last response. See tests/cost. */
#ifndef KVD_SIM_NODE_NODE_COST_H
#define KVD_SIM_NODE_NODE_COST_H

int node_cost_main(int argc, char **argv);

#endif
