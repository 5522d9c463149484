/* The prefix test for slices. */
#ifndef KVD_BASE_PREFIX_H
#define KVD_BASE_PREFIX_H

#include "base/slice.h"

/* Every slice starts with the empty prefix. An empty slice may have a NULL pointer. */
static inline bool slice_starts_with(struct slice s, struct slice prefix)
{
    return s.len >= prefix.len && slice_eq(slice_of(s.ptr, prefix.len), prefix);
}

#endif
