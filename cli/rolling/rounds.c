#include "cli/rolling/rounds.h"

#include <string.h>

void rounds_add(struct rounds *rounds, const struct survey *survey,
                const struct surveyed *member, bool skipped)
{
    struct visit *visits = arena_alloc(rounds->arena, (rounds->n + 1) * sizeof(*visits));

    for (size_t i = 0; i < rounds->n; i++) {
        visits[i] = rounds->visits[i];
    }
    visits[rounds->n++] = (struct visit){
        .id = member->id,
        .name = arena_text(rounds->arena, rounds_unique_name(survey, member)),
        .skipped = skipped};
    rounds->visits = visits;
}

const struct surveyed *rounds_find(const struct survey *survey, uint64_t id,
                                   const char *name)
{
    const struct surveyed *namesake = NULL;
    size_t n_namesakes = 0;

    for (size_t i = 0; i < survey->n; i++) {
        if (survey->members[i].id == id) {
            return &survey->members[i];
        }
        if (name[0] != '\0' && strcmp(survey->members[i].name, name) == 0) {
            namesake = &survey->members[i];
            n_namesakes++;
        }
    }
    return n_namesakes == 1 ? namesake : NULL;
}

const char *rounds_unique_name(const struct survey *survey, const struct surveyed *member)
{
    return rounds_find(survey, 0, member->name) == member ? member->name : "";
}

static const struct visit *find_visit(const struct rounds *rounds,
                                      const struct survey *survey,
                                      const struct surveyed *member)
{
    for (size_t i = 0; i < rounds->n; i++) {
        if (rounds_find(survey, rounds->visits[i].id, rounds->visits[i].name) == member) {
            return &rounds->visits[i];
        }
    }
    return NULL;
}

bool rounds_is_pending(const struct rounds *rounds, const struct survey *survey,
                       const struct surveyed *member)
{
    return find_visit(rounds, survey, member) == NULL;
}

/* Stopping an unhealthy member costs no vote, and the command may repair it. */
static int rank(const struct survey *survey, const struct surveyed *member)
{
    if (member == survey->leader) {
        return 3;
    }
    if (member->problem != NULL) {
        return 0;
    }
    return member->learner ? 1 : 2;
}

const struct surveyed *rounds_next(const struct rounds *rounds,
                                   const struct survey *survey)
{
    const struct surveyed *best = NULL;

    for (size_t i = 0; i < survey->n; i++) {
        const struct surveyed *member = &survey->members[i];

        if (rounds_is_pending(rounds, survey, member) &&
            (best == NULL || rank(survey, member) < rank(survey, best))) {
            best = member;
        }
    }
    return best;
}

size_t rounds_count_voters(const struct survey *survey)
{
    size_t n = 0;

    for (size_t i = 0; i < survey->n; i++) {
        n += !survey->members[i].learner;
    }
    return n;
}

static int check_quorum(const struct rounds *rounds, const struct survey *survey,
                        const struct surveyed *member, struct err *err)
{
    size_t voters = rounds_count_voters(survey);
    const struct surveyed *unhealthy = NULL;
    size_t left = 0;

    for (size_t i = 0; i < survey->n; i++) {
        const struct surveyed *other = &survey->members[i];

        if (other != member && !other->learner) {
            left += other->problem == NULL;
            unhealthy = other->problem != NULL ? other : unhealthy;
        }
    }
    if (left > voters / 2 || (unhealthy == NULL && rounds->allow_downtime)) {
        return 0;
    }
    if (unhealthy == NULL) {
        return err_set(err, ERR_REFUSED,
                       "a cluster of %s has no quorum while %s restarts; pass "
                       "--allow-downtime to accept that",
                       voters == 1 ? "one voter" : "two voters", member->label);
    }
    return err_set(err, ERR_REFUSED,
                   "the quorum would not survive without %s, because %s is unhealthy: %s",
                   member->label, unhealthy->label, unhealthy->problem);
}

int rounds_check(const struct rounds *rounds, const struct survey *survey,
                 const struct surveyed *member, struct err *err)
{
    if (survey->leader == NULL) {
        return err_set(err, ERR_REFUSED, "no leader responds; run kvctl doctor");
    }
    for (size_t i = 0; i < survey->n; i++) {
        const struct surveyed *other = &survey->members[i];
        const struct visit *visit = find_visit(rounds, survey, other);

        if (visit != NULL && !visit->skipped && other->problem != NULL) {
            return err_set(err, ERR_REFUSED, "%s has become unhealthy since its turn: %s",
                           other->label, other->problem);
        }
    }
    if (member != NULL && member->name[0] == '\0') {
        return err_set(err, ERR_REFUSED,
                       "member %s has never started; start it, remove it or --skip it",
                       member->label);
    }
    return member != NULL ? check_quorum(rounds, survey, member, err) : 0;
}

const struct surveyed *rounds_successor(const struct rounds *rounds,
                                        const struct survey *survey)
{
    const struct surveyed *best = NULL;

    for (size_t i = 0; i < survey->n; i++) {
        const struct surveyed *member = &survey->members[i];
        const struct visit *visit = find_visit(rounds, survey, member);

        if (member != survey->leader && !member->learner && member->problem == NULL &&
            (best == NULL || (visit != NULL && !visit->skipped))) {
            best = member;
        }
    }
    return best;
}
