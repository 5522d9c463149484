/* A list of jobs and a thread that takes the first. */
#include "cli/lib/dispatch.h"

#include <pthread.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/thread.h"

struct dispatch {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    struct list jobs;
    pthread_t thread;
    bool started;
    bool stopping;
    bool detached; /* the thread frees the dispatch */
};

struct dispatch *dispatch_new(void)
{
    struct dispatch *dispatch = mem_zero(sizeof(*dispatch));

    list_init(&dispatch->jobs);
    pthread_mutex_init(&dispatch->lock, NULL);
    pthread_cond_init(&dispatch->changed, NULL);
    return dispatch;
}

/* Under the lock, which is let go while the job runs. */
static void run_first(struct dispatch *dispatch)
{
    struct dispatch_job *job =
        container_of(dispatch->jobs.next, struct dispatch_job, link);

    list_del(&job->link);
    job->waiting = false;
    job->running = true;
    pthread_mutex_unlock(&dispatch->lock);
    job->run(job);
    pthread_mutex_lock(&dispatch->lock);
    if (job->free_after) {
        pthread_mutex_unlock(&dispatch->lock);
        job->free(job);
        pthread_mutex_lock(&dispatch->lock);
    } else {
        job->running = false;
    }
    pthread_cond_broadcast(&dispatch->changed);
}

static void destroy(struct dispatch *dispatch)
{
    pthread_cond_destroy(&dispatch->changed);
    pthread_mutex_destroy(&dispatch->lock);
    free(dispatch);
}

static void *dispatch_thread(void *arg)
{
    struct dispatch *dispatch = arg;

    pthread_mutex_lock(&dispatch->lock);
    while (!dispatch->stopping) {
        if (list_empty(&dispatch->jobs)) {
            pthread_cond_wait(&dispatch->changed, &dispatch->lock);
        } else {
            run_first(dispatch);
        }
    }
    pthread_mutex_unlock(&dispatch->lock);
    if (dispatch->detached) {
        destroy(dispatch);
    }
    return NULL;
}

int dispatch_begin(struct dispatch *dispatch)
{
    int rc = 0;

    pthread_mutex_lock(&dispatch->lock);
    if (!dispatch->started) {
        rc = thread_start(&dispatch->thread, dispatch_thread, dispatch);
        dispatch->started = rc == 0;
    }
    pthread_mutex_unlock(&dispatch->lock);
    return rc;
}

void dispatch_submit(struct dispatch *dispatch, struct dispatch_job *job)
{
    pthread_mutex_lock(&dispatch->lock);
    CHECK(dispatch->started);
    if (!job->waiting && !atomic_load(&job->removed)) {
        job->waiting = true;
        list_add_tail(&dispatch->jobs, &job->link);
        pthread_cond_broadcast(&dispatch->changed);
    }
    pthread_mutex_unlock(&dispatch->lock);
}

bool dispatch_remove(struct dispatch *dispatch, struct dispatch_job *job)
{
    bool inside;

    pthread_mutex_lock(&dispatch->lock);
    if (job->waiting) {
        job->waiting = false;
        list_del(&job->link);
    }
    inside = job->running && pthread_equal(pthread_self(), dispatch->thread);
    job->free_after = inside;
    atomic_store(&job->removed, true);
    while (job->running && !inside) {
        pthread_cond_wait(&dispatch->changed, &dispatch->lock);
    }
    pthread_mutex_unlock(&dispatch->lock);
    return !inside;
}

void dispatch_free(struct dispatch *dispatch)
{
    pthread_mutex_lock(&dispatch->lock);
    CHECK(list_empty(&dispatch->jobs));
    dispatch->stopping = true;
    pthread_cond_broadcast(&dispatch->changed);
    pthread_mutex_unlock(&dispatch->lock);
    if (dispatch->started && pthread_equal(pthread_self(), dispatch->thread)) {
        dispatch->detached = true;
        pthread_detach(dispatch->thread);
        return;
    }
    if (dispatch->started) {
        pthread_join(dispatch->thread, NULL);
    }
    destroy(dispatch);
}
