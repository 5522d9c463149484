#include "api/timeline.h"

const struct timeline *timelines_last(const struct timelines *list)
{
    return list->n > 0 ? &list->items[list->n - 1] : NULL;
}

size_t timelines_find(const struct timelines *list, uint64_t id)
{
    size_t i = 0;

    while (i < list->n && list->items[i].id != id) {
        i++;
    }
    return i;
}

bool timelines_have_revision(const struct timelines *list, uint64_t id, int64_t revision)
{
    size_t next = timelines_find(list, id) + 1;

    return next == list->n || (next < list->n && list->items[next].revision >= revision);
}

bool timelines_have_index(const struct timelines *list, uint64_t id, uint64_t index)
{
    size_t next = timelines_find(list, id) + 1;

    return next == list->n || (next < list->n && list->items[next].index > index);
}

const struct timeline *timelines_of_index(const struct timelines *list, uint64_t index)
{
    size_t n = list->n;

    while (n > 0 && list->items[n - 1].index > index) {
        n--;
    }
    return n > 0 ? &list->items[n - 1] : NULL;
}

/* ---- wall-clock time ---- */

int64_t timelines_end_ms(const struct timelines *list, size_t i)
{
    const struct timeline *line = &list->items[i];

    return i + 1 == list->n
               ? INT64_MAX
               : line->wall_ms + (int64_t)(line[1].cluster_ms - line->cluster_ms);
}

/* Cluster time pauses without a leader, so the state at the end of a term stays current
 * until the next term begins. Within a term, the time that a clock skips never passed. */
static int64_t current_until_ms(const struct timelines *list, size_t i)
{
    const struct timeline *line = &list->items[i];
    int64_t end_ms = timelines_end_ms(list, i);

    return i + 1 < list->n && line[1].term != line->term && line[1].wall_ms > end_ms
               ? line[1].wall_ms
               : end_ms;
}

/* For a time that the clock skipped: the timeline before that step. Several steps can
 * span the time. One side of each had the right time, so the nearest side decides. */
static int find_skipped(const struct timelines *list, int64_t at_ms, size_t *found)
{
    int64_t nearest_ms = INT64_MAX;

    for (size_t i = 0; i + 1 < list->n; i++) {
        int64_t from_ms = timelines_end_ms(list, i);
        int64_t to_ms = list->items[i + 1].wall_ms;

        if (from_ms <= at_ms && at_ms < to_ms) {
            int64_t distance_ms =
                at_ms - from_ms < to_ms - at_ms ? at_ms - from_ms : to_ms - at_ms;

            if (distance_ms < nearest_ms) {
                nearest_ms = distance_ms;
                *found = i;
            }
        }
    }
    return nearest_ms != INT64_MAX;
}

int timelines_at(const struct timelines *list, int64_t at_ms, size_t found[2])
{
    int n = 0;

    for (size_t i = 0; i < list->n && n < 2; i++) {
        const struct timeline *line = &list->items[i];

        if (at_ms < line->wall_ms || at_ms >= current_until_ms(list, i)) {
            continue;
        }
        /* The clocks of two leaders differ slightly; the earlier one takes precedence. */
        if (n == 0 ||
            current_until_ms(list, found[0]) - line->wall_ms > TIMELINE_STEP_MS) {
            found[n++] = i;
        }
    }
    return n > 0 ? n : find_skipped(list, at_ms, found);
}

/* ---- as a message ---- */

void timelines_encode(const struct timelines *list, struct arena *arena,
                      Kvd__V1__Timelines *out)
{
    Kvd__V1__Timeline *items = arena_alloc(arena, (list->n + 1) * sizeof(*items));

    kvd__v1__timelines__init(out);
    out->origin = list->origin;
    out->n_items = list->n;
    out->items = arena_alloc(arena, (list->n + 1) * sizeof(*out->items));
    for (size_t i = 0; i < list->n; i++) {
        const struct timeline *line = &list->items[i];

        kvd__v1__timeline__init(&items[i]);
        items[i].id = line->id;
        items[i].index = line->index;
        items[i].term = line->term;
        items[i].cluster_ms = line->cluster_ms;
        items[i].wall_ms = line->wall_ms;
        items[i].revision = line->revision;
        out->items[i] = &items[i];
    }
}

bool timelines_decode(struct timelines *out, const Kvd__V1__Timelines *message)
{
    out->origin = 0;
    out->n = 0;
    if (message == NULL || message->n_items > TIMELINES_MAX) {
        return message == NULL;
    }
    out->origin = message->origin;
    out->n = message->n_items;
    for (size_t i = 0; i < out->n; i++) {
        const Kvd__V1__Timeline *item = message->items[i];

        out->items[i] = (struct timeline){.id = item->id,
                                          .index = item->index,
                                          .term = item->term,
                                          .cluster_ms = item->cluster_ms,
                                          .wall_ms = item->wall_ms,
                                          .revision = item->revision};
    }
    return true;
}
