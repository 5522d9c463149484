/* Starts background threads. */
#ifndef KVD_BASE_THREAD_H
#define KVD_BASE_THREAD_H

#include <pthread.h>

/* Like pthread_create, but the new thread blocks all signals. */
int thread_start(pthread_t *thread, void *(*run)(void *arg), void *arg);

#endif
