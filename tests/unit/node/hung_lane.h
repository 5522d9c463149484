/* Holds back the jobs of one worker queue of one member, as a hung disk would. */
#ifndef KVD_TESTS_HUNG_LANE_H
#define KVD_TESTS_HUNG_LANE_H

#include "tests/unit/node/members.h"

static struct {
    struct env *env;
    const struct env_ops *real;
    struct env_ops ops;
    enum env_lane lane;
    struct env_job *jobs[16];
    size_t n_jobs;
} hung;

static inline void submit_unless_hung(struct env *env, enum env_lane lane,
                                      struct env_job *job)
{
    if (lane != hung.lane) {
        hung.real->submit(env, lane, job);
        return;
    }
    cr_assert_lt(hung.n_jobs, ARRAY_LEN(hung.jobs));
    hung.jobs[hung.n_jobs++] = job;
}

static inline void hang_lane(uint32_t number, enum env_lane lane)
{
    hung.env = members[number].node->env;
    hung.real = hung.env->ops;
    hung.ops = *hung.real;
    hung.ops.submit = submit_unless_hung;
    hung.lane = lane;
    hung.n_jobs = 0;
    hung.env->ops = &hung.ops;
}

/* Call before the member is closed. */
static inline void resume_lane(void)
{
    hung.env->ops = hung.real;
    for (size_t i = 0; i < hung.n_jobs; i++) {
        env_submit(hung.env, hung.lane, hung.jobs[i]);
    }
}

#endif
