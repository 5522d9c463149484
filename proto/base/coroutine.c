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
#define LEAVE_STACK  __sanitizer_start_switch_fiber
#define ENTER_STACK  __sanitizer_finish_switch_fiber
#define FORGET_STACK __asan_unpoison_memory_region
#else
#define LEAVE_STACK(saved, bottom, size) ((void)(saved))
#define ENTER_STACK(saved, bottom, size) ((void)(saved))
#define FORGET_STACK(bottom, size)       ((void)(bottom))
#endif

/* As much as a main thread has; only what is used takes memory. What lies below it cannot
 * be written, so that a stack that grows beyond it ends the process. */
#define STACK_BYTES ((size_t)8 << 20)
#define GUARD_BYTES ((size_t)64 << 10)

struct coroutine {
    uint8_t *stack;   /* with the guard */
    ucontext_t fresh; /* what inside begins as, and may point into */
    ucontext_t inside;
    ucontext_t outside;
    void (*run)(void *owner);
    void *owner;
    bool returned;
    const void *outside_stack; /* for the sanitizer, as both below */
    size_t outside_size;
    void *saved[2];
};

/* What enter belongs to: makecontext gives its function numbers only. */
static _Thread_local struct coroutine *entered;

static void enter(void)
{
    struct coroutine *c = entered;

    ENTER_STACK(NULL, &c->outside_stack, &c->outside_size);
    c->run(c->owner);
    c->returned = true;
    LEAVE_STACK(NULL, c->outside_stack, c->outside_size);
}

struct coroutine *coroutine_open(void)
{
    struct coroutine *c = mem_zero(sizeof(*c));

    c->stack = mmap(NULL, GUARD_BYTES + STACK_BYTES, PROT_NONE,
                    MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK, -1, 0);
    CHECK(c->stack != MAP_FAILED);
    CHECK(mprotect(c->stack + GUARD_BYTES, STACK_BYTES, PROT_READ | PROT_WRITE) == 0);
    CHECK(getcontext(&c->fresh) == 0);
    c->fresh.uc_stack.ss_sp = c->stack + GUARD_BYTES;
    c->fresh.uc_stack.ss_size = STACK_BYTES;
    c->fresh.uc_link = &c->outside;
    c->returned = true;
    return c;
}

void coroutine_abandon(struct coroutine *c)
{
    FORGET_STACK(c->stack + GUARD_BYTES, STACK_BYTES);
    munmap(c->stack, GUARD_BYTES + STACK_BYTES);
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
    LEAVE_STACK(&c->saved[0], c->stack + GUARD_BYTES, STACK_BYTES);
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
    c->inside = c->fresh;
    makecontext(&c->inside, enter, 0);
    entered = c;
    return coroutine_resume(c);
}

void coroutine_stop(struct coroutine *c)
{
    LEAVE_STACK(&c->saved[1], c->outside_stack, c->outside_size);
    CHECK(swapcontext(&c->inside, &c->outside) == 0);
    ENTER_STACK(c->saved[1], &c->outside_stack, &c->outside_size);
}
