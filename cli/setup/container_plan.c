#include "cli/setup/container_plan.h"

#include "base/check.h"

/* clang-format off */
#define ALWAYS(duty) {duty, duty, duty, duty, duty, duty, duty, duty, duty, duty}

/* Such a volume has no member key, so no cluster can have removed it. */
#define WITHOUT_DATA(if_all_are_empty) {             \
    [OUTLOOK_REMOVED]    = WAIT_FOR_PROOF,           \
    [OUTLOOK_SEVERAL]    = WAIT_FOR_ONE_CLUSTER,     \
    [OUTLOOK_QUORUM]     = DUTY_JOIN,                \
    [OUTLOOK_SETUP]      = WAIT_FOR_OTHER,           \
    [OUTLOOK_NO_QUORUM]  = WAIT_FOR_QUORUM,          \
    [OUTLOOK_UNVERIFIED] = WAIT_FOR_PROOF,           \
    [OUTLOOK_FILES]      = WAIT_FOR_OTHER,           \
    [OUTLOOK_SILENT]     = WAIT_FOR_RESPONSE,        \
    [OUTLOOK_BACKUPS]    = WAIT_FOR_RESTORE,         \
    [OUTLOOK_EMPTY]      = (if_all_are_empty)}

static const enum container_duty duties[N_VOLUME_STATES][N_OUTLOOKS] = {
    [CONTAINER_EMPTY]       = WITHOUT_DATA(WAIT_FOR_INIT),
    [CONTAINER_BACKUPS]     = WITHOUT_DATA(WAIT_FOR_RESTORE),
    [CONTAINER_JOINING]     = WITHOUT_DATA(WAIT_FOR_RESTORE),
    [CONTAINER_MEMBER]      = {DUTY_RETIRE, DUTY_RUN, DUTY_RUN, DUTY_RUN, DUTY_RUN,
                               DUTY_RUN, DUTY_RUN, DUTY_RUN, DUTY_RUN, DUTY_RUN},
    [CONTAINER_FORMER]      = ALWAYS(WAIT_AS_FORMER),
    [CONTAINER_SETUP]       = ALWAYS(WAIT_FOR_SETUP),
    [CONTAINER_INTERRUPTED] = ALWAYS(WAIT_FOR_REPETITION),
    [CONTAINER_UNUSABLE]    = ALWAYS(WAIT_AS_UNUSABLE),
};

#define YES   CONSENT_YES
#define FORCE CONSENT_FORCE
#define NO    CONSENT_NO

static const struct {
    enum container_outlook outlook;
    enum container_consent create, restore, survivor;
} by_other[N_CONTAINER_STATES] = {
    [CONTAINER_EMPTY]       = {OUTLOOK_EMPTY,      YES,   YES,   YES},
    [CONTAINER_BACKUPS]     = {OUTLOOK_BACKUPS,    FORCE, YES,   YES},
    [CONTAINER_JOINING]     = {OUTLOOK_BACKUPS,    NO,    YES,   YES},
    [CONTAINER_MEMBER]      = {OUTLOOK_NO_QUORUM,  NO,    FORCE, FORCE},
    [CONTAINER_FORMER]      = {OUTLOOK_BACKUPS,    NO,    YES,   YES},
    [CONTAINER_SETUP]       = {OUTLOOK_SETUP,      NO,    NO,    NO},
    [CONTAINER_INTERRUPTED] = {OUTLOOK_FILES,      NO,    FORCE, FORCE},
    [CONTAINER_UNUSABLE]    = {OUTLOOK_FILES,      NO,    YES,   YES},
    [CONTAINER_RUNNING]     = {OUTLOOK_NO_QUORUM,  NO,    FORCE, FORCE},
    [CONTAINER_QUORUM]      = {OUTLOOK_QUORUM,     NO,    NO,    NO},
    [CONTAINER_UNVERIFIED]  = {OUTLOOK_UNVERIFIED, NO,    FORCE, FORCE},
    [CONTAINER_SILENT]      = {OUTLOOK_SILENT,     FORCE, YES,   YES},
};
/* clang-format on */

enum container_outlook container_plan_outlook(const struct sighting *others, size_t n,
                                              const struct sighting **cause)
{
    enum container_outlook outlook = OUTLOOK_EMPTY;
    uint64_t cluster_id = 0;

    *cause = NULL;
    for (size_t i = 0; i < n; i++) {
        const struct sighting *other = &others[i];
        enum container_outlook one = by_other[other->state].outlook;

        if (other->is_removed) {
            one = OUTLOOK_REMOVED;
        } else if (cluster_id != 0 && other->cluster_id != 0 &&
                   other->cluster_id != cluster_id) {
            one = OUTLOOK_SEVERAL;
        }
        cluster_id = cluster_id != 0 ? cluster_id : other->cluster_id;
        if (*cause == NULL || one < outlook) {
            outlook = one;
            *cause = other;
        }
    }
    return outlook;
}

enum container_duty container_plan_duty(enum container_state volume,
                                        enum container_outlook outlook)
{
    CHECK(volume < N_VOLUME_STATES);
    CHECK(outlook < N_OUTLOOKS);
    CHECK(duties[volume][outlook] != DUTY_INVALID);
    return duties[volume][outlook];
}

bool container_plan_asks(enum container_state volume)
{
    return container_plan_duty(volume, OUTLOOK_REMOVED) !=
           container_plan_duty(volume, OUTLOOK_QUORUM);
}

static bool is_rival(const struct sighting *other, uint64_t own)
{
    return own != 0 && other->state == CONTAINER_QUORUM && other->cluster_id != own;
}

const struct sighting *container_plan_rival(const struct sighting *others, size_t n,
                                            uint64_t own)
{
    for (size_t i = 0; i < n; i++) {
        if (is_rival(&others[i], own)) {
            return &others[i];
        }
    }
    return NULL;
}

bool container_plan_yields(const struct sighting *others, size_t n, uint64_t own,
                           uint64_t predecessor, bool has_yielded)
{
    bool yields = has_yielded;

    for (size_t i = 0; i < n; i++) {
        if (others[i].cluster_id == own) {
            return false;
        }
        yields |= is_rival(&others[i], own) && others[i].cluster_id != predecessor;
    }
    return yields;
}

/* Two containers with different lists might each ask only a part of the others. */
enum container_consent container_plan_consent(enum setup_goal goal,
                                              const struct sighting *other)
{
    CHECK(goal != GOAL_JOIN);
    CHECK(other->state < N_CONTAINER_STATES);
    if (goal == GOAL_CREATE) {
        return other->has_other_list ? CONSENT_NO : by_other[other->state].create;
    }
    if (goal == GOAL_SURVIVOR && other->is_compared &&
        (other->state == CONTAINER_MEMBER || other->state == CONTAINER_RUNNING ||
         other->state == CONTAINER_UNVERIFIED)) {
        return CONSENT_YES;
    }
    return goal == GOAL_RESTORE ? by_other[other->state].restore
                                : by_other[other->state].survivor;
}
