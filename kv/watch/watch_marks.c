/* Filling visits the changed keys of the range in the order of their names, and marks
 * their versions. A window holds only rows that existed when it was created, so a key
 * that is added behind the cursor has no row in it. Nothing here can fail. */
#include "kv/watch/watch_marks.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "kv/kv_private.h"

#define STEP_KEYS        256
#define STEP_VERSIONS    1024
#define VERSIONS_PER_ROW 16 /* marked in the time of reading one row */
#define SHARES_MIN       8  /* so that memory remains for later watches */
#define WORD_BITS        64

static size_t size_for(uint64_t rows)
{
    return sizeof(struct watch_marks) + (rows / WORD_BITS + 1) * sizeof(uint64_t);
}

static size_t free_bytes(const struct watches *all)
{
    return all->mark_bytes_max - u64_min(all->mark_bytes, all->mark_bytes_max);
}

/* Records where the next step begins. The copy of the name counts toward the limit. */
static void pause_after(struct watches *all, struct watch_marks *marks,
                        const struct key_change *change)
{
    struct slice name = key_name(change->key);

    if (name.len > free_bytes(all) + marks->key.len) {
        marks->state = WATCH_MARKS_ABANDONED;
        return;
    }
    all->mark_bytes = all->mark_bytes - marks->key.len + name.len;
    free((void *)marks->key.ptr);
    marks->key = slice_of(mem_dup(name.ptr, name.len), name.len);
    marks->key_rev = change->rev;
    marks->key_seq = change->seq;
}

/* Advances `at` over at most max versions of its key, and returns their number. */
static size_t mark_versions(const struct watch *watch, struct key_change *at, size_t max)
{
    struct watch_marks *marks = watch->marks;
    size_t n = 0;

    while (n < max && key_change_after(at->key, at->rev, at->seq, at) &&
           at->seq <= marks->last) {
        uint64_t bit = (uint64_t)(at->seq - marks->after - 1);

        if (!watch_drops(watch, at->is_delete)) {
            marks->bits[bit / WORD_BITS] |= UINT64_C(1) << bit % WORD_BITS;
        }
        n++;
    }
    return n;
}

struct watch_marks *watch_marks_new(struct kv *kv, int64_t after, size_t rows_min)
{
    struct watches *all = &kv->watches;
    size_t share = free_bytes(all) / u64_max(all->n_behind, SHARES_MIN);
    uint64_t rows =
        u64_min((uint64_t)i64_max(kv->meta.seq - after, 0), u64_max(8 * share, rows_min));
    struct watch_marks *marks;

    if (rows < rows_min || size_for(rows) > free_bytes(all)) {
        return NULL;
    }
    all->mark_bytes += size_for(rows);
    marks = mem_zero(size_for(rows));
    marks->after = after;
    marks->last = after + (int64_t)rows;
    marks->n_replaced = kv->n_replaced;
    return marks;
}

/* A snapshot may have replaced a damaged state, whose rows were different ones. */
bool watch_marks_cover(const struct kv *kv, const struct watch_marks *marks, int64_t seq)
{
    return marks->n_replaced == kv->n_replaced && seq >= marks->after &&
           seq < marks->last;
}

size_t watch_marks_fill(struct kv *kv, const struct watch *watch)
{
    struct watch_marks *marks = watch->marks;
    const struct key *keys[STEP_KEYS];
    struct index_search search = {.rev = watch->next, .max = STEP_KEYS, .keys = keys};
    struct span rest = watch->spot->span;
    struct key_change at = {0};
    size_t n_versions = 0;
    bool found_all;
    size_t cost;

    CHECK(marks->state == WATCH_MARKS_FILLING);
    rest.from = marks->key.len > 0 ? marks->key : rest.from;
    found_all = index_find_changed(&kv->index, &rest, &search);
    for (size_t i = 0; i < search.n && n_versions < STEP_VERSIONS; i++) {
        bool continues = i == 0 && slice_eq(key_name(keys[i]), marks->key);

        at = (struct key_change){.key = keys[i],
                                 .rev = continues ? marks->key_rev : watch->next,
                                 .seq = continues ? marks->key_seq : marks->after};
        n_versions += mark_versions(watch, &at, STEP_VERSIONS - n_versions);
    }
    cost = 1 + search.n_examined / WATCH_SLOTS_PER_ROW +
           u64_max(n_versions, search.n) / VERSIONS_PER_ROW;
    marks->cost += cost;
    if (found_all && n_versions < STEP_VERSIONS) {
        marks->state = WATCH_MARKS_COMPLETE;
    } else if (marks->cost > (size_t)(marks->last - marks->after)) {
        marks->state = WATCH_MARKS_ABANDONED;
    } else {
        pause_after(&kv->watches, marks, &at);
    }
    return cost;
}

int64_t watch_marks_next(const struct watch_marks *marks, int64_t seq)
{
    uint64_t end = (uint64_t)(marks->last - marks->after);

    CHECK(marks->state == WATCH_MARKS_COMPLETE);
    CHECK(seq >= marks->after);
    for (uint64_t bit = (uint64_t)(seq - marks->after); bit < end;
         bit += WORD_BITS - bit % WORD_BITS) {
        uint64_t word = marks->bits[bit / WORD_BITS] >> bit % WORD_BITS;

        if (word != 0) {
            return marks->after + 1 + (int64_t)bit + __builtin_ctzll(word);
        }
    }
    return 0;
}

void watch_marks_drop(struct kv *kv, struct watch *watch)
{
    struct watch_marks *marks = watch->marks;

    if (marks == NULL) {
        return;
    }
    kv->watches.mark_bytes -=
        size_for((uint64_t)(marks->last - marks->after)) + marks->key.len;
    free((void *)marks->key.ptr);
    free(marks);
    watch->marks = NULL;
}
