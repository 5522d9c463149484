/* Criterion's runner has threads, and calls malloc between fork and exec. GCC 12's
 * AddressSanitizer does not hold its allocator's locks across a fork, so the child can
 * wait forever for a thread that it does not have. That child therefore uses the
 * allocator of glibc, which is safe there. Tests, and the processes that they fork, use
 * the sanitizer's. */
#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>

#ifdef __SANITIZE_ADDRESS__
void *sanitizer_malloc(size_t size) __asm__("__interceptor_malloc");
void *glibc_malloc(size_t size) __asm__("__libc_malloc");

static bool is_before_exec;

static void after_fork(void)
{
    is_before_exec = true;
}

__attribute__((constructor(101))) static void watch_forks(void)
{
    if (getenv("BXFI_MAP") == NULL) /* Criterion sets it for a test */
        pthread_atfork(NULL, NULL, after_fork);
}

/* The dynamic loader calls it before the sanitizer has mapped its shadow memory. */
__attribute__((no_sanitize("address"))) void *malloc(size_t size)
{
    return is_before_exec ? glibc_malloc(size) : sanitizer_malloc(size);
}
#endif
