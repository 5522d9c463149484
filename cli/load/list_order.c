/* The keys of a directory are adjacent, so each level is sorted in place. */
#include "cli/load/list_order.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/minmax.h"
#include "cli/load/pairs.h"

#define INDEX_DIGITS_MAX 9

struct entry {
    struct slice key;
    size_t position;
    size_t rank; /* in its list: 1 + the item's number, or 0 for a folder key */
};

bool list_index(struct slice text, size_t *out)
{
    *out = 0;
    if (text.len == 0 || text.len > INDEX_DIGITS_MAX ||
        (text.len > 1 && text.ptr[0] == '0')) {
        return false;
    }
    for (size_t i = 0; i < text.len; i++) {
        if (!isdigit(text.ptr[i])) {
            return false;
        }
        *out = 10 * *out + (size_t)(text.ptr[i] - '0');
    }
    return true;
}

static struct slice name_at(struct slice key, size_t skip)
{
    const uint8_t *slash = memchr(key.ptr + skip, '/', key.len - skip);

    return slice_of(key.ptr + skip,
                    slash != NULL ? (size_t)(slash - key.ptr) - skip : key.len - skip);
}

/* Sets the ranks, and returns whether the directory is a list. */
static bool rank_items(struct entry *entries, size_t n, size_t skip)
{
    size_t items = 0, last = 0, highest = 0;

    for (size_t i = 0; i < n; i++) {
        size_t index;

        entries[i].rank = 0;
        if (entries[i].key.len == skip) {
            continue;
        }
        if (!list_index(name_at(entries[i].key, skip), &index) ||
            (items == 0 && index != 0)) {
            return false;
        }
        entries[i].rank = index + 1;
        items += entries[i].rank != last;
        last = entries[i].rank;
        highest = u64_max(highest, last);
    }
    return 2 * items >= highest;
}

static int by_rank(const void *a, const void *b)
{
    const struct entry *left = a;
    const struct entry *right = b;

    if (left->rank != right->rank) {
        return left->rank < right->rank ? -1 : 1;
    }
    return (left->position > right->position) - (left->position < right->position);
}

static bool is_below(struct slice key, size_t skip, struct slice name)
{
    return skip + name.len < key.len && slice_eq(name_at(key, skip), name);
}

static void sort_directory(struct entry *entries, size_t n, size_t skip, int depth)
{
    if (rank_items(entries, n, skip)) {
        qsort(entries, n, sizeof(*entries), by_rank);
    }
    for (size_t from = 0; from < n && depth < LOAD_DEPTH_MAX;) {
        struct slice name = name_at(entries[from].key, skip);
        size_t to = from;

        while (to < n && is_below(entries[to].key, skip, name)) {
            to++;
        }
        if (to - from > 1) {
            sort_directory(entries + from, to - from, skip + name.len + 1, depth + 1);
        }
        from = u64_max(to, from + 1);
    }
}

size_t *list_order(const struct slice *keys, size_t n, size_t skip)
{
    struct entry *entries = mem_alloc((n + 1) * sizeof(*entries));
    size_t *order = mem_alloc((n + 1) * sizeof(*order));

    for (size_t i = 0; i < n; i++) {
        entries[i] = (struct entry){.key = keys[i], .position = i};
    }
    sort_directory(entries, n, skip, 0);
    for (size_t i = 0; i < n; i++) {
        order[i] = entries[i].position;
    }
    free(entries);
    return order;
}
