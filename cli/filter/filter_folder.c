/* Computes all output names first, then filters each file as it is read. */
#include "cli/filter/filter_folder.h"

#include <stdlib.h>

#include "base/mem.h"
#include "cli/files/folder_write.h"
#include "cli/print/progress.h"
#include "cli/print/quote.h"

#define HIDDEN     SIZE_MAX /* another file has the same output name */
#define PATH_SHOWN 200

struct named {
    struct slice name;
    size_t layer;
    size_t file;
};

struct writing {
    struct filter *filter;
    const struct layers *layers;
    struct slice *names; /* in bytewise order */
    size_t n;
    size_t *indexes; /* index of each file in names, or HIDDEN */
    struct tree_writer *writer;
    struct progress progress;
    struct filter_written *written;
};

/* Orders by name, then by descending layer. */
static int compare_names(const void *a, const void *b)
{
    const struct named *left = a;
    const struct named *right = b;
    int order = slice_cmp(left->name, right->name);

    return order != 0 ? order
                      : (left->layer < right->layer) - (left->layer > right->layer);
}

static int refuse_collision(const struct layer_file *a, const struct layer_file *b,
                            struct err *err)
{
    char *first = plain_text(a->path, PATH_SHOWN);
    char *second = plain_text(b->path, PATH_SHOWN);
    int rc =
        err_set(err, ERR_INVALID, "%s and %s would become the same file", first, second);

    free(first);
    free(second);
    return rc;
}

static int assign_names(struct writing *w, struct named *names, struct err *err)
{
    const struct named *last = NULL; /* last file that was kept */

    for (size_t i = 0; i < w->layers->n_files; i++) {
        const struct named *this = &names[i];

        if (last != NULL && slice_eq(last->name, this->name)) {
            if (last->layer == this->layer) {
                return refuse_collision(&w->layers->files[last->file],
                                        &w->layers->files[this->file], err);
            }
            w->indexes[this->file] = HIDDEN;
            continue;
        }
        last = this;
        w->indexes[this->file] = w->n;
        w->names[w->n++] = this->name;
    }
    return 0;
}

static int find_names(struct writing *w, struct err *err)
{
    size_t n = w->layers->n_files;
    struct named *names = mem_alloc((n + 1) * sizeof(*names));
    int rc;

    w->names = mem_alloc((n + 1) * sizeof(*w->names));
    w->indexes = mem_alloc((n + 1) * sizeof(*w->indexes));
    for (size_t i = 0; i < n; i++) {
        const struct layer_file *file = &w->layers->files[i];

        names[i] = (struct named){filter_name(w->filter, file->path), file->layer, i};
    }
    qsort(names, n, sizeof(*names), compare_names);
    rc = assign_names(w, names, err);
    free(names);
    return rc;
}

int filter_choose(struct filter *filter, struct layers *layers, struct err *err)
{
    struct writing w = {.filter = filter, .layers = layers};
    int rc = find_names(&w, err);
    size_t n = 0;

    for (size_t i = 0; rc == 0 && i < layers->n_files; i++) {
        if (w.indexes[i] != HIDDEN) {
            layers->files[n++] = layers->files[i];
        }
    }
    layers->n_files = rc == 0 ? n : layers->n_files;
    free(w.names);
    free(w.indexes);
    return rc;
}

int filter_check_names(struct filter *filter, const struct slice *paths, size_t n,
                       struct err *err)
{
    struct layers layers = {.files = mem_zero((n + 1) * sizeof(*layers.files)),
                            .n_files = n};
    struct writing w = {.filter = filter, .layers = &layers};
    int rc = tree_paths_check(paths, n, err);

    for (size_t i = 0; i < n; i++) {
        layers.files[i].path = paths[i];
    }
    if (rc == 0) {
        rc = find_names(&w, err);
    }
    if (rc == 0) {
        rc = tree_paths_check(w.names, w.n, err);
    }
    free(w.names);
    free(w.indexes);
    free(layers.files);
    return rc;
}

static int write_file(void *owner, const struct layer_content *content, struct err *err)
{
    struct writing *w = owner;
    struct filter_file file = {.path = w->layers->files[content->i].path,
                               .content = content->bytes,
                               .mode = content->mode};
    int rc;

    if (w->indexes[content->i] == HIDDEN) {
        return 0;
    }
    rc = filter_apply(w->filter, &file, err);
    if (rc != 0) {
        return rc;
    }
    w->written->bytes += file.content.len;
    progress_show(&w->progress, ++w->written->files);
    return tree_writer_add(w->writer, w->indexes[content->i], file.content, file.mode,
                           err);
}

int filter_write(struct filter *filter, struct layers *layers, const char *folder,
                 bool overwrite, struct filter_written *written, struct err *err)
{
    struct writing w = {.filter = filter, .layers = layers, .written = written};
    int rc = find_names(&w, err);

    *written = (struct filter_written){0};
    rc = rc == 0 ? tree_writer_open(folder, w.names, w.n, overwrite, &w.writer, err) : rc;
    if (rc == 0) {
        progress_start(&w.progress, "reading", w.n);
        rc = layers_read(layers, write_file, &w, err);
        progress_stop(&w.progress);
        rc = rc == 0 ? tree_writer_commit(w.writer, err) : rc;
        tree_writer_close(w.writer);
    }
    free(w.names);
    free(w.indexes);
    return rc;
}
