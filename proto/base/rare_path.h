/* Marks a recovery path that ordinary operation seldom takes. make sim fails if its seeds
 * never reach one of the marks. They count in test builds only, on the event loop. */
#ifndef KVD_BASE_RARE_PATH_H
#define KVD_BASE_RARE_PATH_H

#include <stdint.h>

/* The linker gathers these in the section kvd_rare_paths. */
struct rare_path {
    const char *name;
    uint64_t hits;
};

#ifdef KVD_INJECTED_BUGS
#define RARE_PATH_IF(condition, name)                                                    \
    do {                                                                                 \
        static struct rare_path rare_path                                                \
            __attribute__((section("kvd_rare_paths"), used)) = {name, 0};                \
        rare_path.hits += (condition) ? 1 : 0;                                           \
    } while (0)
#else
#define RARE_PATH_IF(condition, name) ((void)sizeof(condition))
#endif

#define RARE_PATH(name) RARE_PATH_IF(1, name)

#endif
