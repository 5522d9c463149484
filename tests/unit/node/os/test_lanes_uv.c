/* Worker threads. test_env_uv.c checks the order of their jobs. */
#include "node/os/lanes_uv.h"

#include <criterion/criterion.h>
#include <sys/resource.h>

static int lane_nice;
static bool is_done;

static void note_nice(struct env_job *job)
{
    lane_nice = getpriority(PRIO_PROCESS, 0);
}

static void note_done(struct env_job *job)
{
    is_done = true;
}

/* Clients wait for every lane, so none may starve on a busy processor. */
Test(lanes_uv, no_lane_has_a_lower_priority_than_the_loop)
{
    struct lanes_uv *lanes;
    uv_loop_t loop;

    cr_assert_eq(uv_loop_init(&loop), 0);
    cr_assert_eq(lanes_uv_open(&lanes, &loop, NULL), 0);
    for (enum env_lane lane = ENV_LANE_LOG; lane <= ENV_LANE_READ; lane++) {
        struct env_job job = {.run = note_nice, .done = note_done};

        is_done = false;
        lanes_uv_submit(lanes, lane, &job);
        while (!is_done) {
            uv_run(&loop, UV_RUN_ONCE);
        }
        cr_expect_eq(lane_nice, getpriority(PRIO_PROCESS, 0), "lane %d", lane);
    }
    lanes_uv_close(lanes);
    uv_run(&loop, UV_RUN_DEFAULT);
    cr_assert_eq(uv_loop_close(&loop), 0);
}
