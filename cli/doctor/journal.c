#include "cli/doctor/journal.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/minmax.h"
#include "cli/doctor/checkup.h"
#include "cli/doctor/event_history.h"
#include "cli/doctor/restorable.h"

#define BACKUP_DAYS 2

/* ---- recent events ---- */

struct stalls {
    const char *what;
    Kvd__V1__NoteKind kind;
};

/* The time since at_ms, corrected for the clock changes from note `next` on. */
static int64_t age_since(const Kvd__V1__NotesResponse *notes, int64_t at_ms, size_t next)
{
    int64_t age_ms = notes->wall_ms - at_ms;

    for (size_t i = next; i < notes->n_notes; i++) {
        if (notes->notes[i]->kind == KVD__V1__NOTE_KIND__NOTE_CLOCK_SET) {
            age_ms -= notes->notes[i]->lasted_ms;
        }
    }
    return i64_max(age_ms, 0);
}

static int64_t age_of(const Kvd__V1__NotesResponse *notes, size_t at)
{
    return age_since(notes, notes->notes[at]->at_ms, at + 1);
}

/* "once", "3 times" */
#define TIMES_TEXT 32
static const char *times(size_t n, char out[TIMES_TEXT])
{
    snprintf(out, TIMES_TEXT, "%zu times", n);
    return n == 1 ? "once" : out;
}

/* A stall is recorded at its end, with its duration. */
static void check_stalls(struct findings *out, const struct source *source,
                         const struct stalls *stalls)
{
    const Kvd__V1__NotesResponse *notes = checkup_of(source)->notes;
    size_t last = 0;
    char many[TIMES_TEXT];
    char span[HISTORY_SPAN_MAX];
    char ago[HISTORY_SPAN_MAX];
    size_t n = 0;

    for (size_t i = 0; i < notes->n_notes; i++) {
        if (notes->notes[i]->kind == stalls->kind && notes->notes[i]->lasted_ms > 0 &&
            age_of(notes, i) < DAY_MS) {
            last = i;
            n++;
        }
    }
    if (n > 0) {
        findings_add(out, FINDING_STALLS,
                     mem_printf("%s%s %s in the last day, most recently %s ago for %s",
                                source->name, stalls->what, times(n, many),
                                history_span_text(age_of(notes, last), ago),
                                history_span_text(notes->notes[last]->lasted_ms, span)));
    }
}

/* A start without a preceding clean stop means that the member was killed. A
 * backup or a stall that ends during the shutdown is recorded after the stop. */
static void check_kills(struct findings *out, const struct source *source)
{
    const Kvd__V1__NotesResponse *notes = checkup_of(source)->notes;
    size_t last = 0;
    char many[TIMES_TEXT];
    char ago[HISTORY_SPAN_MAX];
    size_t n = 0;
    bool has_stopped = false;

    for (size_t i = 0; i < notes->n_notes; i++) {
        bool is_start = notes->notes[i]->kind == KVD__V1__NOTE_KIND__NOTE_STARTED;

        if (is_start && i > 0 && !has_stopped && age_of(notes, i) < DAY_MS) {
            last = i;
            n++;
        }
        has_stopped = notes->notes[i]->kind == KVD__V1__NOTE_KIND__NOTE_STOPPED ||
                      (has_stopped && !is_start);
    }
    if (n > 0) {
        findings_add(
            out, FINDING_KILLED,
            mem_printf("%s was killed, or its host failed, %s in the last day; it "
                       "last restarted %s ago",
                       source->name, times(n, many),
                       history_span_text(age_of(notes, last), ago)));
    }
}

/* The entry that ends a leadership has the duration of the wait, and the previous one has
 * the leader. */
static void check_commit_timeouts(struct findings *out, const struct sources *sources,
                                  const struct source *source)
{
    const Kvd__V1__NotesResponse *notes = checkup_of(source)->notes;
    uint64_t leader = 0;
    uint64_t suspect = 0;
    size_t last = 0;
    char id[17];
    char span[HISTORY_SPAN_MAX];
    char ago[HISTORY_SPAN_MAX];

    for (size_t i = 0; i < notes->n_notes; i++) {
        if (notes->notes[i]->kind != KVD__V1__NOTE_KIND__NOTE_LEADER) {
            continue;
        }
        if (notes->notes[i]->lasted_ms > 0 && age_of(notes, i) < DAY_MS) {
            suspect = leader;
            last = i;
        }
        leader = notes->notes[i]->member;
    }
    if (suspect != 0) {
        findings_add(
            out, FINDING_COMMIT_TIMEOUT,
            mem_printf("%s gave up the leader %s %s ago, after waiting %s for a commit",
                       source->name, sources_name(sources, suspect, id),
                       history_span_text(age_of(notes, last), ago),
                       history_span_text(notes->notes[last]->lasted_ms, span)));
    }
}

void journal_check_events(const struct sources *sources, const struct source *source,
                          struct findings *out)
{
    static const struct stalls stalls[] = {
        {"'s disk stalled", KVD__V1__NOTE_KIND__NOTE_DISK_STALLED},
        {" was overloaded", KVD__V1__NOTE_KIND__NOTE_LOOP_STALLED},
        {" or its host was paused", KVD__V1__NOTE_KIND__NOTE_SLEPT},
    };

    for (size_t i = 0; i < ARRAY_LEN(stalls); i++) {
        check_stalls(out, source, &stalls[i]);
    }
    check_kills(out, source);
    check_commit_timeouts(out, sources, source);
}

/* ---- backups ---- */

/* Checks a member's automatic backups. Returns true if they are enabled and succeed. */
static bool check_automatic_backups(struct findings *out, const struct sources *sources,
                                    const struct source *source)
{
    const Kvd__V1__ReportResponse *report = checkup_of(source)->report;
    char *gap;

    if (report == NULL || report->backup[0] == '\0') {
        return false;
    }
    gap = restorable_find_uncovered(sources, report);
    if (gap != NULL) {
        findings_add(
            out, FINDING_BACKUP_GAP,
            mem_printf("the log archive of %s has a gap: its backups cannot "
                       "restore revisions %s, and no other member reports all of them",
                       source->name, gap));
        free(gap);
    }
    if (report->backup_fails) {
        findings_add(out, FINDING_BACKUP_FAILS,
                     mem_printf("backups on %s: %s", source->name, report->backup));
    }
    return !report->backup_fails;
}

/* A backup by any member suffices. Its age is capped at the period that the journals
 * cover. */
void journal_check_backups(const struct sources *sources, struct findings *out)
{
    int64_t known_ms = 0; /* period covered by the journals */
    int64_t age_ms = INT64_MAX;
    char span[HISTORY_SPAN_MAX];
    bool automatic = false;

    for (size_t i = 0; i < sources->n; i++) {
        const Kvd__V1__NotesResponse *notes = checkup_of(&sources->items[i])->notes;

        automatic |= check_automatic_backups(out, sources, &sources->items[i]);
        if (notes == NULL || notes->reach_ms == 0) {
            continue;
        }
        known_ms = i64_max(known_ms, age_since(notes, notes->reach_ms, 1));
        for (size_t k = 0; k < notes->n_notes; k++) {
            if (notes->notes[k]->kind == KVD__V1__NOTE_KIND__NOTE_BACKUP) {
                age_ms = i64_min(age_ms, age_of(notes, k));
            }
        }
    }
    age_ms = i64_min(age_ms, known_ms);
    if (!automatic && age_ms >= BACKUP_DAYS * DAY_MS) {
        findings_add(out, FINDING_BACKUP,
                     mem_printf("no backup has been created for %s",
                                history_span_text(age_ms, span)));
    }
}
