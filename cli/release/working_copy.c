/* Lists the directory and compares each file that the new release lacks with the release
 * named by the marker. A file is removed only while the cluster still has its content. */
#include "cli/release/working_copy.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/mem.h"
#include "cli/files/copy_mark.h"
#include "cli/release/catalog.h"
#include "cli/release/files.h"

#define EXTRAS_NAMED 20

struct refresh {
    struct tree tree;
    struct file_source old; /* the previous release, read in step with the tree */
    bool old_lost;          /* it was deleted, so any extra file may have been in it */
    bool overwrite;
    size_t extras;
    size_t
        suspects; /* extra files that were, or may have been, deleted from the release */
};

static int by_path(const void *a, const void *b)
{
    return slice_cmp(*(const struct slice *)a, *(const struct slice *)b);
}

/* Removes a file if it has this content and no symbolic link leads to it. */
static bool remove_unmodified(const struct tree *tree, const struct tree_file *file,
                              struct slice released)
{
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    char *root = realpath(tree->name, NULL);
    char *path = mem_printf("%s/%s", root != NULL ? root : tree->name, file->path);
    char *real = realpath(path, NULL);
    struct slice content;
    bool removed = real != NULL && strcmp(real, path) == 0 &&
                   tree_read(tree, file, &arena, &content, NULL) == 0 &&
                   slice_eq(content, released) && unlink(path) == 0;

    free(real);
    free(path);
    free(root);
    arena_close(&arena);
    return removed;
}

static int handle_extra(struct refresh *refresh, const struct tree_file *file,
                        struct err *err)
{
    const struct file_item *old = &refresh->old.item;
    struct slice path = slice_str(file->path);
    char *name;
    bool deleted;

    while (old->path.ptr != NULL && slice_cmp(old->path, path) < 0) {
        int rc = file_source_next(&refresh->old, err);

        if (rc != 0) {
            return rc;
        }
    }
    deleted = old->path.ptr != NULL && slice_eq(old->path, path);
    name = tree_path_text(&refresh->tree, file->path);
    if (deleted && refresh->overwrite &&
        remove_unmodified(&refresh->tree, file, old->content)) {
        fprintf(stderr, "removed %s, which was deleted from the release\n", name);
    } else if (deleted) {
        fprintf(stderr, "warning: kept %s, which was deleted from the release\n", name);
        refresh->suspects++;
    } else {
        refresh->suspects += refresh->old_lost;
        if (++refresh->extras <= EXTRAS_NAMED) {
            fprintf(stderr, "warning: %s is not in the release\n", name);
        }
    }
    free(name);
    return 0;
}

static int handle_extras(struct refresh *refresh, const struct export *release,
                         struct err *err)
{
    int rc = file_source_next(&refresh->old, err);

    for (size_t i = 0; rc == 0 && i < refresh->tree.n; i++) {
        struct slice path = slice_str(refresh->tree.files[i].path);

        if (bsearch(&path, release->paths, release->n, sizeof(path), by_path) == NULL) {
            rc = handle_extra(refresh, &refresh->tree.files[i], err);
        }
    }
    if (refresh->extras > EXTRAS_NAMED) {
        fprintf(stderr, "warning: %zu more files are not in the release\n",
                refresh->extras - EXTRAS_NAMED);
    }
    return rc;
}

int working_copy_update(struct client *client, const struct export *release,
                        const char *prefix, const char *directory, bool overwrite,
                        struct err *err)
{
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    struct release_pointers now = {.layout = release->layout};
    struct slice id = release_id_of(&release->layout, release->base);
    struct slice old_id = copy_mark_read(directory, prefix, &arena);
    bool moved = old_id.len > 0 && !slice_eq(old_id, id);
    struct refresh refresh = {.overwrite = overwrite};
    struct release_info old;
    struct err why;
    int rc = moved ? catalog_read_one(client, &now, old_id, &arena, &old, err) : 0;

    file_source_empty(&refresh.old);
    if (rc == 0 && moved) {
        refresh.old_lost = !catalog_is_complete(&old);
        file_source_release(&refresh.old, client, old.prefix, old.manifest.modes, 0);
    }
    if (rc == 0 && (moved || overwrite || copy_mark_is_filtered(directory))) {
        if (tree_open(&refresh.tree, directory, TREE_NO_GIT | TREE_FOLLOW, &why) == 0) {
            rc = handle_extras(&refresh, release, err);
            tree_close(&refresh.tree);
            if (rc == 0 && refresh.extras + refresh.suspects == 0) {
                copy_mark_set_filtered(directory, false);
            }
        } else if (moved) {
            fprintf(stderr, "warning: cannot look for deleted files: %s\n", why.text);
            refresh.suspects++;
        }
    }
    if (rc == 0 && refresh.suspects > 0) {
        fputs("warning: import will reject this directory; remove these files and export "
              "again, or keep them with import --onto current\n",
              stderr);
    } else if (rc == 0 && copy_mark_write(directory, prefix, id, &why) != 0) {
        fprintf(stderr, "%s\n", why.text);
    }
    file_source_close(&refresh.old);
    arena_close(&arena);
    return rc;
}
