/* A release has two recorded sums: one in its manifest, which any editor can rewrite, and
 * one in the switch record, which hosts check. Both must match the files. */
#include "cli/release/verify.h"

#include <inttypes.h>
#include <stdlib.h>

#include "cli/errors.h"
#include "cli/release/files.h"
#include "cli/release/switching.h"

static bool contradicts(struct slice recorded, struct slice sum)
{
    return recorded.len > 0 && !slice_eq(recorded, sum);
}

static bool is_modified(const struct release_pointers *pointers,
                        const struct release_info *info, struct slice sum)
{
    for (size_t i = 0; i < pointers->n; i++) {
        const struct release_name *live = &pointers->items[i].name;

        if (slice_eq(live->id, info->id) && contradicts(live->sum, sum)) {
            return true;
        }
    }
    return contradicts(info->manifest.sum, sum);
}

int verify_release(struct client *client, const struct release_pointers *pointers,
                   const struct release_info *info, struct arena *arena,
                   struct slice *sum, struct err *err)
{
    char *id = switching_id_text(info->id);
    int rc;

    if (catalog_is_complete(info)) {
        rc = contents_sum(client, info->prefix, pointers->revision, arena, sum, err);
    } else if (info->manifest.files == 0) {
        rc = err_set(err, ERR_DAMAGED, "%s has no files", id);
    } else {
        rc = err_set(err, ERR_DAMAGED,
                     "%s is not finished: %zu of %" PRId64 " files are stored", id,
                     info->files, info->manifest.files);
    }
    if (rc == 0 && is_modified(pointers, info, *sum)) {
        rc = err_set(
            err, ERR_DAMAGED,
            "the files of %s were changed after it was stored; import them again", id);
    }
    free(id);
    return rc;
}

int verify_id(struct client *client, const struct release_pointers *pointers,
              struct slice id, struct arena *arena, struct err *err)
{
    struct release_info info;
    struct slice sum;
    int rc = catalog_read_one(client, pointers, id, arena, &info, err);

    return rc == 0 ? verify_release(client, pointers, &info, arena, &sum, err) : rc;
}

/* True if no file was written after the manifest, or after a switch verified the sum. */
static bool is_untouched(const struct release_pointers *pointers,
                         const struct release_info *info)
{
    for (size_t i = 0; i < pointers->n_log; i++) {
        const struct release_switch *done = &pointers->log[i];

        for (size_t j = 0; j < done->n_steps; j++) {
            if (slice_eq(done->steps[j].to, info->id) && info->changed <= done->rev) {
                return true;
            }
        }
    }
    return info->changed <= info->manifest.revision;
}

int verify_modified(const struct catalog *catalog, const struct release_info *info,
                    struct arena *arena, bool *modified, struct err *err)
{
    const struct release_pointers *pointers = &catalog->pointers;
    struct slice sum;
    int rc;

    *modified = false;
    if (!catalog_is_complete(info) ||
        (!catalog_is_live(pointers, info->id) &&
         (info->manifest.sum.len == 0 || is_untouched(pointers, info)))) {
        return 0;
    }
    rc = verify_release(catalog->client, pointers, info, arena, &sum, err);
    *modified = rc == ERR_DAMAGED;
    return *modified ? 0 : rc;
}
