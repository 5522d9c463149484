/* The switch log is the authority, because release editors cannot write to it. */
#include "cli/release/rollback.h"

static const struct release_info *usable(const struct catalog *catalog, struct slice id,
                                         struct slice current, bool skip_rejected)
{
    const struct release_info *info = id.len > 0 ? catalog_get(catalog, id) : NULL;
    struct release_outcome outcome = catalog_outcome(catalog, id);

    if (skip_rejected && outcome.rejected > 0 && outcome.ran <= 0) {
        return NULL;
    }
    return info != NULL && !slice_eq(id, current) && catalog_is_complete(info) &&
                   catalog_find_rollback(&catalog->pointers, id) == NULL
               ? info
               : NULL;
}

/* The sum with which a release was last recorded as current. */
static struct slice recorded_sum(const struct release_pointers *pointers, struct slice id)
{
    for (size_t i = 0; i < pointers->n_log; i++) {
        for (size_t j = 0; j < pointers->log[i].n_after; j++) {
            const struct release_pointer *after = &pointers->log[i].after[j];

            if (after->who.len == 0 && slice_eq(after->name.id, id)) {
                return after->name.sum;
            }
        }
    }
    return slice_of(NULL, 0);
}

struct rollback_target rollback_target(const struct catalog *catalog, bool skip_rejected)
{
    const struct release_pointers *pointers = &catalog->pointers;
    struct slice id = release_id_of(&pointers->layout, pointers->layout.pointer);
    const struct release_info *current = catalog_get(catalog, id);
    struct rollback_target target = {0};

    for (size_t i = 0; target.info == NULL && i < pointers->n_log; i++) {
        const struct release_switch *done = &pointers->log[i];

        for (size_t j = 0; target.info == NULL && j < done->n_steps; j++) {
            const struct release_step *step = &done->steps[j];

            if (step->who.len == 0) {
                const struct release_info *to =
                    usable(catalog, step->to, id, skip_rejected);

                target.info =
                    to != NULL ? to : usable(catalog, step->from, id, skip_rejected);
                target.seen = done->rev;
            }
        }
    }
    /* Only without a recorded switch does the manifest name the predecessor. */
    if (target.info == NULL && current != NULL && recorded_sum(pointers, id).len == 0) {
        target.info = usable(catalog, current->manifest.from, id, skip_rejected);
        target.seen = pointers->layout.pointer_rev;
    }
    if (target.info != NULL) {
        target.sum = recorded_sum(pointers, target.info->id);
    }
    return target;
}

bool rollback_is_intact(const struct rollback_target *target, struct slice sum)
{
    return target->sum.len > 0 ? slice_eq(target->sum, sum)
                               : target->info->changed <= target->seen;
}
