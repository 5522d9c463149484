/* Coroutines: a function on its own stack that can yield at any call depth and resume
 * later.
 *
 * Single-threaded and never nested. Nothing can fail; as elsewhere, the process aborts if
 * memory for the stack is unavailable. */
#ifndef KVD_BASE_COROUTINE_H
#define KVD_BASE_COROUTINE_H

#include <stdbool.h>

struct coroutine;

struct coroutine *coroutine_open(void);

/* The coroutine must be idle. Accepts NULL. */
void coroutine_close(struct coroutine *coroutine);

/* Closes a suspended coroutine without resuming it. It must hold no resources that it
 * would have freed. */
void coroutine_abandon(struct coroutine *coroutine);

/* Calls run. Returns true if run returned, or false if it yielded; then call
 * coroutine_resume, which has the same result. */
bool coroutine_run(struct coroutine *coroutine, void (*run)(void *owner), void *owner);
bool coroutine_resume(struct coroutine *coroutine);

/* Yields from inside run, and returns when resumed. */
void coroutine_yield(struct coroutine *coroutine);

#endif
