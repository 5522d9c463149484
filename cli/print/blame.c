#include "cli/print/blame.h"

#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "base/mem.h"
#include "cli/print/key_range.h"

#define NONE SIZE_MAX

/* ---- versions ---- */

/* Without the value. */
static const Kvd__V1__Change *copy_change(const Kvd__V1__Change *change,
                                          struct arena *arena)
{
    Kvd__V1__Change *copy = arena_alloc(arena, sizeof(*copy));
    Mvccpb__KeyValue *kv = arena_alloc(arena, sizeof(*kv));

    *copy = *change;
    *kv = *change->kv;
    copy->kv = kv;
    copy->user = arena_text(arena, change->user);
    copy->address = arena_text(arena, change->address);
    kv->key = binary_dup(arena, slice_of(kv->key.data, kv->key.len));
    kv->value = (ProtobufCBinaryData){0};
    return copy;
}

static size_t count_lines(struct slice text)
{
    size_t n = 0;

    for (size_t i = 0; i < text.len; i++) {
        n += text.ptr[i] == '\n';
    }
    return n + (text.len == 0 || text.ptr[text.len - 1] != '\n');
}

/* An empty value is one empty line. The text is copied into the arena. */
static struct blame_version version_of(const Kvd__V1__Change *change, struct arena *texts,
                                       struct arena *changes)
{
    struct slice text =
        arena_dup(texts, slice_of(change->kv->value.data, change->kv->value.len));
    struct blame_version version = {.change = copy_change(change, changes),
                                    .n = count_lines(text)};
    size_t at = 0;

    version.lines = arena_alloc(texts, version.n * sizeof(version.lines[0]));
    for (size_t i = 0; i < version.n; i++) {
        const uint8_t *begin = at < text.len ? text.ptr + at : NULL;
        const uint8_t *end = begin != NULL ? memchr(begin, '\n', text.len - at) : NULL;
        size_t len = end != NULL ? (size_t)(end - begin) : text.len - at;

        version.lines[i] = api_bytes(slice_of(begin, len));
        at += len + 1;
    }
    return version;
}

/* ---- differences ---- */

static bool same(const struct blame_version *a, size_t i, const struct blame_version *b,
                 size_t k)
{
    return a->lines[i].len == b->lines[k].len &&
           (a->lines[i].len == 0 ||
            memcmp(a->lines[i].data, b->lines[k].data, a->lines[i].len) == 0);
}

/* What is left of two versions when their common beginning and end are taken off. */
struct middle {
    const struct blame_version *a;
    const struct blame_version *b;
    size_t from;
    size_t n_a;
    size_t n_b;
};

/* The furthest line of a on each diagonal (line of a less line of b) after d edits, for
 * all d so far: those of d begin at d * d, with diagonal -d. */
static int *furthest(int *trace, int d, int diagonal)
{
    return &trace[(size_t)d * (size_t)d + (size_t)(diagonal + d)];
}

static int step_to(int *trace, int d, int diagonal)
{
    int down;
    int right;

    if (d == 0) {
        return 0;
    }
    down = diagonal < d - 1 ? *furthest(trace, d - 1, diagonal + 1) : -1;
    right = diagonal > -d + 1 ? *furthest(trace, d - 1, diagonal - 1) + 1 : -1;
    return right > down ? right : down;
}

/* Lines of a in pairs[], each with its line of b. The way back through the trace. */
static void pair_up(const struct middle *m, int *trace, int d, size_t *pairs)
{
    int x = (int)m->n_a;
    int diagonal = (int)m->n_a - (int)m->n_b;

    for (; d >= 0; d--) {
        int from = step_to(trace, d, diagonal);

        for (; x > from; x--) {
            pairs[m->from + (size_t)x - 1] = m->from + (size_t)(x - 1 - diagonal);
        }
        if (d > 0) {
            bool down = diagonal < d - 1 && *furthest(trace, d - 1, diagonal + 1) == from;

            diagonal += down ? 1 : -1;
            x = down ? from : from - 1;
        }
    }
}

/* Too many edits: nothing in the middle counts as the same. */
static void compare_middle(const struct middle *m, size_t *pairs)
{
    int n_a = (int)m->n_a;
    int n_b = (int)m->n_b;
    int d_max = n_a + n_b < LIMIT_BLAME_EDITS ? n_a + n_b : LIMIT_BLAME_EDITS;
    int *trace = mem_alloc((size_t)(d_max + 1) * (size_t)(d_max + 1) * sizeof(*trace));

    for (int d = 0; d <= d_max; d++) {
        for (int diagonal = -d; diagonal <= d; diagonal += 2) {
            int x = step_to(trace, d, diagonal);

            while (
                x < n_a && x - diagonal >= 0 && x - diagonal < n_b &&
                same(m->a, m->from + (size_t)x, m->b, m->from + (size_t)(x - diagonal))) {
                x++;
            }
            *furthest(trace, d, diagonal) = x;
            if (x >= n_a && x - diagonal >= n_b) {
                pair_up(m, trace, d, pairs);
                free(trace);
                return;
            }
        }
    }
    free(trace);
}

/* pairs: for each line of a its line of b, or NONE. */
static void compare(const struct blame_version *a, const struct blame_version *b,
                    size_t *pairs)
{
    struct middle m = {.a = a, .b = b, .n_a = a->n, .n_b = b->n};

    for (size_t i = 0; i < a->n; i++) {
        pairs[i] = NONE;
    }
    while (m.n_a > 0 && m.n_b > 0 && same(a, m.from, b, m.from)) {
        pairs[m.from] = m.from;
        m.from++;
        m.n_a--;
        m.n_b--;
    }
    while (m.n_a > 0 && m.n_b > 0 && same(a, m.from + m.n_a - 1, b, m.from + m.n_b - 1)) {
        m.n_a--;
        m.n_b--;
        pairs[m.from + m.n_a] = m.from + m.n_b;
    }
    if (m.n_a > 0 && m.n_b > 0) {
        compare_middle(&m, pairs);
    }
}

/* ---- blame ---- */

void blame_open(struct blame *blame, const Kvd__V1__Change *newest, struct arena *arena)
{
    *blame = (struct blame){.arena = arena};
    arena_init(&blame->texts[0], LIMIT_CLIENT_ARENA);
    arena_init(&blame->texts[1], LIMIT_CLIENT_ARENA);
    blame->newer = version_of(newest, arena, arena);
    blame->n = blame->newer.n;
    blame->left = blame->n;
    blame->lines = arena_zero(arena, blame->n * sizeof(blame->lines[0]));
    for (size_t i = 0; i < blame->n; i++) {
        blame->lines[i].text = blame->newer.lines[i];
        blame->lines[i].at = i;
    }
}

bool blame_add(struct blame *blame, const Kvd__V1__Change *older)
{
    struct arena *texts = &blame->texts[blame->turn];
    struct blame_version version;
    size_t *pairs;

    if (older->deleted) {
        blame_end(blame);
        return true;
    }
    arena_reset(texts);
    version = version_of(older, texts, blame->arena);
    pairs = mem_alloc(blame->newer.n * sizeof(*pairs));
    compare(&blame->newer, &version, pairs);
    for (size_t i = 0; i < blame->n; i++) {
        struct blame_line *line = &blame->lines[i];

        if (line->change == NULL && pairs[line->at] == NONE) {
            line->change = blame->newer.change;
            blame->left--;
        } else if (line->change == NULL) {
            line->at = pairs[line->at];
        }
    }
    free(pairs);
    blame->newer = version;
    blame->turn ^= 1;
    return blame->left == 0;
}

void blame_end(struct blame *blame)
{
    const Kvd__V1__Change *oldest = blame->newer.change;

    for (size_t i = 0; i < blame->n; i++) {
        if (blame->lines[i].change == NULL) {
            blame->lines[i].change = oldest;
            blame->lines[i].or_earlier = oldest->kv->version > 1;
        }
    }
    blame->left = 0;
}

void blame_close(struct blame *blame)
{
    arena_close(&blame->texts[0]);
    arena_close(&blame->texts[1]);
}
