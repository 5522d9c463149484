/* Changes are detected from file metadata. See file_reload.h for the sequence. */
#include "node/config/file_reload.h"

#include <string.h>

#include "base/check.h"

/* Returns whether a file changed since the previous call. */
static bool update_marks(struct file_reload *files)
{
    bool changed = false;

    for (size_t i = 0; i < FILE_RELOAD_FILES_MAX; i++) {
        struct file_mark mark = file_mark_at(files->paths[i]);

        changed = changed || !file_mark_same(&mark, &files->marks[i]);
        files->marks[i] = mark;
    }
    return changed;
}

/* Loading can only fail then, so there is no reason to wait. */
static bool lacks_content(const struct file_reload *files)
{
    for (size_t i = 0; i < FILE_RELOAD_FILES_MAX; i++) {
        if (files->paths[i] != NULL && files->marks[i].size == 0) {
            return true;
        }
    }
    return false;
}

void file_reload_init(struct file_reload *files, const char *const *paths, size_t n)
{
    CHECK(n <= FILE_RELOAD_FILES_MAX);
    *files = (struct file_reload){0};
    memcpy(files->paths, paths, n * sizeof(paths[0]));
    update_marks(files);
}

bool file_reload_begin(struct file_reload *files, bool force)
{
    bool changed = update_marks(files);

    files->is_pending = files->is_pending || changed || force;
    if (changed && !force && !lacks_content(files) &&
        files->n_waits < FILE_RELOAD_SETTLE_MAX) {
        files->n_waits++;
        return false;
    }
    files->n_waits = 0;
    return files->is_pending;
}

bool file_reload_end(struct file_reload *files, int rc)
{
    struct file_reload now = *files; /* the next check must see a change too, and wait */
    bool changed = update_marks(&now);

    files->is_pending = changed || rc != 0;
    return !changed;
}

void reload_status_record(struct reload_status *status, const struct err *err)
{
    if (err->code == 0) {
        *status = (struct reload_status){0};
    } else {
        status->err = *err;
        status->n_failures++;
    }
}

bool reload_status_should_log(struct reload_status *status, bool requested)
{
    bool is_new = status->n_failures > 1 && strcmp(status->logged, status->err.text) != 0;

    if (status->err.code == 0 || !(requested || is_new)) {
        return false;
    }
    memcpy(status->logged, status->err.text, sizeof(status->logged));
    return true;
}
