/* Reads a directory file by file and a release page by page, so memory stays bounded. */
#include "cli/release/files.h"

#include <sys/stat.h>

#include "base/limits.h"
#include "cli/print/key_range.h"

void file_source_empty(struct file_source *source)
{
    *source = (struct file_source){.arena = {.max = LIMIT_CLIENT_ARENA}};
}

void file_source_pairs(struct file_source *source, const struct load_pairs *pairs,
                       size_t skip)
{
    file_source_empty(source);
    source->pairs = pairs;
    source->base = skip;
}

void file_source_folder(struct file_source *source, const struct tree *tree)
{
    file_source_empty(source);
    source->tree = tree;
}

void file_source_release(struct file_source *source, struct client *client,
                         struct slice release, struct slice modes, int64_t rev)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    struct key_range range;

    file_source_empty(source);
    range = key_range_of_prefix(release, &source->arena);
    request.key = range.key;
    request.range_end = range.range_end;
    request.revision = rev;
    source->base = release.len;
    file_modes_open(&source->modes, modes);
    pages_open(&source->pages, client, &request);
}

static int next_of_folder(struct file_source *source, struct err *err)
{
    const struct tree_file *file;

    if (source->next == source->tree->n) {
        return 0;
    }
    file = &source->tree->files[source->next++];
    source->item.path = slice_str(file->path);
    source->item.modes =
        (file->executable ? FILE_EXECUTABLE : 0) | (file->private ? FILE_PRIVATE : 0);
    arena_reset(&source->arena);
    return tree_read(source->tree, file, &source->arena, &source->item.content, err);
}

static int next_of_release(struct file_source *source, struct err *err)
{
    const Mvccpb__KeyValue *kv;
    mode_t mode;

    while (source->page == NULL || source->next == source->page->n_kvs) {
        int rc = pages_next(&source->pages, &source->page, err);

        if (rc != 0 || source->page == NULL) {
            return rc;
        }
        source->next = 0;
    }
    kv = source->page->kvs[source->next++];
    source->item.path = slice_of(kv->key.data + source->base, kv->key.len - source->base);
    source->item.content = slice_of(kv->value.data, kv->value.len);
    mode = file_modes_get(&source->modes, source->item.path);
    source->item.modes = ((mode & S_IXUSR) != 0 ? FILE_EXECUTABLE : 0) |
                         ((mode & S_IROTH) == 0 ? FILE_PRIVATE : 0);
    return 0;
}

int file_source_next(struct file_source *source, struct err *err)
{
    source->item = (struct file_item){0};
    if (source->pairs != NULL && source->next < source->pairs->n) {
        const struct load_pair *pair = &source->pairs->items[source->next++];

        source->item.path =
            slice_of(pair->key.ptr + source->base, pair->key.len - source->base);
        source->item.content = pair->value;
    }
    if (source->tree != NULL) {
        return next_of_folder(source, err);
    }
    return source->modes.of != NULL ? next_of_release(source, err) : 0;
}

void file_source_close(struct file_source *source)
{
    if (source->modes.of != NULL) {
        pages_close(&source->pages);
        file_modes_close(&source->modes);
    }
    arena_close(&source->arena);
    *source = (struct file_source){0};
}

/* ---- summaries ---- */

static void add_path(json_t *list, bool wanted, const char *path)
{
    if (wanted) {
        json_array_append_new(list, file_modes_name(slice_str(path)));
    }
}

static struct slice modes_of(const struct tree *tree, struct arena *arena)
{
    json_t *executable = json_array();
    json_t *private = json_array();
    struct slice modes;

    for (size_t i = 0; i < tree->n; i++) {
        add_path(executable, tree->files[i].executable, tree->files[i].path);
        add_path(private, tree->files[i].private, tree->files[i].path);
    }
    modes = release_modes_text(executable, private, arena);
    json_decref(executable);
    json_decref(private);
    return modes;
}

int contents_of_folder(const struct tree *tree, struct arena *arena, struct contents *out,
                       struct err *err)
{
    char text[RELEASE_SUM_TEXT];
    struct release_sum sum;
    int rc = 0;

    *out = (struct contents){.files = tree->n, .bytes = tree->bytes};
    out->hashes = arena_alloc(arena, tree->n * sizeof(*out->hashes));
    release_sum_begin(&sum);
    for (size_t i = 0; rc == 0 && i < tree->n; i++) {
        struct arena memory = {.max = LIMIT_CLIENT_ARENA};
        struct slice content;

        rc = tree_read(tree, &tree->files[i], &memory, &content, err);
        if (rc == 0) {
            release_sum_hash(content, out->hashes[i]);
            release_sum_add_hash(&sum, slice_str(tree->files[i].path), out->hashes[i]);
        }
        arena_close(&memory);
    }
    release_sum_end(&sum, text);
    out->sum = arena_dup(arena, slice_str(text));
    out->modes = modes_of(tree, arena);
    return rc;
}

int contents_read(const struct contents *contents, const struct tree *tree, size_t file,
                  struct arena *arena, struct slice *content, struct err *err)
{
    uint8_t hash[RELEASE_SUM_BYTES];
    int rc = tree_read(tree, &tree->files[file], arena, content, err);

    if (rc != 0) {
        return rc;
    }
    release_sum_hash(*content, hash);
    return memcmp(hash, contents->hashes[file], sizeof(hash)) == 0
               ? 0
               : tree_read_changed(tree, &tree->files[file], err);
}

int contents_sum(struct client *client, struct slice release, int64_t rev,
                 struct arena *arena, struct slice *sum, struct err *err)
{
    char text[RELEASE_SUM_TEXT];
    struct release_sum lines;
    struct file_source source;
    int rc;

    release_sum_begin(&lines);
    file_source_release(&source, client, release, slice_of(NULL, 0), rev);
    while ((rc = file_source_next(&source, err)) == 0 && source.item.path.ptr != NULL) {
        release_sum_add(&lines, source.item.path, source.item.content);
    }
    file_source_close(&source);
    release_sum_end(&lines, text);
    *sum = arena_dup(arena, slice_str(text));
    return rc;
}
