#include "node/peer/state_check.h"

#include <inttypes.h>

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
            d->peers[place] = (struct state_check_peer){0};
        }
    }
}

/* ---- votes ---- */

static bool has_voted(const struct state_check_peer *peer, struct state_check_point point)
{
    if (peer->ahead.index == point.index && peer->ahead.hash == point.hash) {
        return true;
    }
    for (size_t i = 0; i < STATE_CHECK_VOTES; i++) {
        if (peer->votes[i].index == point.index && peer->votes[i].hash == point.hash) {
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
            (voter == member || has_voted(&d->peers[voter->place], theirs))) {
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

static void check_invariants(const struct state_check *d,
                             const struct state_check_peer *peer)
{
    CHECK((peer->verdict == DIVERGE_UNKNOWN) == (peer->judged_at == 0));
    CHECK(peer->judged_at <= d->applied);
    CHECK(peer->mismatches <= STATE_CHECK_OVERDUE);
    CHECK(peer->mismatches == 0 || peer->verdict == DIVERGE_AGREES);
}

/* A member that agreed before a mismatch and has been silent since may differ too. */
static void expire_silent_members(struct state_check *d)
{
    for (unsigned place = 0; place < LIMIT_MEMBERS; place++) {
        struct state_check_peer *peer = &d->peers[place];

        if (peer->verdict == DIVERGE_AGREES && ++peer->mismatches > STATE_CHECK_OVERDUE) {
            peer->verdict = DIVERGE_EXPIRED;
            peer->mismatches = 0;
        }
        check_invariants(d, peer);
    }
}

/* The index from which an agreement confirms the local state against every differing
 * voter. 0: no voter differs. */
static uint64_t disputed_from(const struct state_check *d)
{
    uint64_t index = 0;

    for (size_t i = 0; i < d->members->n; i++) {
        const struct member *member = &d->members->items[i];
        const struct state_check_peer *peer = &d->peers[member->place];

        if (!member->learner && peer->verdict == DIVERGE_DIFFERS) {
            index = u64_max(index, peer->judged_at);
        }
    }
    return index;
}

static const char remedy[] =
    "if a majority agrees, a diverged member automatically receives a snapshot from it; "
    "otherwise determine which members are correct, and on each of the others: stop kvd, "
    "remove state-*.db from the data directory and restart it";

static void record_agreement(struct state_check_peer *peer, uint64_t index)
{
    if (peer->verdict != DIVERGE_AGREES || index > peer->judged_at) {
        peer->judged_at = index;
    }
    peer->verdict = DIVERGE_AGREES;
    peer->mismatches = 0;
}

static void record_mismatch(struct state_check *d, const struct member *member,
                            struct state_check_point theirs, uint64_t own_hash)
{
    struct state_check_peer *peer = &d->peers[member->place];

    if (peer->verdict != DIVERGE_DIFFERS) {
        peer->verdict = DIVERGE_DIFFERS;
        peer->judged_at = theirs.index;
        peer->mismatches = 0;
        log_error("state-differs",
                  "state differs from another member's at the same index",
                  LOG_HEX("member", member->id), LOG_UINT("index", theirs.index),
                  LOG_HEX("own_hash", own_hash), LOG_HEX("its_hash", theirs.hash),
                  LOG_TEXT("serving", state_check_stops(d) ? "stopped" : "goes on"),
                  LOG_TEXT("remedy", state_check_stops(d) ? remedy : ""));
    }
    count_votes(d, member, theirs);
    expire_silent_members(d);
}

static void compare_point(struct state_check *d, const struct member *member,
                          struct state_check_point theirs)
{
    const struct state_check_point *own = &d->ring[theirs.index % DIVERGE_RING];
    struct state_check_peer *peer = &d->peers[member->place];

    if (own->index != theirs.index) {
        return; /* no longer in the ring */
    }
    if (own->hash != theirs.hash) {
        record_mismatch(d, member, theirs, own->hash);
    } else if (theirs.index >= disputed_from(d)) {
        record_agreement(peer, theirs.index);
    }
    check_invariants(d, peer);
}

void state_check_record(struct state_check *d, uint64_t index, uint64_t hash)
{
    CHECK(index > d->applied);
    d->ring[index % DIVERGE_RING] =
        (struct state_check_point){.index = index, .hash = hash};
    d->applied = index;
    for (size_t i = 0; i < d->members->n; i++) {
        const struct member *member = &d->members->items[i];
        struct state_check_point theirs = d->peers[member->place].ahead;

        if (theirs.index == index) {
            d->peers[member->place].ahead = (struct state_check_point){0};
            compare_point(d, member, theirs);
        }
    }
}

void state_check_receive(struct state_check *d, uint64_t from, uint64_t index,
                         uint64_t hash)
{
    const struct member *member = membership_find(d->members, from);
    struct state_check_point theirs = {.index = index, .hash = hash};
    struct state_check_peer *peer;

    if (member == NULL || index == 0) {
        return;
    }
    peer = &d->peers[member->place];
    peer->votes[peer->n_votes++ % STATE_CHECK_VOTES] = theirs;
    if (index <= d->applied) {
        compare_point(d, member, theirs);
    } else if (peer->ahead.index == 0) {
        /* Keep an earlier point, or a lagging member would never compare. */
        peer->ahead = theirs;
    }
}

void state_check_emptied(struct state_check *d, uint64_t from)
{
    const struct member *member = membership_find(d->members, from);

    if (member != NULL && d->peers[member->place].verdict != DIVERGE_AGREES) {
        state_check_forget(d, 1u << member->place);
    }
}

uint64_t state_check_reported_index(const struct state_check *d,
                                    const struct member *member)
{
    const struct state_check_peer *peer = &d->peers[member->place];
    unsigned n = peer->n_votes;

    return n > 0 ? peer->votes[(n - 1) % STATE_CHECK_VOTES].index : 0;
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
        const struct state_check_peer *peer = &d->peers[member->place];
        bool agrees = peer->verdict == DIVERGE_AGREES ||
                      (count_expired && peer->verdict == DIVERGE_EXPIRED);

        agree += !member->learner &&
                 (member->id == d->members->self || (agrees && peer->judged_at >= from));
    }
    return agree >= membership_quorum(d->members);
}

static enum state_check_dispute dispute_of(const struct state_check *d)
{
    uint64_t from = disputed_from(d);

    if (from == 0 || has_majority(d, from, false)) {
        return DISPUTE_NONE;
    }
    if (d->disputed_s <= STATE_CHECK_OVERDUE && has_majority(d, 0, false)) {
        return DISPUTE_GRACE;
    }
    return DISPUTE_STOPPED;
}

bool state_check_is_disputed(const struct state_check *d)
{
    return dispute_of(d) != DISPUTE_NONE;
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
    return d->corrupt || dispute_of(d) == DISPUTE_STOPPED;
}
