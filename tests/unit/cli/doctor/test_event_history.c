/* Merging the journals of members with different clocks into one history. */
#include "cli/doctor/event_history.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#define MINUTE 60000

static Kvd__V1__Note notes[8];
static Kvd__V1__Note *of_member[4][8];
static size_t n_notes;
static struct history_source sources[3];
static struct event_history history;
static char lines[1000];

static void setup(void)
{
    n_notes = 0;
    lines[0] = '\0';
    for (uint64_t i = 0; i < 3; i++) {
        sources[i] = (struct history_source){.id = i + 1, .notes = of_member[i]};
    }
}

static void teardown(void)
{
    event_history_close(&history);
}

TestSuite(history, .init = setup, .fini = teardown);

static Kvd__V1__Note *add(uint64_t member, Kvd__V1__NoteKind kind, int64_t at_ms)
{
    struct history_source *source = &sources[member - 1];
    Kvd__V1__Note *note = &notes[n_notes++];

    kvd__v1__note__init(note);
    note->kind = kind;
    note->at_ms = at_ms;
    note->clock = member;
    of_member[member - 1][source->n++] = note;
    return note;
}

static const char *name_of(void *owner, uint64_t member)
{
    static const char *const names[] = {"nobody", "m1", "m2", "m3"};

    return names[member];
}

static void keep(void *owner, int64_t at_ms, uint64_t member, const char *text)
{
    size_t len = strlen(lines);

    snprintf(lines + len, sizeof(lines) - len, "%lld %s\n", (long long)at_ms, text);
}

static void build_history(int64_t from_ms, int64_t to_ms)
{
    event_history_open(&history, sources, 3);
    event_history_report(&history, from_ms, to_ms, name_of, keep, NULL);
}

Test(history, clock_skew_does_not_change_the_order)
{
    sources[1].ahead_ms = 5 * MINUTE;
    add(1, KVD__V1__NOTE_KIND__NOTE_DISK_STALLED, 3000)->lasted_ms = 1800;
    add(2, KVD__V1__NOTE_KIND__NOTE_SLEPT, 5 * MINUTE + 2000)->lasted_ms = 1000;
    build_history(0, MINUTE);
    cr_expect_str_eq(lines, "1000 m2 or its host was paused for 1 s\n"
                            "1200 m1's disk stalled for 1.8 s\n");
}

Test(history, a_clock_change_shifts_earlier_events)
{
    add(1, KVD__V1__NOTE_KIND__NOTE_STOPPED, 1000);
    add(1, KVD__V1__NOTE_KIND__NOTE_CLOCK_SET, 10 * MINUTE)->lasted_ms = 9 * MINUTE;
    build_history(9 * MINUTE, 10 * MINUTE);
    cr_expect_str_eq(lines, "541000 m1 was stopped\n"
                            "600000 m1's clock was set forward by 9 min\n");
}

Test(history, a_cluster_wide_event_appears_once)
{
    for (uint64_t member = 1; member <= 3; member++) {
        Kvd__V1__Note *note = add(member, KVD__V1__NOTE_KIND__NOTE_LOCK_LOST, 1000);

        note->index = 7;
        note->clock = member == 2 ? 1 : 0;
        note->cause = KVD__V1__NOTE_CAUSE__CAUSE_EXPIRED;
    }
    add(1, KVD__V1__NOTE_KIND__NOTE_LEADER, 10)->member = 1;
    add(1, KVD__V1__NOTE_KIND__NOTE_LEADER, 700)->member = 0;
    add(1, KVD__V1__NOTE_KIND__NOTE_LEADER, 950)->member = 2;
    add(3, KVD__V1__NOTE_KIND__NOTE_LEADER, 951)->member = 2;
    build_history(0, MINUTE);
    cr_expect_eq(history.n, 5);
    cr_expect_eq(event_history_loss(&history)->from, 2, "whose clock is known");
    cr_expect_str_eq(
        lines, "950 leadership moved from m1 to m2, after 250 ms without a leader\n");
}

Test(history, a_commit_timeout_names_the_leader_that_was_given_up)
{
    add(2, KVD__V1__NOTE_KIND__NOTE_LEADER, 10)->member = 1;
    add(3, KVD__V1__NOTE_KIND__NOTE_LEADER, 4000)->member = 0;
    add(2, KVD__V1__NOTE_KIND__NOTE_LEADER, 5000)->lasted_ms = 2100;
    add(2, KVD__V1__NOTE_KIND__NOTE_LEADER, 5010)->member = 2;
    build_history(0, MINUTE);
    cr_expect_str_eq(lines,
                     "5000 m2 gave up the leader m1 after waiting 2.1 s for a commit\n"
                     "5010 leadership moved from m1 to m2\n");
}

Test(history, a_voluntary_release_is_not_a_loss)
{
    Kvd__V1__NoteClient holder = KVD__V1__NOTE_CLIENT__INIT;
    Kvd__V1__NoteClient other = KVD__V1__NOTE_CLIENT__INIT;
    Kvd__V1__Note *lost;

    holder.address = (char *)"10.0.0.7";
    other.address = (char *)"10.0.0.8";
    lost = add(1, KVD__V1__NOTE_KIND__NOTE_LOCK_LOST, 1000);
    lost->holder = &holder;
    lost->by = &holder;
    build_history(0, MINUTE);
    cr_expect_null(event_history_loss(&history));
    cr_expect_not_null(event_history_release(&history));
    lost->by = &other;
    cr_expect_not_null(event_history_loss(&history), "another client deleted the key");
}
