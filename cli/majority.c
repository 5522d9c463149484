/* A member counts once, however many endpoints lead to it. */
#include "cli/majority.h"

#include <stdbool.h>

static size_t count_members(const struct affiliation *list, size_t n, uint64_t cluster)
{
    size_t count = 0;

    for (size_t i = 0; i < n; i++) {
        bool counts = list[i].cluster == cluster;

        for (size_t k = 0; counts && k < i; k++) {
            counts = list[k].cluster != cluster || list[k].member != list[i].member;
        }
        count += counts;
    }
    return count;
}

size_t majority_find(const struct affiliation *list, size_t n)
{
    size_t best = n;
    size_t most = 0;

    for (size_t i = 0; i < n; i++) {
        size_t count = list[i].cluster != 0 ? count_members(list, n, list[i].cluster) : 0;

        if (count > most ||
            (count > 0 && count == most && list[i].cluster != list[best].cluster &&
             list[i].n_members > list[best].n_members)) {
            best = i;
            most = count;
        }
    }
    return best;
}
