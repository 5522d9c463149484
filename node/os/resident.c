#include "node/os/resident.h"

#include <link.h>
#include <stddef.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

/* Skips writable segments, which become private memory on the first write. */
static int lock_segments(struct dl_phdr_info *object, size_t size, void *owner)
{
    (void)size;
    (void)owner;
    for (size_t i = 0; i < object->dlpi_phnum; i++) {
        const ElfW(Phdr) *segment = &object->dlpi_phdr[i];

        if (segment->p_type == PT_LOAD && (segment->p_flags & PF_W) == 0) {
            syscall(SYS_mlock, object->dlpi_addr + segment->p_vaddr, segment->p_memsz);
        }
    }
    return 0;
}

void resident_keep_code(void)
{
    struct rlimit locked;

    if (getrlimit(RLIMIT_MEMLOCK, &locked) == 0) {
        locked.rlim_cur = locked.rlim_max;
        setrlimit(RLIMIT_MEMLOCK, &locked);
    }
    dl_iterate_phdr(lock_segments, NULL);
}
