/* A job queue protected by a mutex. Jobs are independent, so the remaining ones still run
 * after a failure. */
#include "cli/pool.h"

#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/thread.h"

struct pool {
    pthread_mutex_t lock; /* protects the fields below */
    pthread_cond_t changed;
    struct list jobs;
    size_t n_jobs; /* queued */
    size_t n_busy; /* threads */
    bool closing;
    struct err failure;
    size_t n_threads;
    pthread_t threads[];
};

static void run_next(struct pool *pool)
{
    struct pool_job *job = container_of(pool->jobs.next, struct pool_job, link);
    struct err err = {0};
    int rc;

    list_del(&job->link);
    pool->n_jobs--;
    pool->n_busy++;
    pthread_cond_broadcast(&pool->changed);
    pthread_mutex_unlock(&pool->lock);
    rc = job->run(job, &err);
    pthread_mutex_lock(&pool->lock);
    pool->n_busy--;
    if (rc != 0 && pool->failure.code == 0) {
        pool->failure = err;
        pool->failure.code = rc;
    }
    pthread_cond_broadcast(&pool->changed);
}

static void *work(void *arg)
{
    struct pool *pool = arg;

    pthread_mutex_lock(&pool->lock);
    while (pool->n_jobs > 0 || !pool->closing) {
        if (pool->n_jobs > 0) {
            run_next(pool);
        } else {
            pthread_cond_wait(&pool->changed, &pool->lock);
        }
    }
    pthread_mutex_unlock(&pool->lock);
    return NULL;
}

struct pool *pool_open(size_t n_threads)
{
    struct pool *pool = mem_zero(sizeof(*pool) + n_threads * sizeof(pool->threads[0]));

    list_init(&pool->jobs);
    pthread_mutex_init(&pool->lock, NULL);
    pthread_cond_init(&pool->changed, NULL);
    while (pool->n_threads < n_threads &&
           thread_start(&pool->threads[pool->n_threads], work, pool) == 0) {
        pool->n_threads++;
    }
    CHECK(pool->n_threads > 0);
    return pool;
}

void pool_close(struct pool *pool)
{
    if (pool == NULL) {
        return;
    }
    pthread_mutex_lock(&pool->lock);
    pool->closing = true;
    pthread_cond_broadcast(&pool->changed);
    pthread_mutex_unlock(&pool->lock);
    for (size_t i = 0; i < pool->n_threads; i++) {
        pthread_join(pool->threads[i], NULL);
    }
    pthread_cond_destroy(&pool->changed);
    pthread_mutex_destroy(&pool->lock);
    free(pool);
}

void pool_add(struct pool *pool, struct pool_job *job)
{
    pthread_mutex_lock(&pool->lock);
    while (pool->n_jobs >= pool->n_threads) {
        pthread_cond_wait(&pool->changed, &pool->lock);
    }
    list_add_tail(&pool->jobs, &job->link);
    pool->n_jobs++;
    pthread_cond_broadcast(&pool->changed);
    pthread_mutex_unlock(&pool->lock);
}

int pool_wait(struct pool *pool, struct err *err)
{
    int rc;

    pthread_mutex_lock(&pool->lock);
    while (pool->n_jobs > 0 || pool->n_busy > 0) {
        pthread_cond_wait(&pool->changed, &pool->lock);
    }
    rc = pool->failure.code;
    if (rc != 0) {
        *err = pool->failure;
        pool->failure = (struct err){0};
    }
    pthread_mutex_unlock(&pool->lock);
    return rc;
}

int pool_failed(struct pool *pool)
{
    int rc;

    pthread_mutex_lock(&pool->lock);
    rc = pool->failure.code;
    pthread_mutex_unlock(&pool->lock);
    return rc;
}
