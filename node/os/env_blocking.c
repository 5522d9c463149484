/* The system clocks, entropy and disk, used from the calling thread. */
#include "node/os/env_blocking.h"

#include <sys/random.h>
#include <time.h>

#include "base/check.h"
#include "base/disk_posix.h"

static uint64_t mono_ns(struct env *env)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

static int64_t wall_ms(struct env *env)
{
    struct timespec now;

    clock_gettime(CLOCK_REALTIME, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static void draw(struct env *env, void *bytes, size_t len)
{
    CHECK(getentropy(bytes, len) == 0);
}

static void submit(struct env *env, enum env_lane lane, struct env_job *job)
{
    job->run(job);
    job->done(job);
}

static void wake(struct env *env)
{
}

static const struct env_ops env_ops = {
    .mono_ns = mono_ns,
    .wall_ms = wall_ms,
    .random = draw,
    .submit = submit,
    .wake = wake,
};

void env_blocking_init(struct env *env)
{
    *env = (struct env){.ops = &env_ops, .disk = disk_posix()};
}
