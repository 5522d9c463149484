/* One real-time thread per CPU repeatedly sleeps for a millisecond. Only the hypervisor
 * can make such a sleep longer. */
#include "tests/bench/pauses.h"

#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "tests/bench/load.h"

#define SLEEP_NS 1000000

static atomic_uint_fast64_t longest_ns;

static void *watch(void *arg)
{
    const struct timespec nap = {.tv_nsec = SLEEP_NS};

    for (uint64_t before = load_clock();;) {
        uint64_t after;
        uint64_t most = atomic_load(&longest_ns);

        nanosleep(&nap, NULL);
        after = load_clock();
        while (after - before > SLEEP_NS + most &&
               !atomic_compare_exchange_weak(&longest_ns, &most,
                                             after - before - SLEEP_NS)) {
        }
        before = after;
    }
    return arg;
}

static int start(int processor)
{
    struct sched_param first = {.sched_priority = 1};
    pthread_attr_t how;
    pthread_t thread;
    cpu_set_t set;
    int rc;

    CPU_ZERO(&set);
    CPU_SET(processor, &set);
    pthread_attr_init(&how);
    pthread_attr_setaffinity_np(&how, sizeof(set), &set);
    pthread_attr_setinheritsched(&how, PTHREAD_EXPLICIT_SCHED);
    pthread_attr_setschedpolicy(&how, SCHED_FIFO);
    pthread_attr_setschedparam(&how, &first);
    rc = pthread_create(&thread, &how, watch, NULL);
    pthread_attr_destroy(&how);
    return rc;
}

int pauses_run(void)
{
    cpu_set_t set;
    char byte;

    sched_getaffinity(0, sizeof(set), &set);
    for (int i = 0; i < CPU_SETSIZE; i++) {
        if (CPU_ISSET(i, &set) && start(i) != 0) {
            return EXIT_FAILURE;
        }
    }
    while (read(STDIN_FILENO, &byte, 1) > 0) {
    }
    printf("%.1f\n", (double)atomic_load(&longest_ns) / 1e6);
    return EXIT_SUCCESS;
}
