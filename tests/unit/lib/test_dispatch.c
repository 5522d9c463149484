/* Jobs: that none is forgotten, none runs after its removal, and that a removal waits. */
#include "cli/lib/dispatch.h"

#include <criterion/criterion.h>
#include <stdatomic.h>
#include <unistd.h>

struct counted {
    struct dispatch_job job;
    struct dispatch *dispatch;
    atomic_int n_starts;
    atomic_int n_runs;
    atomic_int n_frees;
    atomic_bool inside;
    atomic_bool blocked; /* a run does not end while it is set */
    int hold_us;
    bool remove_inside;
};

static void run(struct dispatch_job *job)
{
    struct counted *counted = container_of(job, struct counted, job);

    atomic_store(&counted->inside, true);
    atomic_fetch_add(&counted->n_starts, 1);
    while (atomic_load(&counted->blocked)) {
        usleep(1000);
    }
    usleep((useconds_t)counted->hold_us);
    atomic_fetch_add(&counted->n_runs, 1);
    if (counted->remove_inside) {
        cr_assert_not(dispatch_remove(counted->dispatch, job));
    }
    atomic_store(&counted->inside, false);
}

static void free_counted(struct dispatch_job *job)
{
    atomic_fetch_add(&container_of(job, struct counted, job)->n_frees, 1);
}

static void counted_init(struct counted *counted, struct dispatch *dispatch)
{
    *counted =
        (struct counted){.job = {.run = run, .free = free_counted}, .dispatch = dispatch};
}

static void wait_for(atomic_int *number, int wanted)
{
    for (int i = 0; i < 6000 && atomic_load(number) < wanted; i++) {
        usleep(5000);
    }
    cr_assert_geq(atomic_load(number), wanted);
}

static struct dispatch *started_dispatch(void)
{
    struct dispatch *dispatch = dispatch_new();

    cr_assert_eq(dispatch_begin(dispatch), 0);
    return dispatch;
}

Test(dispatch, a_job_submitted_while_it_runs_runs_once_more)
{
    struct dispatch *dispatch = started_dispatch();
    struct counted counted;

    counted_init(&counted, dispatch);
    atomic_store(&counted.blocked, true);
    dispatch_submit(dispatch, &counted.job);
    wait_for(&counted.n_starts, 1);
    dispatch_submit(dispatch, &counted.job);
    dispatch_submit(dispatch, &counted.job);
    atomic_store(&counted.blocked, false);
    wait_for(&counted.n_runs, 2);
    usleep(100000);

    cr_assert_eq(atomic_load(&counted.n_runs), 2);
    cr_assert(dispatch_remove(dispatch, &counted.job));
    dispatch_free(dispatch);
}

Test(dispatch, a_removal_waits_for_a_run_and_is_final)
{
    struct dispatch *dispatch = started_dispatch();
    struct counted counted;

    counted_init(&counted, dispatch);
    counted.hold_us = 100000;
    dispatch_submit(dispatch, &counted.job);
    wait_for(&counted.n_starts, 1);

    cr_assert(dispatch_remove(dispatch, &counted.job));

    cr_assert_not(atomic_load(&counted.inside));
    dispatch_submit(dispatch, &counted.job);
    usleep(50000);
    cr_assert_eq(atomic_load(&counted.n_runs), 1);
    cr_assert_eq(atomic_load(&counted.n_frees), 0);
    dispatch_free(dispatch);
}

Test(dispatch, a_job_that_removes_itself_is_freed_after_its_run)
{
    struct dispatch *dispatch = started_dispatch();
    struct counted counted;

    counted_init(&counted, dispatch);
    counted.remove_inside = true;
    dispatch_submit(dispatch, &counted.job);
    wait_for(&counted.n_frees, 1);

    cr_assert_eq(atomic_load(&counted.n_runs), 1);
    dispatch_free(dispatch);
}
