/* The note beside the folder says what it holds; the folder itself is hashed, so that a
 * new start neither replaces what is still right nor trusts what somebody has changed. */
#include "cli/files/config_install.h"

#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/limits.h"
#include "cli/files/copy_mark.h"
#include "cli/files/folder_read.h"
#include "cli/files/layout.h"

/* A folder to which a program has added a link or a socket has no digest, but is usable.
 */
static void read_version(struct config_version *version, const char *folder,
                         const char *mark)
{
    config_note_take(version, folder_swap_note(mark));
    version->known = access(folder, F_OK) == 0;
    if (file_digest_of_folder(folder, &version->digest) != 0) {
        version->digest = (struct file_digest){0};
    }
}

int config_place_open(struct config_place *place, const char *folder, bool adopt,
                      struct err *err)
{
    int rc;

    *place = (struct config_place){0};
    if (folder == NULL) {
        return 0;
    }
    rc = folder_swap_open(&place->swap, folder, adopt, err);
    if (rc == 0 && folder_swap_has_last(&place->swap)) {
        read_version(&place->now, place->swap.folder, place->swap.mark);
        read_version(&place->last, place->swap.last, place->swap.last_mark);
        place->may_go_back = place->last.known;
    }
    return rc;
}

/* What the mark of an export says; false: there is none. */
static bool read_export(struct config_version *version, const char *folder,
                        const char *const *prefixes, size_t n)
{
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};

    for (size_t i = 0; i < n; i++) {
        struct slice id = copy_mark_read(folder, prefixes[i], &arena);

        if (id.len > 0) {
            struct config_layer *layer = &version->layers[version->n++];
            struct layout layout;
            struct slice base;

            layout_name(&layout, prefixes[i], &arena);
            base = layout_release(&layout, id, &arena);
            snprintf(layer->base, sizeof(layer->base), "%.*s", (int)base.len,
                     (const char *)base.ptr);
        }
    }
    arena_close(&arena);
    return version->n > 0;
}

static bool has_files(const char *folder)
{
    struct tree tree;
    bool has = tree_open(&tree, folder, 0, NULL) == 0;

    if (has) {
        has = tree.n > 0;
        tree_close(&tree);
    }
    return has;
}

int config_place_open_backup(struct config_place *place, const char *folder,
                             const char *const *prefixes, size_t n, bool adopt,
                             struct err *err)
{
    struct config_version version = {0};
    bool exported = folder != NULL && read_export(&version, folder, prefixes, n);
    int rc = config_place_open(place, folder, adopt || exported, err);

    if (rc == 0 && folder != NULL && !folder_swap_has_last(&place->swap) &&
        has_files(folder)) {
        place->now = version;
        place->now.known = file_digest_of_folder(folder, &place->now.digest) == 0;
        place->exported = true;
    }
    return rc;
}

void config_place_close(struct config_place *place)
{
    folder_swap_close(&place->swap);
}

bool config_place_has_copy(const struct config_place *place, int64_t *age_ms)
{
    struct stat st;

    if (place->swap.folder == NULL ||
        (!place->exported && !folder_swap_has_last(&place->swap)) ||
        stat(place->exported ? place->swap.folder : place->swap.mark, &st) != 0) {
        return false;
    }
    *age_ms = (time(NULL) - st.st_mtime) * 1000;
    return true;
}

int config_place_take(struct config_place *place, const struct config_version *next,
                      bool proven, struct err *err)
{
    if (place->swap.folder != NULL) {
        char *note = config_note(next);
        int rc = folder_swap_commit(&place->swap, note, err);

        free(note);
        if (rc != 0 && place->may_go_back) {
            config_place_relabel(place, &place->now, NULL);
        }
        if (rc != 0) {
            return rc;
        }
        if (!place->may_go_back) {
            place->last = place->now;
            place->may_go_back = proven;
        }
        if (!proven) {
            config_place_settle(place);
        }
    }
    place->now = *next;
    place->exported = false;
    return 0;
}

int config_place_relabel(struct config_place *place, const struct config_version *version,
                         struct err *err)
{
    char *note = config_note(version);
    int rc =
        place->swap.folder != NULL ? folder_swap_relabel(&place->swap, note, err) : 0;

    free(note);
    place->now = *version;
    return rc;
}

void config_place_settle(struct config_place *place)
{
    if (place->swap.folder != NULL) {
        folder_swap_settle(&place->swap);
    }
    place->may_go_back = false;
}

int config_place_back(struct config_place *place, struct err *err)
{
    int rc = folder_swap_back(&place->swap, err);

    place->now = place->last;
    place->may_go_back = false;
    return rc;
}
