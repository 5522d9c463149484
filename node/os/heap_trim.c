/* The allocator keeps what thousands of connections have freed. Trimming costs
 * milliseconds, so it is done only after a lot was freed: when what is resident beyond
 * what is in use has grown by TRIM_BYTES since the last trim, or since its least. */
#include "node/os/heap_trim.h"

#include <inttypes.h>
#include <malloc.h>
#include <stdio.h>
#include <unistd.h>

#include "base/limits.h"

#define TRIM_BYTES     (16 * MIB)
#define TRIM_PERIOD_MS 10000
#define MAPPED_BYTES   (4 * MIB) /* larger blocks go back to the system when freed */

/* Resident memory that belongs to no file, from /proc/self/statm (proc(5)); 0 without it.
 */
static size_t resident_bytes(void)
{
    FILE *file = fopen("/proc/self/statm", "re");
    uint64_t resident = 0;
    uint64_t shared = 0;

    if (file != NULL) {
        if (fscanf(file, "%*u %" SCNu64 " %" SCNu64, &resident, &shared) != 2) {
            resident = shared;
        }
        fclose(file);
    }
    return (size_t)((resident - shared) * (uint64_t)sysconf(_SC_PAGESIZE));
}

static size_t idle_bytes(void)
{
    struct mallinfo2 heap = mallinfo2();
    size_t used = heap.uordblks + heap.hblkhd;
    size_t resident = resident_bytes();

    return resident > used ? resident - used : 0;
}

/* By default, each large value or window of a reply would fault its pages in again. */
void heap_trim_prepare(void)
{
    mallopt(M_MMAP_THRESHOLD, MAPPED_BYTES);
    mallopt(M_TRIM_THRESHOLD, TRIM_BYTES);
}

bool heap_trim_tick(struct heap_trim *trim, uint64_t now_ms)
{
    size_t idle;

    if (now_ms < trim->next_ms) {
        return false;
    }
    trim->next_ms = now_ms + TRIM_PERIOD_MS;
    idle = idle_bytes();
    if (idle < trim->idle_low) {
        trim->idle_low = idle;
    }
    if (idle - trim->idle_low < TRIM_BYTES) {
        return false;
    }
    malloc_trim(0);
    trim->idle_low = idle_bytes();
    return true;
}
