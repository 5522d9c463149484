/* The base identifies a layer: "/app/releases/v1/" is a release, "/app/" plain keys. */
#include "cli/files/config_version.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/print/quote.h"

#define NAME_SHOWN 200

void config_version_from_layers(struct config_version *version,
                                const struct layers *layers)
{
    struct release_sum switches;

    release_sum_begin(&switches);
    version->revision = layers->rev;
    version->n = 0;
    for (size_t i = 0; i < layers->n; i++) {
        const struct export *ex = &layers->items[i];

        if (ex->release || ex->n > 0) {
            struct config_layer *layer = &version->layers[version->n++];

            snprintf(layer->base, sizeof(layer->base), "%.*s", (int)ex->base.len,
                     (const char *)ex->base.ptr);
            layer->files = ex->n;
            release_sum_add(&switches, ex->base,
                            slice_of(&ex->layout.pointer_rev,
                                     ex->release ? sizeof(ex->layout.pointer_rev) : 0));
        }
    }
    release_sum_end(&switches, version->switches);
}

char *config_switches(const struct layers *layers)
{
    char *text = mem_strdup("");

    for (size_t i = 0; i < layers->n; i++) {
        const struct export *ex = &layers->items[i];
        char *before = text;

        if (!ex->release && ex->n > 0) {
            free(text);
            return NULL;
        }
        text = mem_printf("%s%.*s %" PRId64 "\n", before, (int)ex->layout.current.len,
                          (const char *)ex->layout.current.ptr, ex->layout.pointer_rev);
        free(before);
    }
    return text;
}

const struct config_layer *config_layer_of(const struct config_version *version,
                                           const char *base)
{
    for (size_t i = 0; i < version->n; i++) {
        if (strcmp(version->layers[i].base, base) == 0) {
            return &version->layers[i];
        }
    }
    return NULL;
}

bool config_same_files(const struct config_version *version,
                       const struct config_version *other)
{
    return version->known && other->known &&
           memcmp(&version->digest, &other->digest, sizeof(version->digest)) == 0;
}

bool config_differs(const struct config_version *version,
                    const struct config_version *other)
{
    for (size_t i = 0; i < version->n; i++) {
        if (config_layer_of(other, version->layers[i].base) == NULL) {
            return true;
        }
    }
    return false;
}

bool config_same_layers(const struct config_version *version,
                        const struct config_version *other)
{
    return !config_differs(version, other) && !config_differs(other, version);
}

/* Splits "<folder>/releases/<id>/" and returns the ID. Both parts are empty if base is
 * not a release. */
static struct slice split_release(struct slice base, struct slice *folder)
{
    static const char releases[] = "/" LAYOUT_RELEASES;
    struct slice release = slice_before_last(base, '/');
    struct slice all = slice_before_last(release, '/');
    size_t len = strlen(releases);

    *folder = slice_of("", 0);
    if (all.len < len || all.len == release.len ||
        memcmp(all.ptr + all.len - len, releases, len) != 0) {
        return *folder;
    }
    *folder = slice_of(all.ptr, all.len - len);
    return slice_of(release.ptr + all.len + 1, release.len - all.len - 1);
}

bool config_is_damaged(const struct config_version *wanted,
                       const struct config_version *now, int code)
{
    struct slice folder;

    for (size_t i = 0; i < now->n; i++) {
        if (split_release(slice_str(now->layers[i].base), &folder).len == 0) {
            return false; /* plain keys may have changed */
        }
    }
    return (code == ERR_NOT_FOUND || code == ERR_INVALID) && now->n > 0 &&
           config_same_layers(wanted, now);
}

const struct config_layer *config_layer_under(const struct config_version *version,
                                              const char *prefix)
{
    struct slice trimmed = slice_str(prefix);

    while (trimmed.len > 0 && trimmed.ptr[trimmed.len - 1] == '/') {
        trimmed.len--;
    }
    for (size_t i = 0; i < version->n; i++) {
        struct slice base = slice_str(version->layers[i].base);
        struct slice folder;

        if (split_release(base, &folder).len == 0) {
            folder = slice_before_last(base, '/');
        }
        if (slice_eq(folder, trimmed)) {
            return &version->layers[i];
        }
    }
    return NULL;
}

struct slice config_release_id(const struct config_version *version, const char *prefix)
{
    const struct config_layer *layer = config_layer_under(version, prefix);
    struct slice folder;

    return layer != NULL ? split_release(slice_str(layer->base), &folder)
                         : slice_of("", 0);
}

/* Joins the IDs of the layers that other lacks, or of all layers if other is NULL. */
static char *join_ids(const struct config_version *version,
                      const struct config_version *other, const char *between)
{
    char *ids = mem_strdup("");

    for (size_t i = 0; i < version->n; i++) {
        const char *base = version->layers[i].base;
        struct slice folder;
        struct slice id = split_release(slice_str(base), &folder);

        if (id.len > 0 && (other == NULL || config_layer_of(other, base) == NULL)) {
            char *text = plain_text(id, NAME_SHOWN);
            char *before = ids;

            ids = mem_printf("%s%s%s", before, *before != '\0' ? between : "", text);
            free(before);
            free(text);
        }
    }
    return ids;
}

char *config_ids(const struct config_version *version)
{
    return join_ids(version, NULL, " ");
}

char *config_name(const struct config_version *version,
                  const struct config_version *other)
{
    char *name = join_ids(version, version->n > 1 ? other : NULL, " and ");

    if (*name == '\0') {
        free(name);
        name = mem_printf("revision %" PRId64, version->revision);
    }
    return name;
}

/* ---- notes ---- */

static const char note_settled[] = "settled";
static const char note_from[] = " files from ";
static const char note_revision[] = ", revision ";

char *config_note(const struct config_version *version)
{
    char *note = mem_strdup("");

    for (size_t i = 0; i < version->n; i++) {
        char *before = note;

        note = mem_printf("%s%s%zu%s%s%s%" PRId64, before, i > 0 ? "\n" : "",
                          version->layers[i].files, note_from, version->layers[i].base,
                          note_revision, version->revision);
        free(before);
    }
    if (version->switches[0] != '\0' && version->content[0] != '\0') {
        char *before = note;

        note = mem_printf("%s\n%s\ninputs %s %s %s", before,
                          version->settled ? note_settled : "not settled",
                          version->switches, version->content, version->stored);
        free(before);
    }
    return note;
}

void config_note_parse(struct config_version *version, char *note)
{
    char *rest = note;
    char *line;

    while ((line = strsep(&rest, "\n")) != NULL) {
        char *base = strstr(line, note_from);
        char *end = base != NULL ? strstr(base, note_revision) : NULL;

        if (end == NULL) {
            version->settled |= strcmp(line, note_settled) == 0;
            sscanf(line, "inputs %64s %64s %64s", version->switches, version->content,
                   version->stored);
        } else if (version->n < LAYERS_MAX) {
            struct config_layer *layer = &version->layers[version->n++];

            *end = '\0';
            layer->files = strtoul(line, NULL, 10);
            snprintf(layer->base, sizeof(layer->base), "%s", base + strlen(note_from));
            version->revision = strtoll(end + strlen(note_revision), NULL, 10);
        }
    }
    free(note);
}
