/* The files are written as export writes them, at the catalog's revision. */
#include "cli/release/staging.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "cli/errors.h"
#include "cli/files/folder_swap.h"
#include "cli/files/layers.h"
#include "cli/filter/layers_write.h"
#include "cli/release/switching.h"
#include "cli/release/verify.h"

int staging_directory(char **path, struct err *err)
{
    const char *parent = getenv("TMPDIR");
    char *name;

    parent = parent != NULL && *parent != '\0' ? parent : "/tmp";
    name = mem_printf("%s/kvctl-XXXXXX", parent);
    if (mkdtemp(name) == NULL) {
        err_set(err, ERR_IO, "create a directory in %s: %s", parent, strerror(errno));
        free(name);
        return ERR_IO;
    }
    *path = name;
    return 0;
}

int staging_open(struct staging *staging, const struct catalog *catalog,
                 const char *prefix, const struct release_info *info, struct arena *arena,
                 struct err *err)
{
    struct layers_choice choice = {.prefixes = &prefix,
                                   .n = 1,
                                   .release_id = slice_text(info->id, arena),
                                   .rev = catalog->pointers.revision};
    struct layers layers;
    struct slice sum;
    mode_t mask;
    int rc = verify_release(catalog->client, &catalog->pointers, info, arena, &sum, err);

    *staging = (struct staging){0};
    if (rc == 0 && !info->manifest.valid) {
        char *id = switching_id_text(info->id);

        rc =
            err_set(err, ERR_DAMAGED,
                    "%s has no valid manifest, so its file modes are unknown; export it, "
                    "set the modes and import it",
                    id);
        free(id);
    }
    rc = rc == 0 ? staging_directory(&staging->root, err) : rc;
    if (rc != 0) {
        return rc;
    }
    staging->files = mem_printf("%s/release", staging->root);
    rc = layers_open(&layers, catalog->client, &choice, err);
    mask = umask(S_IWGRP | S_IWOTH); /* a stricter one would make every file private */
    rc = rc == 0 ? layers_write(&layers, staging->files, false, err) : rc;
    umask(mask);
    layers_close(&layers);
    return rc;
}

void staging_close(struct staging *staging)
{
    if (staging->root != NULL) {
        folder_remove(staging->root);
    }
    free(staging->root);
    free(staging->files);
    *staging = (struct staging){0};
}
