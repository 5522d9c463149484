#include "cli/doctor/story.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/bytes.h"
#include "base/mem.h"

#define GAP_MS 100 /* without a leader, that is worth a word */

/* ---- one clock ---- */

static int compare_numbers(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a;
    int64_t y = *(const int64_t *)b;

    return (x > y) - (x < y);
}

/* How far the members' clocks are ahead of ours: the one in the middle. */
static int64_t common_ahead(const struct story_source *sources, size_t n)
{
    int64_t *ahead = mem_alloc((n + 1) * sizeof(*ahead));
    int64_t middle;

    ahead[0] = 0;
    for (size_t i = 0; i < n; i++) {
        ahead[i] = sources[i].ahead_ms;
    }
    if (n > 0) {
        qsort(ahead, n, sizeof(*ahead), compare_numbers);
    }
    middle = ahead[n / 2 < n ? n / 2 : 0];
    free(ahead);
    return middle;
}

static int64_t ahead_of(const struct story_source *sources, size_t n, uint64_t id,
                        int64_t common)
{
    for (size_t i = 0; i < n; i++) {
        if (sources[i].id == id) {
            return sources[i].ahead_ms - common;
        }
    }
    return 0;
}

/* From its last note back: by how much its clock was set after each. */
static void take(struct story *story, const struct story_source *sources, size_t n,
                 const struct story_source *source, int64_t common)
{
    int64_t set_since = 0;

    for (size_t i = source->n; i-- > 0;) {
        const Kvd__V1__Note *note = source->notes[i];
        int64_t at_ms = note->at_ms - ahead_of(sources, n, note->clock, common);

        at_ms += note->clock == source->id ? set_since : 0;
        story->notes[story->n++] =
            (struct story_note){.at_ms = at_ms, .from = source->id, .note = note};
        if (note->kind == KVD__V1__NOTE_KIND__NOTE_CLOCK_SET) {
            set_since += note->lasted_ms;
        }
    }
}

/* ---- each thing once, in order ---- */

static int compare_uint(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

static int compare_things(const void *a, const void *b)
{
    const Kvd__V1__Note *x = ((const struct story_note *)a)->note;
    const Kvd__V1__Note *y = ((const struct story_note *)b)->note;
    int rc = compare_uint(x->index, y->index);

    rc = rc != 0 ? rc : compare_uint(x->kind, y->kind);
    rc = rc != 0 ? rc : compare_uint((uint64_t)x->lease, (uint64_t)y->lease);
    rc = rc != 0 ? rc : compare_uint((uint64_t)x->token, (uint64_t)y->token);
    return rc != 0 ? rc : -compare_uint(x->clock != 0, y->clock != 0);
}

static bool is_same(const struct story_note *a, const struct story_note *b)
{
    return a->note->index != 0 && a->note->index == b->note->index &&
           a->note->kind == b->note->kind && a->note->lease == b->note->lease &&
           a->note->token == b->note->token;
}

static void drop_copies(struct story *story)
{
    size_t n = 0;

    qsort(story->notes, story->n, sizeof(story->notes[0]), compare_things);
    for (size_t i = 0; i < story->n; i++) {
        if (n == 0 || !is_same(&story->notes[n - 1], &story->notes[i])) {
            story->notes[n++] = story->notes[i];
        }
    }
    story->n = n;
}

/* The log's order holds whatever clocks say. */
static int compare_times(const void *a, const void *b)
{
    const struct story_note *x = a;
    const struct story_note *y = b;

    return x->at_ms != y->at_ms ? (x->at_ms > y->at_ms ? 1 : -1)
                                : compare_uint(x->note->index, y->note->index);
}

static void set_in_order(struct story *story)
{
    int64_t latest_ms = INT64_MIN;

    for (size_t i = 0; i < story->n; i++) { /* by index, as drop_copies left them */
        struct story_note *note = &story->notes[i];

        if (note->note->index != 0) {
            note->at_ms = note->at_ms < latest_ms ? latest_ms : note->at_ms;
            latest_ms = note->at_ms;
        }
    }
    qsort(story->notes, story->n, sizeof(story->notes[0]), compare_times);
}

void story_open(struct story *story, const struct story_source *sources, size_t n)
{
    int64_t common = common_ahead(sources, n);
    size_t all = 0;

    for (size_t i = 0; i < n; i++) {
        all += sources[i].n;
    }
    *story = (struct story){.notes = mem_alloc((all + 1) * sizeof(story->notes[0]))};
    for (size_t i = 0; i < n; i++) {
        take(story, sources, n, &sources[i], common);
    }
    if (story->n > 0) {
        drop_copies(story);
        set_in_order(story);
    }
}

void story_close(struct story *story)
{
    free(story->notes);
    *story = (struct story){0};
}

/* ---- what became of the lock ---- */

static bool is_end(const Kvd__V1__Note *note)
{
    return note->kind == KVD__V1__NOTE_KIND__NOTE_LOCK_LOST ||
           note->kind == KVD__V1__NOTE_KIND__NOTE_LEASE_ENDED;
}

bool story_was_let_go(const Kvd__V1__Note *note)
{
    bool by_client = note->cause == KVD__V1__NOTE_CAUSE__CAUSE_CLIENT ||
                     note->cause == KVD__V1__NOTE_CAUSE__CAUSE_REVOKED;

    return by_client && (note->by == NULL || note->holder == NULL ||
                         (strcmp(note->by->address, note->holder->address) == 0 &&
                          strcmp(note->by->user, note->holder->user) == 0));
}

const struct story_note *story_loss(const struct story *story)
{
    for (size_t i = story->n; i-- > 0;) {
        if (is_end(story->notes[i].note) && !story_was_let_go(story->notes[i].note)) {
            return &story->notes[i];
        }
    }
    return NULL;
}

const struct story_note *story_release(const struct story *story)
{
    for (size_t i = story->n; i-- > 0;) {
        if (is_end(story->notes[i].note)) {
            return &story->notes[i];
        }
    }
    return NULL;
}

const struct story_note *story_grant(const struct story *story, int64_t token)
{
    for (size_t i = story->n; i-- > 0;) {
        const Kvd__V1__Note *note = story->notes[i].note;

        if (note->kind == KVD__V1__NOTE_KIND__NOTE_LOCK_GOT && note->token == token) {
            return &story->notes[i];
        }
    }
    return NULL;
}

/* ---- what happened to the members ---- */

const char *story_span(int64_t ms, char out[STORY_SPAN_MAX])
{
    int64_t s = (ms + 500) / 1000;

    if (ms < 1000) {
        snprintf(out, STORY_SPAN_MAX, "%" PRId64 " ms", ms);
    } else if (ms < 9950 && ms % 1000 != 0) {
        snprintf(out, STORY_SPAN_MAX, "%.1f s", (double)ms / 1000);
    } else if (s < 120) {
        snprintf(out, STORY_SPAN_MAX, "%" PRId64 " s", s);
    } else if (s < 7200) {
        snprintf(out, STORY_SPAN_MAX, "%" PRId64 " min", s / 60);
    } else if (s < 172800) {
        snprintf(out, STORY_SPAN_MAX, "%" PRId64 " h", s / 3600);
    } else {
        snprintf(out, STORY_SPAN_MAX, "%" PRId64 " days", s / 86400);
    }
    return out;
}

struct telling {
    const struct story *story;
    int64_t from_ms;
    int64_t to_ms;
    story_name_cb name;
    story_line_cb each;
    void *owner;
    uint64_t leader;       /* as far as it was told */
    int64_t leaderless_ms; /* since when; 0: there is one */
};

/* The same member says later that it ended: that line tells all. */
static bool is_told_later(const struct telling *telling, size_t i)
{
    const struct story_note *begin = &telling->story->notes[i];

    for (size_t k = i + 1; k < telling->story->n; k++) {
        const struct story_note *end = &telling->story->notes[k];

        if (end->from == begin->from && end->note->kind == begin->note->kind) {
            return end->note->lasted_ms != 0;
        }
    }
    return false;
}

/* The last thing that it noted before this start was not that it stopped. */
static bool was_killed(const struct telling *telling, size_t start)
{
    const struct story_note *notes = telling->story->notes;

    for (size_t i = start; i-- > 0;) {
        if (notes[i].from == notes[start].from && notes[i].note->index == 0) {
            return notes[i].note->kind != KVD__V1__NOTE_KIND__NOTE_STOPPED;
        }
    }
    return false;
}

/* Takes the text. When it began counts: a stall is noted at its end. */
static void say(struct telling *telling, const struct story_note *note, char *text)
{
    bool ended = note->note->kind != KVD__V1__NOTE_KIND__NOTE_CLOCK_SET;
    int64_t at_ms = note->at_ms - (ended ? note->note->lasted_ms : 0);

    if (at_ms <= telling->to_ms && note->at_ms >= telling->from_ms) {
        telling->each(telling->owner, at_ms, note->from, text);
    }
    free(text);
}

/* All members note it; it is told once. */
static void tell_leader(struct telling *telling, const struct story_note *note)
{
    uint64_t leader = note->note->member;
    char span[STORY_SPAN_MAX];
    int64_t gap_ms;

    if (leader == 0) {
        telling->leaderless_ms =
            telling->leaderless_ms == 0 ? note->at_ms : telling->leaderless_ms;
        return;
    }
    gap_ms = telling->leaderless_ms != 0 ? note->at_ms - telling->leaderless_ms : 0;
    if (leader != telling->leader && telling->leader != 0) {
        say(telling, note,
            mem_printf("leadership moved from %s to %s%s%s%s",
                       telling->name(telling->owner, telling->leader),
                       telling->name(telling->owner, leader),
                       gap_ms >= GAP_MS ? ", after " : "",
                       gap_ms >= GAP_MS ? story_span(gap_ms, span) : "",
                       gap_ms >= GAP_MS ? " without a leader" : ""));
    }
    telling->leader = leader;
    telling->leaderless_ms = 0;
}

static void tell_one(struct telling *telling, size_t i)
{
    const struct story_note *item = &telling->story->notes[i];
    const Kvd__V1__Note *note = item->note;
    const char *from = telling->name(telling->owner, item->from);
    char span[STORY_SPAN_MAX];

    story_span(note->lasted_ms < 0 ? -note->lasted_ms : note->lasted_ms, span);
    switch (note->kind) {
    case KVD__V1__NOTE_KIND__NOTE_STARTED:
        say(telling, item,
            mem_printf("%s was started%s", from,
                       was_killed(telling, i) ? " after it was killed or its host failed"
                                              : ""));
        break;
    case KVD__V1__NOTE_KIND__NOTE_STOPPED:
        say(telling, item, mem_printf("%s was stopped", from));
        break;
    case KVD__V1__NOTE_KIND__NOTE_LEADER:
        tell_leader(telling, item);
        break;
    case KVD__V1__NOTE_KIND__NOTE_DISK_STALLED:
        if (note->lasted_ms != 0) {
            say(telling, item, mem_printf("%s's disk stalled for %s", from, span));
        } else if (!is_told_later(telling, i)) {
            say(telling, item, mem_printf("%s's disk stalled", from));
        }
        break;
    case KVD__V1__NOTE_KIND__NOTE_LOOP_STALLED:
        say(telling, item,
            mem_printf("%s was overloaded for %s and served no requests", from, span));
        break;
    case KVD__V1__NOTE_KIND__NOTE_SLEPT:
        say(telling, item, mem_printf("%s or its host was paused for %s", from, span));
        break;
    case KVD__V1__NOTE_KIND__NOTE_PEER_LOST:
        say(telling, item,
            mem_printf("%s could not reach %s", from,
                       telling->name(telling->owner, note->member)));
        break;
    case KVD__V1__NOTE_KIND__NOTE_ALARM:
        say(telling, item, mem_printf("%s raised the alarm %s", from, note->text));
        break;
    case KVD__V1__NOTE_KIND__NOTE_CLOCK_SET:
        say(telling, item,
            mem_printf("%s's clock was set %s by %s", from,
                       note->lasted_ms < 0 ? "back" : "forward", span));
        break;
    default:
        break;
    }
}

void story_tell(const struct story *story, int64_t from_ms, int64_t to_ms,
                story_name_cb name, story_line_cb each, void *owner)
{
    struct telling telling = {.story = story,
                              .from_ms = from_ms,
                              .to_ms = to_ms,
                              .name = name,
                              .each = each,
                              .owner = owner};

    for (size_t i = 0; i < story->n; i++) {
        tell_one(&telling, i);
    }
}
