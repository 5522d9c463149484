/* Merges documents by property. A property is a single value or a whole list, and the
 * last document that has it supplies it. It keeps the key that it had first, so an
 * override that is spelled server.port replaces server/port instead of adding a second
 * key. */
#include "cli/load/documents.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/mem.h"
#include "cli/load/list_order.h"

struct property {
    struct slice key; /* up to the outermost list, as the pair spells it */
    struct slice name;
};

struct merge {
    struct load_pairs *pairs;
    struct property *properties; /* by pair */
    json_t *first;               /* by name: the index of its first pair */
    json_t *last;                /* by name: the index of its last pair */
    json_t *spelled;             /* by property key: the index of its first pair */
};

struct slice documents_property(struct load_pairs *pairs, struct slice key)
{
    uint8_t *name = arena_alloc(&pairs->arena, key.len + 1);
    bool bracketed = false; /* such a name is literal */
    size_t len = 0;

    for (size_t i = 0; i < key.len; i++) {
        uint8_t c = key.ptr[i];

        if (c == (bracketed ? ']' : '[')) {
            bracketed = !bracketed;
            if (bracketed && len > 0 && name[len - 1] != '.') {
                name[len++] = '.';
            }
        } else if (bracketed) {
            name[len++] = c;
        } else if (c != '-' && c != '_') {
            name[len++] =
                c == '/' && pairs->format == LOAD_YAML ? '.' : (uint8_t)tolower(c);
        }
    }
    name[len] = '\0';
    return slice_of(name, len);
}

size_t documents_end(const struct load_pairs *pairs, size_t from)
{
    size_t to = from;

    while (to < pairs->n && pairs->items[to].document == pairs->items[from].document) {
        to++;
    }
    return to;
}

static json_t *get(const json_t *object, struct slice name)
{
    return json_object_getn(object, (const char *)name.ptr, name.len);
}

static size_t get_index(const json_t *object, struct slice name)
{
    return (size_t)json_integer_value(get(object, name));
}

static void set_index(json_t *object, struct slice name, size_t index)
{
    json_object_setn_new_nocheck(object, (const char *)name.ptr, name.len,
                                 json_integer((json_int_t)index));
}

/* The key before its first index, as in hosts[0].port, or else the whole key. */
static struct slice before_index(struct slice key, size_t *index)
{
    size_t open = key.len;

    for (size_t i = 0; i < key.len; i++) {
        if (key.ptr[i] == '[') {
            open = i;
        } else if (key.ptr[i] == ']' && open < i &&
                   list_index(slice_of(key.ptr + open + 1, i - open - 1), index)) {
            return slice_of(key.ptr, open);
        }
    }
    *index = SIZE_MAX;
    return key;
}

/* Numbers in brackets also name the entries of a map, but only a list begins with 0. */
static void find_properties(struct merge *m, size_t from, size_t to)
{
    json_t *lists = json_object();

    for (int pass = 0; pass < 2; pass++) {
        for (size_t i = from; i < to; i++) {
            const struct load_pair *pair = &m->pairs->items[i];
            struct slice key = slice_of(pair->key.ptr, pair->key.len - pair->in_list);
            size_t index;
            struct slice list = before_index(key, &index);

            if (pass == 0 && index == 0) {
                set_index(lists, list, i);
            } else if (pass == 1) {
                key = get(lists, list) != NULL ? list : key;
                m->properties[i] =
                    (struct property){key, documents_property(m->pairs, key)};
            }
        }
    }
    json_decref(lists);
}

static void index_properties(struct merge *m)
{
    for (size_t i = 0; i < m->pairs->n; i++) {
        const struct property *property = &m->properties[i];

        if (m->pairs->items[i].kind == LOAD_EMPTY_MAPPING) {
            continue; /* it defines no property */
        }
        if (get(m->first, property->name) == NULL) {
            set_index(m->first, property->name, i);
        }
        if (get(m->spelled, property->key) == NULL) {
            set_index(m->spelled, property->key, i);
        }
        set_index(m->last, property->name, i);
    }
}

/* One document may use several spellings, such as the map keys A and a. Then only the
 * last is respelled, and none that an earlier document has too. */
static struct slice key_to_store(const struct merge *m, size_t i)
{
    const struct load_pair *items = m->pairs->items;
    const struct property *own = &m->properties[i];
    size_t first = get_index(m->first, own->name);
    struct slice key = items[i].key;
    struct slice earlier = m->properties[first].key;
    size_t rest = key.len - own->key.len;
    uint8_t *bytes;

    if (items[first].document == items[i].document ||
        items[get_index(m->spelled, own->key)].document != items[i].document ||
        !slice_eq(own->key, m->properties[get_index(m->last, own->name)].key)) {
        return key;
    }
    bytes = arena_alloc(&m->pairs->arena, earlier.len + rest + 1);
    memcpy(bytes, earlier.ptr, earlier.len);
    memcpy(bytes + earlier.len, key.ptr + own->key.len, rest);
    return slice_of(bytes, earlier.len + rest);
}

size_t documents_merge(struct load_pairs *pairs)
{
    struct merge m = {.pairs = pairs};
    struct load_pair *merged;
    size_t n = 0, replaced;

    if (documents_end(pairs, 0) == pairs->n) {
        return 0;
    }
    m.properties = mem_alloc(pairs->n * sizeof(*m.properties));
    m.first = json_object();
    m.last = json_object();
    m.spelled = json_object();
    merged = mem_alloc(pairs->room * sizeof(*merged));
    for (size_t from = 0; from < pairs->n; from = documents_end(pairs, from)) {
        find_properties(&m, from, documents_end(pairs, from));
    }
    index_properties(&m);
    for (size_t i = 0; i < pairs->n; i++) {
        const struct load_pair *pair = &pairs->items[i];
        size_t last = get_index(m.last, m.properties[i].name);

        if (pair->kind == LOAD_EMPTY_MAPPING) {
            merged[n++] = *pair;
        } else if (pair->document == pairs->items[last].document) {
            merged[n] = *pair;
            merged[n++].key = key_to_store(&m, i);
        }
    }
    replaced = pairs->n - n;
    free(pairs->items);
    pairs->items = merged;
    pairs->n = n;
    free(m.properties);
    json_decref(m.first);
    json_decref(m.last);
    json_decref(m.spelled);
    return replaced;
}

/* Returns the length of an index such as [0] that begins at `at` and ends a name, or 0.
 */
static size_t index_length(struct slice key, size_t at)
{
    size_t end = at + 1, index;
    int next;

    if (key.ptr[at] != '[') {
        return 0;
    }
    while (end < key.len && isdigit(key.ptr[end])) {
        end++;
    }
    if (end == key.len || key.ptr[end] != ']' ||
        !list_index(slice_of(key.ptr + at + 1, end - at - 1), &index)) {
        return 0;
    }
    next = end + 1 < key.len ? key.ptr[end + 1] : '/';
    return next == '/' || next == '.' || next == '[' ? end + 1 - at : 0;
}

/* Each index gets shorter. */
static struct slice with_directories(struct slice key, struct arena *arena)
{
    uint8_t *out = arena_alloc(arena, key.len + 1);
    bool after_index = false;
    size_t n = 0;

    for (size_t i = 0; i < key.len;) {
        size_t len = index_length(key, i);

        if (len == 0) {
            out[n++] = after_index && key.ptr[i] == '.' ? '/' : key.ptr[i];
            i++;
        } else {
            if (n > 0 && out[n - 1] != '/') {
                out[n++] = '/';
            }
            memcpy(out + n, key.ptr + i + 1, len - 2);
            n += len - 2;
            i += len;
        }
        after_index = len > 0;
    }
    return slice_of(out, n);
}

void documents_resolve_indexes(struct load_pairs *pairs, bool several)
{
    for (size_t i = 0; i < pairs->n; i++) {
        struct load_pair *pair = &pairs->items[i];
        size_t at = 0;

        while (at < pair->key.len && index_length(pair->key, at) == 0) {
            at++;
        }
        if (at < pair->key.len && several) {
            pair->key = with_directories(pair->key, &pairs->arena);
        } else if (at < pair->key.len) {
            pairs->line = pair->line;
            load_warn(pairs,
                      "a name such as hosts[0] is stored as written, but Spring "
                      "reads it as a list item; to get hosts/0, write a YAML list");
            return;
        }
    }
}
