#include "node/metrics/metrics.h"

#include <criterion/criterion.h>
#include <sched.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define LONG_NS UINT64_C(50000000)

static struct metrics metrics;

static uint64_t own_max(void)
{
    return metrics.times[METRIC_TIME_TURN_OWN].max_ns;
}

/* A sleep does not block if its timer expires while the thread is preempted. */
static void block(void)
{
    struct rusage before;
    struct rusage now;

    getrusage(RUSAGE_THREAD, &before);
    do {
        usleep(100);
        getrusage(RUSAGE_THREAD, &now);
    } while (now.ru_nvcsw == before.ru_nvcsw);
}

Test(metrics, preempted_time_is_not_charged_to_the_iteration)
{
    metrics_turn_begins(&metrics, 0);
    metrics_turn(&metrics, LONG_NS); /* almost no work, and no blocking */
    cr_expect_eq(metrics.times[METRIC_TIME_TURN].max_ns, LONG_NS);
    cr_expect_lt(own_max(), LONG_NS / 2);
}

Test(metrics, blocked_time_is_charged_to_the_iteration)
{
    metrics_turn_begins(&metrics, 0);
    block();
    metrics_turn(&metrics, LONG_NS);
    cr_expect_eq(own_max(), LONG_NS);
}

/* Other threads compete for this thread's only CPU. */
Test(metrics, a_blocked_and_preempted_iteration_is_charged_the_rest, .timeout = 20)
{
    struct timespec began;
    struct timespec now;
    cpu_set_t one;
    uint64_t ns;
    pid_t others[3];

    CPU_ZERO(&one);
    CPU_SET(sched_getcpu(), &one);
    cr_assert_eq(sched_setaffinity(0, sizeof(one), &one), 0);
    for (size_t i = 0; i < ARRAY_LEN(others); i++) {
        others[i] = fork();
        if (others[i] == 0) {
            alarm(10);
        }
        while (others[i] == 0) {
        }
    }
    metrics_turn_begins(&metrics, 0);
    metrics_turn(&metrics, 2000000); /* long, so that the next is sampled */
    metrics = (struct metrics){.delays_left = metrics.delays_left};

    metrics_turn_begins(&metrics, 1);
    clock_gettime(CLOCK_MONOTONIC, &began);
    block();
    do {
        clock_gettime(CLOCK_MONOTONIC, &now);
        ns = (uint64_t)((now.tv_sec - began.tv_sec) * 1000000000 + now.tv_nsec -
                        began.tv_nsec);
    } while (ns < 200000000);
    metrics_turn(&metrics, ns);
    for (size_t i = 0; i < ARRAY_LEN(others); i++) {
        kill(others[i], SIGKILL);
        waitpid(others[i], NULL, 0);
    }
    cr_expect_gt(own_max(), 1000000);
    cr_expect_lt(own_max(), ns * 3 / 4);
}
