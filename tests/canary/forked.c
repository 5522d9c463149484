/* Must stay green: between fork and exec, Criterion's runner avoids the sanitizer's
 * allocator, which can deadlock there (tests/unit/fork_safe_malloc.c). A test does not
 * avoid it. */
#include <criterion/criterion.h>
#include <pthread.h>
#include <stdlib.h>

int is_sanitizer_block(const volatile void *block) __asm__("__sanitizer_get_ownership");

static void *block;

static void after_fork(void)
{
    block = malloc(64);
    if (is_sanitizer_block(block))
        abort();
}

__attribute__((constructor)) static void watch_forks(void)
{
    if (getenv("BXFI_MAP") == NULL)
        pthread_atfork(NULL, NULL, after_fork);
}

Test(canary, forked)
{
    block = malloc(64);
    cr_expect(is_sanitizer_block(block));
    free(block);
}
