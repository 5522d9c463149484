#include "cli/filter/layers_write.h"

#include <stdlib.h>

#include "base/mem.h"
#include "cli/files/folder_write.h"
#include "cli/print/progress.h"

struct writing {
    struct tree_writer *writer;
    struct progress progress;
    size_t n; /* files so far */
};

static int write_file(void *owner, const struct layer_content *content, struct err *err)
{
    struct writing *w = owner;

    progress_show(&w->progress, ++w->n);
    return tree_writer_add(w->writer, content->i, content->bytes, content->mode, err);
}

int layers_write(struct layers *layers, const char *folder, bool overwrite,
                 struct err *err)
{
    struct slice *paths = mem_alloc((layers->n_files + 1) * sizeof(*paths));
    struct writing w = {0};
    int rc;

    for (size_t i = 0; i < layers->n_files; i++) {
        paths[i] = layers->files[i].path;
    }
    rc = tree_writer_open(folder, paths, layers->n_files, overwrite, &w.writer, err);
    if (rc == 0) {
        progress_start(&w.progress, "reading", layers->n_files);
        rc = layers_read(layers, write_file, &w, err);
        progress_stop(&w.progress);
        rc = rc == 0 ? tree_writer_commit(w.writer, err) : rc;
        tree_writer_close(w.writer);
    }
    free(paths);
    return rc;
}
