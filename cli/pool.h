/* A thread pool for concurrent requests. */
#ifndef KVD_CLI_POOL_H
#define KVD_CLI_POOL_H

#include <stddef.h>

#include "base/err.h"
#include "base/list.h"

struct pool;

/* Embedded in the caller's struct, which `run` frees. */
struct pool_job {
    int (*run)(struct pool_job *job, struct err *err); /* called on a pool thread */
    struct list link;                                  /* private */
};

struct pool *pool_open(size_t n_threads);

/* Waits for all queued jobs, then frees the pool. */
void pool_close(struct pool *pool);

/* Queues a job. Blocks while the queue holds one job per thread. */
void pool_add(struct pool *pool, struct pool_job *job);

/* Waits for all jobs. Returns and clears the first error since the previous call. */
int pool_wait(struct pool *pool, struct err *err);

/* Returns the first error since the last pool_wait, or 0. Does not wait for jobs. */
int pool_failed(struct pool *pool);

#endif
