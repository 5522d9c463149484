#include "node/peer/state_check.h"

#include <inttypes.h>
#include <string.h>

#include "base/check.h"
#include "base/log.h"
#include "base/minmax.h"

void state_check_init(struct state_check *d, const struct membership *members)
{
    *d = (struct state_check){.members = members};
}

void state_check_forget(struct state_check *d, unsigned places)
{
    for (unsigned place = 0; place < LIMIT_MEMBERS; place++) {
        if (places & 1u << place) {
            d->verdicts[place] = DIVERGE_UNKNOWN;
            d->ahead[place] = (struct state_check_point){0};
            memset(d->votes[place], 0, sizeof(d->votes[place]));
        }
    }
}

/* ---- votes ---- */

static bool has_voted(const struct state_check *d, unsigned place,
                      struct state_check_point point)
{
    if (d->ahead[place].index == point.index && d->ahead[place].hash == point.hash) {
        return true;
    }
    for (size_t i = 0; i < STATE_CHECK_VOTES; i++) {
        if (d->votes[place][i].index == point.index &&
            d->votes[place][i].hash == point.hash) {
            return true;
        }
    }
    return false;
}

/* Checks whether a majority shares a member's hash that differs from the local one.
 * Learners do not vote, since their state came from the voters. */
static void count_votes(struct state_check *d, const struct member *member,
                        struct state_check_point theirs)
{
    unsigned places = 0;
    size_t n = 0;

    for (size_t i = 0; i < d->members->n; i++) {
        const struct member *voter = &d->members->items[i];

        if (!voter->learner && voter->id != d->members->self &&
            (voter == member || has_voted(d, voter->place, theirs))) {
            places |= 1u << voter->place;
            n++;
        }
    }
    if (d->outvoted == 0 && n >= membership_quorum(d->members)) {
        d->outvoted = theirs.index;
        d->outvoters = places;
    }
}

uint64_t state_check_outvoted(const struct state_check *d, unsigned *places)
{
    *places = d->outvoters;
    return d->outvoted;
}

struct state_check_point state_check_vote(const struct state_check *d)
{
    uint64_t index = d->applied / STATE_CHECK_STEP * STATE_CHECK_STEP;
    struct state_check_point point = d->ring[index % DIVERGE_RING];

    return point.index == index ? point : (struct state_check_point){0};
}

/* ---- comparison ---- */

/* A member that agreed before a mismatch and has been silent since may differ too. */
static void expire_silent_members(struct state_check *d)
{
    for (unsigned place = 0; place < LIMIT_MEMBERS; place++) {
        if (++d->overdue[place] > STATE_CHECK_OVERDUE &&
            d->verdicts[place] == DIVERGE_AGREES) {
            d->verdicts[place] = DIVERGE_EXPIRED;
        }
    }
}

/* The index from which an agreement confirms the local state against every differing
 * voter. 0: no voter differs. */
static uint64_t disputed_from(const struct state_check *d)
{
    uint64_t index = 0;

    for (size_t i = 0; i < d->members->n; i++) {
        const struct member *member = &d->members->items[i];

        if (!member->learner && d->verdicts[member->place] == DIVERGE_DIFFERS) {
            index = u64_max(index, d->judged_at[member->place]);
        }
    }
    return index;
}

static const char remedy[] =
    "if a majority agrees, a diverged member automatically receives a snapshot from it; "
    "otherwise determine which members are correct, and on each of the others: stop kvd, "
    "remove state-*.db from the data directory and restart it";

static void compare_point(struct state_check *d, const struct member *member,
                          struct state_check_point theirs)
{
    const struct state_check_point *own = &d->ring[theirs.index % DIVERGE_RING];
    enum state_check_verdict *verdict = &d->verdicts[member->place];
    enum state_check_verdict before = *verdict;
    uint64_t *judged_at = &d->judged_at[member->place];

    if (own->index != theirs.index) {
        return; /* no longer in the ring */
    }
    if (own->hash == theirs.hash && theirs.index < disputed_from(d)) {
        return;
    }
    *verdict = own->hash == theirs.hash ? DIVERGE_AGREES : DIVERGE_DIFFERS;
    if (*verdict != before || (*verdict == DIVERGE_AGREES && theirs.index > *judged_at)) {
        *judged_at = theirs.index;
    }
    if (*verdict == DIVERGE_DIFFERS && before != DIVERGE_DIFFERS) {
        log_error("state-differs",
                  "state differs from another member's at the same index",
                  LOG_HEX("member", member->id), LOG_UINT("index", theirs.index),
                  LOG_HEX("own_hash", own->hash), LOG_HEX("its_hash", theirs.hash),
                  LOG_TEXT("serving", state_check_stops(d) ? "stopped" : "goes on"),
                  LOG_TEXT("remedy", state_check_stops(d) ? remedy : ""));
    }
    if (*verdict == DIVERGE_DIFFERS) {
        count_votes(d, member, theirs);
        expire_silent_members(d);
    } else {
        d->overdue[member->place] = 0;
    }
}

void state_check_record(struct state_check *d, uint64_t index, uint64_t hash)
{
    CHECK(index > d->applied);
    d->ring[index % DIVERGE_RING] =
        (struct state_check_point){.index = index, .hash = hash};
    d->applied = index;
    for (size_t i = 0; i < d->members->n; i++) {
        const struct member *member = &d->members->items[i];
        struct state_check_point theirs = d->ahead[member->place];

        if (theirs.index == index) {
            d->ahead[member->place] = (struct state_check_point){0};
            compare_point(d, member, theirs);
        }
    }
}

void state_check_receive(struct state_check *d, uint64_t from, uint64_t index,
                         uint64_t hash)
{
    const struct member *member = membership_find(d->members, from);
    struct state_check_point theirs = {.index = index, .hash = hash};

    if (member == NULL || index == 0) {
        return;
    }
    d->votes[member->place][d->n_votes[member->place]++ % STATE_CHECK_VOTES] = theirs;
    if (index <= d->applied) {
        compare_point(d, member, theirs);
    } else if (d->ahead[member->place].index == 0) {
        /* Keep an earlier point, or a lagging member would never compare. */
        d->ahead[member->place] = theirs;
    }
}

void state_check_emptied(struct state_check *d, uint64_t from)
{
    const struct member *member = membership_find(d->members, from);

    if (member != NULL && d->verdicts[member->place] != DIVERGE_AGREES) {
        state_check_forget(d, 1u << member->place);
    }
}

uint64_t state_check_reported_index(const struct state_check *d,
                                    const struct member *member)
{
    unsigned n = d->n_votes[member->place];

    return n > 0 ? d->votes[member->place][(n - 1) % STATE_CHECK_VOTES].index : 0;
}

void state_check_set_corrupt(struct state_check *d)
{
    if (!d->corrupt) {
        log_error("state-hash-wrong",
                  "the rows on disk do not match the state hash: the database is damaged",
                  LOG_UINT("index", d->applied),
                  LOG_TEXT("remedy",
                           d->members->n > 1
                               ? "this member will receive a snapshot from another member"
                               : "restore the data directory from a copy"));
    }
    d->corrupt = true;
}

bool state_check_is_corrupt(const struct state_check *d)
{
    return d->corrupt;
}

void state_check_restart(struct state_check *d, uint64_t index, uint64_t hash)
{
    state_check_init(d, d->members);
    state_check_record(d, index, hash);
}

/* Counts the agreements at this index or later. Learners do not count, since their state
 * came from the voters. */
static bool has_majority(const struct state_check *d, uint64_t from, bool count_expired)
{
    size_t agree = 0;

    for (size_t i = 0; i < d->members->n; i++) {
        const struct member *member = &d->members->items[i];
        enum state_check_verdict verdict = d->verdicts[member->place];
        bool agrees =
            verdict == DIVERGE_AGREES || (count_expired && verdict == DIVERGE_EXPIRED);

        agree += !member->learner && (member->id == d->members->self ||
                                      (agrees && d->judged_at[member->place] >= from));
    }
    return agree >= membership_quorum(d->members);
}

bool state_check_is_disputed(const struct state_check *d)
{
    uint64_t from = disputed_from(d);

    return from > 0 && !has_majority(d, from, false);
}

bool state_check_was_confirmed(const struct state_check *d)
{
    return !d->corrupt && has_majority(d, disputed_from(d), true);
}

bool state_check_is_untested(const struct state_check *d)
{
    return d->age_s <= STATE_CHECK_FIRST_S && !has_majority(d, 0, false);
}

void state_check_tick(struct state_check *d)
{
    d->age_s++;
    d->disputed_s = state_check_is_disputed(d) ? d->disputed_s + 1 : 0;
}

bool state_check_stops(const struct state_check *d)
{
    return d->corrupt ||
           (state_check_is_disputed(d) &&
            (d->disputed_s > STATE_CHECK_OVERDUE || !has_majority(d, 0, false)));
}
