/* The marker is a small file that is replaced atomically. Invalid content is ignored. */
#include "cli/files/copy_mark.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/files/file_replace.h"
#include "cli/print/quote.h"

#define MARK_MAX 4096 /* bytes */

/* Returns an allocated path, or NULL if the directory is missing or is the root. */
static char *path_of(const char *folder, const char *suffix)
{
    char *resolved = realpath(folder, NULL);
    char *name = resolved != NULL ? strrchr(resolved, '/') : NULL;
    char *path = NULL;

    if (name != NULL && name[1] != '\0') {
        *name = '\0';
        path = mem_printf("%s/.%s.%s", resolved, name + 1, suffix);
    }
    free(resolved);
    return path;
}

static size_t trimmed_len(const char *prefix)
{
    size_t len = strlen(prefix);

    while (len > 0 && prefix[len - 1] == '/') {
        len--;
    }
    return len;
}

struct slice copy_mark_read(const char *folder, const char *prefix, struct arena *arena)
{
    char *path = path_of(folder, "release");
    FILE *file = path != NULL ? fopen(path, "re") : NULL;
    char text[MARK_MAX];
    size_t len = file != NULL ? fread(text, 1, sizeof(text) - 1, file) : 0;
    char *rest = text;
    const char *id, *of;

    if (file != NULL) {
        fclose(file);
    }
    free(path);
    text[len] = '\0';
    id = strsep(&rest, "\n");
    of = strsep(&rest, "\n");
    return of != NULL && strlen(of) == trimmed_len(prefix) &&
                   strncmp(of, prefix, strlen(of)) == 0
               ? arena_dup(arena, slice_str(id))
               : slice_of(NULL, 0);
}

int copy_mark_write(const char *folder, const char *prefix, struct slice id,
                    struct err *err)
{
    char *path = path_of(folder, "release");
    char *text = mem_printf("%.*s\n%.*s\n", (int)id.len, (const char *)id.ptr,
                            (int)trimmed_len(prefix), prefix);
    int rc = path != NULL ? file_replace(path, text, 0666, err) : 0;

    free(text);
    free(path);
    return rc;
}

void copy_mark_remove(const char *folder)
{
    char *path = path_of(folder, "release");

    if (path != NULL) {
        unlink(path);
    }
    free(path);
}

void copy_mark_set_filtered(const char *folder, bool filtered)
{
    char *path = path_of(folder, "filtered");

    if (path != NULL && filtered) {
        file_replace(path, "", 0666, NULL);
    } else if (path != NULL) {
        unlink(path);
    }
    free(path);
}

bool copy_mark_is_filtered(const char *folder)
{
    char *path = path_of(folder, "filtered");
    bool is = path != NULL && access(path, F_OK) == 0;

    free(path);
    return is;
}
