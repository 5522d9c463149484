/* When the heap is trimmed. */
#include "node/os/heap_trim.h"

#include <criterion/criterion.h>
#include <string.h>
#include <sys/mman.h>

#include "base/limits.h"

#define HELD (100 * MIB)

static struct heap_trim trim;

static unsigned count_trims(uint64_t held_bytes)
{
    unsigned n = 0;

    for (int period = 0; period < 10; period++) {
        n += heap_trim_if_changed(&trim, held_bytes);
    }
    return n;
}

/* Only a trim records the resident size from which growth counts. */
static void settle(void)
{
    trim.had_changed = true;
    cr_assert_geq(count_trims(HELD), 1);
}

TestSuite(heap_trim, .init = settle);

Test(heap_trim, an_idle_process_is_not_trimmed_again)
{
    cr_assert_eq(count_trims(HELD), 0);
}

Test(heap_trim, growth_of_resident_memory_causes_two_trims)
{
    void *pages = mmap(NULL, 8 * MIB, PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

    cr_assert_neq(pages, MAP_FAILED);
    memset(pages, 1, 8 * MIB);

    cr_assert_eq(count_trims(HELD), 2);
    munmap(pages, 8 * MIB);
}

Test(heap_trim, small_releases_add_up_from_the_peak)
{
    cr_assert_eq(count_trims(HELD + 600 * KIB), 0);
    cr_assert_eq(count_trims(HELD), 0);
    cr_assert_eq(count_trims(HELD - 600 * KIB), 2);
}
