/* The baseline for a single put: one write that is replicated and synced. */
#ifndef KVD_TESTS_BENCH_REPLICATE_H
#define KVD_TESTS_BENCH_REPLICATE_H

/* Keeps its logs in the current directory. Prints the writes per second and returns the
 * exit code. */
int replicate_run(void);

#endif
