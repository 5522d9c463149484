#include "cli/doctor/event_history.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/bytes.h"
#include "base/mem.h"
#include "cli/print/quote.h"

#define GAP_MS 100 /* shortest reported time without a leader */

/* ---- clock correction ---- */

static int compare_numbers(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a;
    int64_t y = *(const int64_t *)b;

    return (x > y) - (x < y);
}

/* Returns the median offset of the members' clocks from the local one. */
static int64_t common_ahead(const struct history_source *sources, size_t n)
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

static int64_t ahead_of(const struct history_source *sources, size_t n, uint64_t id,
                        int64_t common)
{
    for (size_t i = 0; i < n; i++) {
        if (sources[i].id == id) {
            return sources[i].ahead_ms - common;
        }
    }
    return 0;
}

/* Returns whether the run before this start had no clean stop, which other entries can
 * follow. */
static bool was_killed(const struct history_source *source, size_t start)
{
    bool has_run = false;

    for (size_t i = start; i-- > 0;) {
        Kvd__V1__NoteKind kind = source->notes[i]->kind;

        if (kind == KVD__V1__NOTE_KIND__NOTE_STOPPED ||
            kind == KVD__V1__NOTE_KIND__NOTE_STARTED) {
            return kind == KVD__V1__NOTE_KIND__NOTE_STARTED;
        }
        has_run |= source->notes[i]->index == 0;
    }
    return has_run;
}

/* Adds a member's entries, newest first, correcting each for the later clock changes. */
static void add_source(struct event_history *history,
                       const struct history_source *sources, size_t n,
                       const struct history_source *source, int64_t common)
{
    int64_t set_since = 0;

    for (size_t i = source->n; i-- > 0;) {
        const Kvd__V1__Note *note = source->notes[i];
        int64_t at_ms = note->at_ms - ahead_of(sources, n, note->clock, common);

        at_ms += note->clock == source->id ? set_since : 0;
        history->notes[history->n++] = (struct history_event){
            .at_ms = at_ms,
            .from = source->id,
            .note = note,
            .after_kill =
                note->kind == KVD__V1__NOTE_KIND__NOTE_STARTED && was_killed(source, i),
        };
        if (note->kind == KVD__V1__NOTE_KIND__NOTE_CLOCK_SET) {
            set_since += note->lasted_ms;
        }
    }
}

/* Every member reports the same recoveries, unless it lags. */
static void add_recoveries(struct event_history *history,
                           const struct history_source *sources, size_t n)
{
    static const Kvd__V1__Note empty = KVD__V1__NOTE__INIT;
    const struct history_source *best = sources;

    for (size_t i = 1; i < n; i++) {
        best = sources[i].n_recoveries > best->n_recoveries ? &sources[i] : best;
    }
    for (size_t i = 0; n > 0 && i < best->n_recoveries; i++) {
        history->notes[history->n++] =
            (struct history_event){.at_ms = best->recoveries[i]->at_ms,
                                   .from = best->id,
                                   .note = &empty,
                                   .recovery = best->recoveries[i]};
    }
}

/* ---- deduplication and ordering ---- */

static int compare_uint(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

static int compare_events(const void *a, const void *b)
{
    const Kvd__V1__Note *x = ((const struct history_event *)a)->note;
    const Kvd__V1__Note *y = ((const struct history_event *)b)->note;
    int rc = compare_uint(x->index, y->index);

    rc = rc != 0 ? rc : compare_uint(x->kind, y->kind);
    rc = rc != 0 ? rc : compare_uint((uint64_t)x->lease, (uint64_t)y->lease);
    rc = rc != 0 ? rc : compare_uint((uint64_t)x->token, (uint64_t)y->token);
    rc = rc != 0 ? rc : compare_uint(x->member, y->member);
    return rc != 0 ? rc : -compare_uint(x->clock != 0, y->clock != 0);
}

static bool is_same(const struct history_event *a, const struct history_event *b)
{
    return a->note->index != 0 && a->note->index == b->note->index &&
           a->note->kind == b->note->kind && a->note->lease == b->note->lease &&
           a->note->token == b->note->token && a->note->member == b->note->member;
}

static void drop_duplicates(struct event_history *history)
{
    size_t n = 0;

    qsort(history->notes, history->n, sizeof(history->notes[0]), compare_events);
    for (size_t i = 0; i < history->n; i++) {
        if (n == 0 || !is_same(&history->notes[n - 1], &history->notes[i])) {
            history->notes[n++] = history->notes[i];
        }
    }
    history->n = n;
}

/* The order of the Raft log takes precedence over the clocks. */
static int compare_times(const void *a, const void *b)
{
    const struct history_event *x = a;
    const struct history_event *y = b;

    return x->at_ms != y->at_ms ? (x->at_ms > y->at_ms ? 1 : -1)
                                : compare_uint(x->note->index, y->note->index);
}

static void sort_by_time(struct event_history *history)
{
    int64_t latest_ms = INT64_MIN;

    for (size_t i = 0; i < history->n; i++) { /* by index, as drop_duplicates left them */
        struct history_event *event = &history->notes[i];

        if (event->note->index != 0) {
            event->at_ms = event->at_ms < latest_ms ? latest_ms : event->at_ms;
            latest_ms = event->at_ms;
        }
    }
    qsort(history->notes, history->n, sizeof(history->notes[0]), compare_times);
}

void event_history_open(struct event_history *history,
                        const struct history_source *sources, size_t n)
{
    int64_t common = common_ahead(sources, n);
    size_t all = 0;

    for (size_t i = 0; i < n; i++) {
        all += sources[i].n + sources[i].n_recoveries;
    }
    *history =
        (struct event_history){.notes = mem_alloc((all + 1) * sizeof(history->notes[0]))};
    for (size_t i = 0; i < n; i++) {
        add_source(history, sources, n, &sources[i], common);
    }
    add_recoveries(history, sources, n);
    if (history->n > 0) {
        drop_duplicates(history);
        sort_by_time(history);
    }
}

void event_history_close(struct event_history *history)
{
    free(history->notes);
    *history = (struct event_history){0};
}

/* ---- lock events ---- */

static bool is_end(const Kvd__V1__Note *note)
{
    return note->kind == KVD__V1__NOTE_KIND__NOTE_LOCK_LOST ||
           note->kind == KVD__V1__NOTE_KIND__NOTE_LEASE_ENDED;
}

bool event_is_voluntary_release(const Kvd__V1__Note *note)
{
    bool by_client = note->cause == KVD__V1__NOTE_CAUSE__CAUSE_CLIENT ||
                     note->cause == KVD__V1__NOTE_CAUSE__CAUSE_REVOKED;

    return by_client && (note->by == NULL || note->holder == NULL ||
                         (strcmp(note->by->address, note->holder->address) == 0 &&
                          strcmp(note->by->user, note->holder->user) == 0));
}

const struct history_event *event_history_loss(const struct event_history *history)
{
    for (size_t i = history->n; i-- > 0;) {
        if (is_end(history->notes[i].note) &&
            !event_is_voluntary_release(history->notes[i].note)) {
            return &history->notes[i];
        }
    }
    return NULL;
}

const struct history_event *event_history_release(const struct event_history *history)
{
    for (size_t i = history->n; i-- > 0;) {
        if (is_end(history->notes[i].note)) {
            return &history->notes[i];
        }
    }
    return NULL;
}

const struct history_event *event_history_grant(const struct event_history *history,
                                                int64_t token)
{
    for (size_t i = history->n; i-- > 0;) {
        const Kvd__V1__Note *note = history->notes[i].note;

        if (note->kind == KVD__V1__NOTE_KIND__NOTE_LOCK_GOT && note->token == token) {
            return &history->notes[i];
        }
    }
    return NULL;
}

/* ---- member events ---- */

const char *history_span_text(int64_t ms, char out[HISTORY_SPAN_MAX])
{
    int64_t s = (ms + 500) / 1000;

    if (ms < 1000) {
        snprintf(out, HISTORY_SPAN_MAX, "%" PRId64 " ms", ms);
    } else if (ms < 9950 && ms % 1000 != 0) {
        snprintf(out, HISTORY_SPAN_MAX, "%.1f s", (double)ms / 1000);
    } else if (s < 120) {
        snprintf(out, HISTORY_SPAN_MAX, "%" PRId64 " s", s);
    } else if (s < 7200) {
        snprintf(out, HISTORY_SPAN_MAX, "%" PRId64 " min", s / 60);
    } else if (s < 172800) {
        snprintf(out, HISTORY_SPAN_MAX, "%" PRId64 " h", s / 3600);
    } else {
        snprintf(out, HISTORY_SPAN_MAX, "%" PRId64 " days", s / 86400);
    }
    return out;
}

struct reporter {
    const struct event_history *history;
    int64_t from_ms;
    int64_t to_ms;
    history_name_cb name;
    history_line_cb each;
    void *owner;
    uint64_t leader;       /* the last leader seen */
    int64_t leaderless_ms; /* start of the leaderless time; 0: there is a leader */
};

/* Returns whether the same member later records the end, which is reported instead. */
static bool ends_later(const struct reporter *reporter, size_t i)
{
    const struct history_event *begin = &reporter->history->notes[i];

    for (size_t k = i + 1; k < reporter->history->n; k++) {
        const struct history_event *end = &reporter->history->notes[k];

        if (end->from == begin->from && end->note->kind == begin->note->kind) {
            return end->note->lasted_ms != 0;
        }
    }
    return false;
}

/* Reports an event at its start time, although a stall is recorded at its end. Frees
 * text. */
static void emit(struct reporter *reporter, const struct history_event *event, char *text)
{
    bool ended = event->note->kind != KVD__V1__NOTE_KIND__NOTE_CLOCK_SET &&
                 event->note->kind != KVD__V1__NOTE_KIND__NOTE_LEADER;
    int64_t at_ms = event->at_ms - (ended ? event->note->lasted_ms : 0);

    if (at_ms <= reporter->to_ms && event->at_ms >= reporter->from_ms) {
        reporter->each(reporter->owner, at_ms, event->from, text);
    }
    free(text);
}

/* Every member records a new leader, but it is reported only once. */
static void report_leader(struct reporter *reporter, const struct history_event *event)
{
    uint64_t leader = event->note->member;
    char span[HISTORY_SPAN_MAX];
    int64_t gap_ms;

    if (leader == 0) {
        /* Until a commit timeout, only the members that were cut off lacked a leader. */
        if (reporter->leaderless_ms == 0 || event->note->lasted_ms != 0) {
            reporter->leaderless_ms = event->at_ms;
        }
        return;
    }
    gap_ms = reporter->leaderless_ms != 0 ? event->at_ms - reporter->leaderless_ms : 0;
    if (leader != reporter->leader && reporter->leader != 0) {
        emit(reporter, event,
             mem_printf("leadership moved from %s to %s%s%s%s",
                        reporter->name(reporter->owner, reporter->leader),
                        reporter->name(reporter->owner, leader),
                        gap_ms >= GAP_MS ? ", after " : "",
                        gap_ms >= GAP_MS ? history_span_text(gap_ms, span) : "",
                        gap_ms >= GAP_MS ? " without a leader" : ""));
    }
    reporter->leader = leader;
    reporter->leaderless_ms = 0;
}

/* Each member that gave up its leader names it in its previous entry of this kind. */
static void report_commit_timeout(struct reporter *reporter, size_t i, const char *span)
{
    const struct history_event *item = &reporter->history->notes[i];

    while (item->note->lasted_ms != 0 && i-- > 0) {
        const struct history_event *earlier = &reporter->history->notes[i];

        if (earlier->from == item->from && earlier->note->kind == item->note->kind) {
            emit(reporter, item,
                 mem_printf("%s gave up the leader %s after waiting %s for a commit",
                            reporter->name(reporter->owner, item->from),
                            reporter->name(reporter->owner, earlier->note->member),
                            span));
            return;
        }
    }
}

static void report_cluster_change(struct reporter *reporter,
                                  const struct history_event *item)
{
    static const char *const changes[] = {
        [KVD__V1__NOTE_KIND__NOTE_MEMBER_ADDED] = "was added",
        [KVD__V1__NOTE_KIND__NOTE_MEMBER_REMOVED] = "was removed",
        [KVD__V1__NOTE_KIND__NOTE_MEMBER_PROMOTED] = "was promoted to a voter",
        [KVD__V1__NOTE_KIND__NOTE_MEMBER_UPDATED] = "got new peer URLs",
    };
    size_t kind = (size_t)item->note->kind;

    if (item->recovery != NULL) {
        emit(reporter, item,
             mem_printf("the cluster was recovered from %s with revision %" PRId64,
                        item->recovery->from_survivor ? "a survivor" : "a backup",
                        item->recovery->revision));
    } else if (kind < ARRAY_LEN(changes) && changes[kind] != NULL) {
        char *name = quote_unless_plain(slice_str(item->note->text));

        emit(reporter, item, mem_printf("member %s %s", name, changes[kind]));
        free(name);
    }
}

static void report_event(struct reporter *reporter, size_t i)
{
    const struct history_event *item = &reporter->history->notes[i];
    const Kvd__V1__Note *note = item->note;
    const char *from = reporter->name(reporter->owner, item->from);
    char span[HISTORY_SPAN_MAX];

    history_span_text(note->lasted_ms < 0 ? -note->lasted_ms : note->lasted_ms, span);
    switch (note->kind) {
    case KVD__V1__NOTE_KIND__NOTE_STARTED:
        emit(reporter, item,
             mem_printf("%s was started%s", from,
                        item->after_kill ? " after it was killed or its host failed"
                                         : ""));
        break;
    case KVD__V1__NOTE_KIND__NOTE_STOPPED:
        emit(reporter, item, mem_printf("%s was stopped", from));
        break;
    case KVD__V1__NOTE_KIND__NOTE_LEADER:
        report_commit_timeout(reporter, i, span);
        report_leader(reporter, item);
        break;
    case KVD__V1__NOTE_KIND__NOTE_DISK_STALLED:
        if (note->lasted_ms != 0) {
            emit(reporter, item, mem_printf("%s's disk stalled for %s", from, span));
        } else if (!ends_later(reporter, i)) {
            emit(reporter, item, mem_printf("%s's disk stalled", from));
        }
        break;
    case KVD__V1__NOTE_KIND__NOTE_LOOP_STALLED:
        emit(reporter, item,
             mem_printf("%s was overloaded for %s and served no requests", from, span));
        break;
    case KVD__V1__NOTE_KIND__NOTE_SLEPT:
        emit(reporter, item, mem_printf("%s or its host was paused for %s", from, span));
        break;
    case KVD__V1__NOTE_KIND__NOTE_PEER_LOST:
        emit(reporter, item,
             mem_printf("%s could not reach %s", from,
                        reporter->name(reporter->owner, note->member)));
        break;
    case KVD__V1__NOTE_KIND__NOTE_ALARM:
        emit(reporter, item, mem_printf("%s raised the alarm %s", from, note->text));
        break;
    case KVD__V1__NOTE_KIND__NOTE_CLOCK_SET:
        emit(reporter, item,
             mem_printf("%s's clock was set %s by %s", from,
                        note->lasted_ms < 0 ? "back" : "forward", span));
        break;
    default:
        report_cluster_change(reporter, item);
        break;
    }
}

void event_history_report(const struct event_history *history, int64_t from_ms,
                          int64_t to_ms, history_name_cb name, history_line_cb each,
                          void *owner)
{
    struct reporter reporter = {.history = history,
                                .from_ms = from_ms,
                                .to_ms = to_ms,
                                .name = name,
                                .each = each,
                                .owner = owner};

    for (size_t i = 0; i < history->n; i++) {
        report_event(&reporter, i);
    }
}
