/* The baseline for reads: a bare exchange of bytes over TCP. */
#ifndef KVD_TESTS_BENCH_EXCHANGE_H
#define KVD_TESTS_BENCH_EXCHANGE_H

/* Prints the exchanges per second and returns the exit code. */
int exchange_run(void);

#endif
