#include "cli/reload/settled.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/files/file_replace.h"
#include "cli/reload/failures.h"

static bool is_kept(const struct reload_options *options)
{
    return options->at_most > 0 && options->n_prefixes == 1 && !options->filter.render;
}

/* Returns settled->n if the version is not listed. */
static size_t index_of(const struct settled *settled,
                       const struct config_version *version)
{
    size_t i = 0;

    while (i < settled->n && strcmp(settled->contents[i], version->content) != 0) {
        i++;
    }
    return i;
}

bool settled_has(const struct settled *settled, const struct config_version *version)
{
    return index_of(settled, version) < settled->n;
}

void settled_load(struct settled *settled, const struct reload_options *options)
{
    char *path = is_kept(options) ? failures_path(options, ".settled") : NULL;
    FILE *file = path != NULL ? fopen(path, "re") : NULL;

    if (file != NULL) {
        while (settled->n < SETTLED_MAX &&
               fscanf(file, "%64s", settled->contents[settled->n]) == 1) {
            settled->n++;
        }
        fclose(file);
    }
    free(path);
}

static void save(struct settled *settled, const struct reload_options *options)
{
    char *path = failures_path(options, ".settled");
    char *text = mem_zero(settled->n * RELEASE_SUM_TEXT + 1);
    char *end = text;
    struct err err;

    for (size_t i = 0; i < settled->n; i++) {
        end += snprintf(end, RELEASE_SUM_TEXT + 1, "%.64s\n", settled->contents[i]);
    }
    settled->unsaved = path != NULL && file_replace(path, text, 0600, &err) != 0;
    if (settled->unsaved) {
        fprintf(stderr, "%s\n", err.text);
    }
    free(text);
    free(path);
}

bool settled_add(struct settled *settled, const struct reload_options *options,
                 const struct config_version *version)
{
    if (is_kept(options) && version->settled && version->content[0] != '\0' &&
        strcmp(settled->contents[0], version->content) != 0) {
        size_t i = index_of(settled, version);

        if (i == SETTLED_MAX) {
            i--; /* the oldest one is forgotten */
        } else if (i == settled->n) {
            settled->n++;
        }
        memmove(settled->contents + 1, settled->contents, i * RELEASE_SUM_TEXT);
        memcpy(settled->contents[0], version->content, RELEASE_SUM_TEXT);
        settled->unsaved = true;
    }
    if (settled->unsaved) {
        save(settled, options);
    }
    return !settled->unsaved;
}
