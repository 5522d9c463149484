/* Coroutines: a function on its own stack that can yield at any call depth and resume
 * later.
 *
 * Single-threaded and never nested. Only opening can fail. */
#ifndef KVD_BASE_COROUTINE_H
#define KVD_BASE_COROUTINE_H

#include <stdbool.h>
#include <stddef.h>

struct coroutine;

/* stack_bytes is a multiple of 64 KiB. Only the used part takes memory, but all of it
 * counts toward a limit on the address space. NULL: the system refused it. */
struct coroutine *coroutine_open(size_t stack_bytes);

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
