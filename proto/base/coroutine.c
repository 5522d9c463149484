/* Switches stacks with the C library's swapcontext. AddressSanitizer must be notified of
 * each switch. */
#include "base/coroutine.h"

#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <ucontext.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/sanitizer.h"

#ifdef WITH_SANITIZER
#include <sanitizer/common_interface_defs.h>
#define LEAVE_STACK    __sanitizer_start_switch_fiber
#define ENTER_STACK    __sanitizer_finish_switch_fiber
#define UNPOISON_STACK __asan_unpoison_memory_region
#define STACK_FACTOR   4 /* its frames are larger */
#else
#define LEAVE_STACK(saved, bottom, size) ((void)(saved))
#define ENTER_STACK(saved, bottom, size) ((void)(saved))
#define UNPOISON_STACK(bottom, size)     ((void)(bottom))
#define STACK_FACTOR                     1
#endif

/* The area below a stack is inaccessible, so an overflow crashes the process. */
#define GUARD_BYTES ((size_t)64 << 10)

struct coroutine {
    uint8_t *stack;     /* including the guard area */
    size_t size;        /* without it */
    ucontext_t initial; /* initial context; `inside` may point into it */
    ucontext_t inside;
    ucontext_t outside;
    void (*run)(void *owner);
    void *owner;
    bool returned;
    const void *outside_stack; /* this and the next two: for the sanitizer */
    size_t outside_size;
    void *saved[2];
};

/* The argument of enter: makecontext can pass only integers. */
static _Thread_local struct coroutine *entered;

static void enter(void)
{
    struct coroutine *c = entered;

    ENTER_STACK(NULL, &c->outside_stack, &c->outside_size);
    c->run(c->owner);
    c->returned = true;
    LEAVE_STACK(NULL, c->outside_stack, c->outside_size);
}

struct coroutine *coroutine_open(size_t stack_bytes)
{
    size_t size = STACK_FACTOR * stack_bytes;
    uint8_t *stack = mmap(NULL, GUARD_BYTES + size, PROT_NONE,
                          MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK, -1, 0);
    struct coroutine *c;

    if (stack == MAP_FAILED) {
        return NULL;
    }
    if (mprotect(stack + GUARD_BYTES, size, PROT_READ | PROT_WRITE) != 0) {
        munmap(stack, GUARD_BYTES + size);
        return NULL;
    }
    c = mem_zero(sizeof(*c));
    c->stack = stack;
    c->size = size;
    CHECK(getcontext(&c->initial) == 0);
    c->initial.uc_stack.ss_sp = c->stack + GUARD_BYTES;
    c->initial.uc_stack.ss_size = c->size;
    c->initial.uc_link = &c->outside;
    c->returned = true;
    return c;
}

void coroutine_abandon(struct coroutine *c)
{
    UNPOISON_STACK(c->stack + GUARD_BYTES, c->size);
    munmap(c->stack, GUARD_BYTES + c->size);
    free(c);
}

void coroutine_close(struct coroutine *c)
{
    if (c != NULL) {
        CHECK(c->returned);
        coroutine_abandon(c);
    }
}

bool coroutine_resume(struct coroutine *c)
{
    CHECK(!c->returned);
    LEAVE_STACK(&c->saved[0], c->stack + GUARD_BYTES, c->size);
    CHECK(swapcontext(&c->outside, &c->inside) == 0);
    ENTER_STACK(c->saved[0], NULL, NULL);
    return c->returned;
}

bool coroutine_run(struct coroutine *c, void (*run)(void *owner), void *owner)
{
    CHECK(c->returned);
    c->returned = false;
    c->run = run;
    c->owner = owner;
    c->inside = c->initial;
    makecontext(&c->inside, enter, 0);
    entered = c;
    return coroutine_resume(c);
}

void coroutine_yield(struct coroutine *c)
{
    LEAVE_STACK(&c->saved[1], c->outside_stack, c->outside_size);
    CHECK(swapcontext(&c->inside, &c->outside) == 0);
    ENTER_STACK(c->saved[1], &c->outside_stack, &c->outside_size);
}
