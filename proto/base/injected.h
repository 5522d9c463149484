/* Injected bugs, which a test enables to prove that it detects them. They exist only in
 * test builds (sanitizers, failpoints), never in release builds. */
#ifndef KVD_BASE_INJECTED_H
#define KVD_BASE_INJECTED_H

#include <stdbool.h>

/* Whether this bug is in the set that a test has chosen. */
#ifdef KVD_INJECTED_BUGS
#define INJECTED_BUGS_ARE_HERE true
#define INJECTED(set, bug)     (((set) & (unsigned)(bug)) != 0)
#else
#define INJECTED_BUGS_ARE_HERE false
#define INJECTED(set, bug)     ((void)(set), false)
#endif

#endif
