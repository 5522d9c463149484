/* One struct holds the files, an arena with their bytes, and the reference count. The
 * digest omits modes, which programs that read from memory do not see. */
#include "cli/files/memory_files.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "base/mem.h"
#include "cli/files/folder_write.h"

struct shared_files {
    atomic_size_t refs;
    struct kvd_files files;
    struct kvd_file *items;
    mode_t *modes;
    struct arena arena;
};

static struct shared_files *shared_of(const struct kvd_files *files)
{
    return container_of((struct kvd_files *)files, struct shared_files, files);
}

/* Returns "v1", or "v1 v3" for two layers. */
static const char *releases_of(const struct config_version *version, struct arena *arena)
{
    char *ids = config_ids(version);
    const char *text = arena_text(arena, ids);

    free(ids);
    return text;
}

static struct shared_files *new_shared(size_t n, const struct config_version *version)
{
    struct shared_files *shared = mem_zero(sizeof(*shared));

    arena_init(&shared->arena, LIMIT_CLIENT_ARENA);
    shared->refs = 1;
    shared->items = mem_zero((n + 1) * sizeof(*shared->items));
    shared->modes = mem_zero((n + 1) * sizeof(*shared->modes));
    shared->files = (struct kvd_files){.revision = version->revision,
                                       .release = releases_of(version, &shared->arena),
                                       .files = shared->items,
                                       .n_files = n};
    return shared;
}

static int copy_file(struct shared_files *shared, size_t i, struct slice path,
                     struct slice content, mode_t mode, struct err *err)
{
    char *text;

    if (shared->arena.used + path.len + content.len > LIMIT_CACHE_BYTES) {
        return err_set(err, ERR_TOO_BIG, "the configuration is larger than %llu MiB",
                       LIMIT_CACHE_BYTES / MIB);
    }
    text = arena_zero(&shared->arena, path.len + 1);
    memcpy(text, path.ptr, path.len);
    shared->items[i].path = text;
    text =
        arena_zero(&shared->arena, content.len + 1); /* terminated, for use as a string */
    if (content.len > 0) {
        memcpy(text, content.ptr, content.len);
    }
    shared->items[i].content = kvd_bytes_of(text, content.len);
    shared->modes[i] = mode;
    return 0;
}

struct loading {
    struct shared_files *shared;
    const struct layers *layers;
    uint8_t (*hashes)[RELEASE_SUM_BYTES]; /* per file; NULL: not needed */
};

static void digest(const struct loading *loading, struct config_version *version)
{
    struct file_digester digester;

    file_digest_begin(&digester);
    for (size_t i = 0; i < loading->layers->n_files; i++) {
        release_sum_add_hash(&digester.sum, loading->layers->files[i].path,
                             loading->hashes[i]);
    }
    file_digest_end(&digester, &version->digest);
    version->known = true;
}

static int load_file(void *owner, const struct layer_content *content, struct err *err)
{
    struct loading *loading = owner;
    struct slice path = loading->layers->files[content->i].path;

    if (loading->hashes != NULL) {
        memcpy(loading->hashes[content->i], content->hash, RELEASE_SUM_BYTES);
    }
    return memchr(path.ptr, 0, path.len) != NULL
               ? tree_path_check(path, err)
               : copy_file(loading->shared, content->i, path, content->bytes,
                           content->mode, err);
}

/* Returns the files in *out, or frees them after a failure. */
static int finish(struct shared_files *shared, int rc, struct kvd_files **out)
{
    if (rc != 0) {
        kvd_files_free(&shared->files);
        return rc;
    }
    *out = &shared->files;
    return 0;
}

int memory_files_load(struct layers *layers, struct config_version *version,
                      struct kvd_files **out, struct err *err)
{
    struct loading loading = {new_shared(layers->n_files, version), layers};
    int rc;

    loading.hashes = mem_alloc((layers->n_files + 1) * sizeof(*loading.hashes));
    rc = layers_read(layers, load_file, &loading, err);
    if (rc == 0) {
        digest(&loading, version);
    }
    free(loading.hashes);
    return finish(loading.shared, rc, out);
}

int memory_files_read(const char *folder, const struct config_version *version,
                      struct kvd_files **out, struct err *err)
{
    struct layers layers;
    struct loading loading;
    int rc = layers_open_folder(&layers, folder, err);

    if (rc != 0) {
        return rc;
    }
    loading = (struct loading){new_shared(layers.n_files, version), &layers};
    rc = finish(loading.shared, layers_read(&layers, load_file, &loading, err), out);
    layers_close(&layers);
    return rc;
}

int memory_files_write(const struct kvd_files *files, const char *folder, struct err *err)
{
    struct slice *paths = mem_alloc((files->n_files + 1) * sizeof(*paths));
    struct tree_writer *writer = NULL;
    int rc;

    for (size_t i = 0; i < files->n_files; i++) {
        paths[i] = slice_str(files->files[i].path);
    }
    rc = tree_writer_open(folder, paths, files->n_files, false, &writer, err);
    for (size_t i = 0; rc == 0 && i < files->n_files; i++) {
        struct kvd_bytes content = files->files[i].content;

        rc = tree_writer_add(writer, i, slice_of(content.ptr, content.len),
                             shared_of(files)->modes[i], err);
    }
    rc = rc == 0 ? tree_writer_commit(writer, err) : rc;
    tree_writer_close(writer);
    free(paths);
    return rc;
}

struct kvd_files *memory_files_retain(struct kvd_files *files)
{
    atomic_fetch_add(&shared_of(files)->refs, 1);
    return files;
}

void kvd_files_free(struct kvd_files *files)
{
    struct shared_files *shared = files != NULL ? shared_of(files) : NULL;

    if (shared != NULL && atomic_fetch_sub(&shared->refs, 1) == 1) {
        arena_close(&shared->arena);
        free(shared->items);
        free(shared->modes);
        free(shared);
    }
}

static int compare_path(const void *path, const void *file)
{
    return strcmp(path, ((const struct kvd_file *)file)->path);
}

struct kvd_bytes kvd_files_get(const struct kvd_files *files, const char *path)
{
    const struct kvd_file *file = files->n_files > 0
                                      ? bsearch(path, files->files, files->n_files,
                                                sizeof(*files->files), compare_path)
                                      : NULL;

    return file != NULL ? file->content : kvd_bytes_of(NULL, 0);
}
