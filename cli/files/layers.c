/* Lists the layers in turn, at the revision of the first. Then sorts all paths and keeps
 * the highest layer's file for each. Hidden files are read too, because a release's
 * checksum covers them. */
#include "cli/files/layers.h"

#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "base/mem.h"
#include "cli/files/file_modes.h"
#include "cli/files/folder_read.h"
#include "cli/files/folder_write.h"

#define HIDDEN SIZE_MAX /* a higher layer has a file of this path */

/* Orders by path, then by descending layer. */
static int compare_files(const void *a, const void *b)
{
    const struct layer_file *left = a;
    const struct layer_file *right = b;
    int order = slice_cmp(left->path, right->path);

    return order != 0 ? order
                      : (left->layer < right->layer) - (left->layer > right->layer);
}

static void merge(struct layers *layers)
{
    size_t total = 0;
    size_t n = 0;

    for (size_t i = 0; i < layers->n; i++) {
        total += layers->items[i].n;
    }
    layers->files = mem_alloc((total + 1) * sizeof(*layers->files));
    for (size_t i = 0; i < layers->n; i++) {
        for (size_t at = 0; at < layers->items[i].n; at++) {
            layers->files[n++] = (struct layer_file){
                .path = layers->items[i].paths[at], .layer = i, .at = at};
        }
    }
    qsort(layers->files, total, sizeof(*layers->files), compare_files);
    for (size_t i = 0; i < total; i++) {
        if (layers->n_files == 0 ||
            !slice_eq(layers->files[i].path, layers->files[layers->n_files - 1].path)) {
            layers->files[layers->n_files++] = layers->files[i];
        }
    }
}

/* A pointer that was written manually has no sum, but the note of its release has. A note
 * that is older than the files belongs to a deleted release of the same name. */
static void require_sum(struct export *ex)
{
    if (!export_sum_known(ex) && ex->manifest.revision >= ex->oldest) {
        ex->sum = ex->manifest.sum;
    }
}

static void open_modes(struct file_modes *modes, const struct export *ex)
{
    file_modes_open(modes, ex->manifest.modes);
    if (ex->modes_lost) {
        modes->others = FILE_MODE_PRIVATE;
    }
}

int layers_open(struct layers *layers, struct client *client,
                const struct layers_choice *choice, struct err *err)
{
    int rc = 0;

    *layers = (struct layers){0};
    if (choice->n == 0 || choice->n > LAYERS_MAX) {
        return err_set(err, ERR_INVALID, "%zu prefixes given; expected 1 to %d",
                       choice->n, LAYERS_MAX);
    }
    while (rc == 0 && layers->n < choice->n) {
        size_t i = layers->n++;
        struct export_choice one = {.prefix = choice->prefixes[i],
                                    .release_id = i == 0 ? choice->release_id : NULL,
                                    .rev = i == 0 ? choice->rev : layers->rev,
                                    .host = choice->host,
                                    .optional = i > 0};

        rc = export_open(&layers->items[i], client, &one, err);
        if (rc == 0 && choice->host != NULL) {
            require_sum(&layers->items[i]);
        }
        layers->rev = i == 0 ? layers->items[i].rev : layers->rev;
    }
    if (rc == 0) {
        merge(layers);
    }
    return rc;
}

int layers_open_folder(struct layers *layers, const char *folder, struct err *err)
{
    struct tree *tree = mem_zero(sizeof(*tree));
    int rc = tree_open(tree, folder, 0, err);

    *layers = (struct layers){0};
    if (rc != 0) {
        free(tree);
        return rc;
    }
    layers->directory = tree;
    layers->n_files = tree->n;
    layers->files = mem_alloc((tree->n + 1) * sizeof(*layers->files));
    for (size_t i = 0; i < tree->n; i++) {
        layers->files[i] =
            (struct layer_file){.path = slice_str(tree->files[i].path), .at = i};
    }
    return 0;
}

void layers_close(struct layers *layers)
{
    if (layers->directory != NULL) {
        tree_close(layers->directory);
        free(layers->directory);
    }
    for (size_t i = 0; i < layers->n; i++) {
        export_close(&layers->items[i]);
    }
    free(layers->files);
    *layers = (struct layers){0};
}

/* ---- reading ---- */

struct reading {
    struct layers *layers;
    layers_cb each;
    void *owner;
    struct file_modes modes; /* of the current layer */
    size_t *files;           /* index of each of its files in layers->files, or HIDDEN */
};

static int on_file(void *owner, size_t at, struct slice bytes, const uint8_t *hash,
                   struct err *err)
{
    struct reading *reading = owner;
    size_t i = reading->files[at];
    struct layer_content content = {.i = i, .bytes = bytes, .hash = hash};

    if (i == HIDDEN) {
        return 0;
    }
    reading->layers->bytes += bytes.len;
    content.mode = file_modes_get(&reading->modes, reading->layers->files[i].path);
    return reading->each(reading->owner, &content, err);
}

static int read_layer(struct reading *reading, size_t layer, struct err *err)
{
    struct layers *layers = reading->layers;
    struct export *ex = &layers->items[layer];
    int rc;

    reading->files = mem_alloc((ex->n + 1) * sizeof(*reading->files));
    for (size_t at = 0; at < ex->n; at++) {
        reading->files[at] = HIDDEN;
    }
    for (size_t i = 0; i < layers->n_files; i++) {
        if (layers->files[i].layer == layer) {
            reading->files[layers->files[i].at] = i;
        }
    }
    open_modes(&reading->modes, ex);
    rc = export_read(ex, on_file, reading, err);
    file_modes_close(&reading->modes);
    free(reading->files);
    return rc;
}

static int read_directory_file(const struct layers *layers, size_t i, layers_cb each,
                               void *owner, struct err *err)
{
    const struct tree *tree = layers->directory;
    const struct tree_file *file = &tree->files[layers->files[i].at];
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    struct layer_content content = {.i = i};
    uint8_t hash[RELEASE_SUM_BYTES];
    int rc = tree_read(tree, file, &arena, &content.bytes, err);

    if (rc == 0) {
        release_sum_hash(content.bytes, hash);
        content.hash = hash;
        content.mode = file->mode;
        rc = each(owner, &content, err);
    }
    arena_close(&arena);
    return rc;
}

int layers_read(struct layers *layers, layers_cb each, void *owner, struct err *err)
{
    struct reading reading = {.layers = layers, .each = each, .owner = owner};
    int rc = 0;

    layers->bytes = 0;
    for (size_t i = 0; rc == 0 && layers->directory != NULL && i < layers->n_files; i++) {
        rc = read_directory_file(layers, i, each, owner, err);
    }
    for (size_t i = 0; rc == 0 && i < layers->n; i++) {
        rc = layers->items[i].n > 0 ? read_layer(&reading, i, err) : 0;
    }
    return rc;
}

/* ---- digest ---- */

/* Returns the only layer that has files, or NULL. */
static const struct export *only_layer(const struct layers *layers)
{
    const struct export *only = NULL;

    for (size_t i = 0; i < layers->n; i++) {
        if (layers->items[i].n > 0) {
            if (only != NULL) {
                return NULL;
            }
            only = &layers->items[i];
        }
    }
    return only;
}

bool layers_digest_known(const struct layers *layers)
{
    const struct export *only = only_layer(layers);

    return only != NULL && export_sum_known(only);
}

/* Files arrive layer by layer, but are digested in path order. */
struct hashed {
    uint8_t hash[RELEASE_SUM_BYTES];
    mode_t mode;
};

static int keep_hash(void *owner, const struct layer_content *content, struct err *err)
{
    struct hashed *hashed = (struct hashed *)owner + content->i;

    (void)err;
    memcpy(hashed->hash, content->hash, sizeof(hashed->hash));
    hashed->mode = content->mode;
    return 0;
}

static int digest_contents(struct layers *layers, mode_t umask,
                           struct file_digest *digest, struct err *err)
{
    struct hashed *hashed = mem_zero((layers->n_files + 1) * sizeof(*hashed));
    int rc = layers_read(layers, keep_hash, hashed, err);
    struct file_digester digester;

    file_digest_begin(&digester);
    for (size_t i = 0; i < layers->n_files; i++) {
        release_sum_add_hash(&digester.sum, layers->files[i].path, hashed[i].hash);
        file_digest_add_mode(&digester, layers->files[i].path, hashed[i].mode & ~umask);
    }
    file_digest_end(&digester, digest);
    free(hashed);
    return rc;
}

int layers_digest(struct layers *layers, mode_t umask, struct file_digest *digest,
                  struct err *err)
{
    const struct export *only = only_layer(layers);
    struct file_digester digester;
    struct file_modes modes;

    if (!layers_digest_known(layers)) {
        return digest_contents(layers, umask, digest, err);
    }
    open_modes(&modes, only);
    file_digest_begin(&digester);
    for (size_t i = 0; i < only->n; i++) {
        file_digest_add_mode(&digester, only->paths[i],
                             file_modes_get(&modes, only->paths[i]) & ~umask);
    }
    file_digest_end(&digester, digest);
    file_modes_close(&modes);
    memcpy(digest->sum, only->sum.ptr, only->sum.len);
    return 0;
}
