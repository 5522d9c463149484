/* Measures how long the whole machine was paused. A hypervisor may throttle a virtual
 * machine that has used up its quota, which makes all members look slow. */
#ifndef KVD_TESTS_BENCH_PAUSES_H
#define KVD_TESTS_BENCH_PAUSES_H

/* Measures until standard input closes, then prints the longest pause in milliseconds.
 * Returns the exit code: 1 without CAP_SYS_NICE. */
int pauses_run(void);

#endif
