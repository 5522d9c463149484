/* kvctl release diff: compares two releases, or a release and a directory. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/command.h"
#include "cli/release/catalog.h"
#include "cli/release/diff.h"
#include "cli/release/report.h"
#include "cli/release/switching.h"
#include "cli/source_option.h"

struct diff_options {
    bool private;
    bool color;
    const char *from_prefix;
    struct source_options source;
};

static const struct option_spec specs[] = {
    {"private", 0, OPTION_FLAG, offsetof(struct diff_options, private), NULL,
     "also show the contents of files that only their owner may read"},
    {"color", 0, OPTION_FLAG, offsetof(struct diff_options, color), NULL,
     DIFF_COLOR_HELP},
    {"from-prefix", 0, OPTION_TEXT, offsetof(struct diff_options, from_prefix), "PREFIX",
     "look up FROM under this prefix"},
    SOURCE_SPECS(struct diff_options),
};

struct side {
    char *name;
    struct tree tree;
    bool folder;
    struct file_source source;
};

/* Returns the ID of the release that the current one replaced; len 0 if none. */
static struct slice replaced(const struct catalog *catalog)
{
    const struct release_pointers *pointers = &catalog->pointers;
    struct slice now = release_id_of(&pointers->layout, pointers->layout.pointer);
    const struct release_info *info = catalog_get(catalog, now);

    for (size_t i = 0; i < pointers->n_log; i++) {
        const struct release_switch *done = &pointers->log[i];

        for (size_t j = 0; j < done->n_steps; j++) {
            if (done->steps[j].who.len == 0 && slice_eq(done->steps[j].to, now) &&
                !slice_eq(done->steps[j].from, now)) {
                return done->steps[j].from;
            }
        }
    }
    return info != NULL ? info->manifest.from : slice_of(NULL, 0);
}

static int open_folder(struct side *side, const char *name, struct err *err)
{
    int rc = tree_open(&side->tree, name, TREE_NO_GIT, err);

    if (rc == 0) {
        side->folder = true;
        side->name = diff_folder_name(name);
        file_source_folder(&side->source, &side->tree);
    } else if (*name == '/' && access(name, F_OK) != 0) {
        err_prefix(err, rc, "to compare two prefixes, use --from-prefix");
    }
    return rc;
}

static void open_release(struct side *side, const struct catalog *catalog,
                         const struct release_info *info)
{
    side->name = switching_id_text(info->id);
    file_source_release(&side->source, catalog->client, info->prefix,
                        info->manifest.modes, catalog->pointers.revision);
}

/* A NULL name selects the previous release. */
static int open_side(struct side *side, const struct catalog *catalog, const char *name,
                     struct err *err)
{
    const struct release_info *info;
    int rc;

    if (name != NULL && strchr(name, '/') != NULL) {
        return open_folder(side, name, err);
    }
    if (name == NULL) {
        struct slice id = replaced(catalog);

        info = id.len > 0 ? catalog_get(catalog, id) : NULL;
        if (id.len > 0 && info == NULL) {
            err_set(err, ERR_NOT_FOUND,
                    "the previous release has been deleted; specify two releases: "
                    "kvctl release diff PREFIX FROM TO");
            return ERR_NOT_FOUND;
        }
        if (info == NULL) {
            side->name = switching_id_text(id);
            file_source_empty(&side->source);
            return 0;
        }
        open_release(side, catalog, info);
        return 0;
    }
    rc = catalog_find(catalog, name, &info, err);
    if (rc == 0) {
        open_release(side, catalog, info);
    }
    return rc;
}

/* Opens a release of another prefix or cluster, and labels it with its origin. */
static int open_foreign(struct side *side, struct session *session,
                        const struct diff_options *options, const char *prefix,
                        const char *name, struct err *err)
{
    bool remote = source_option_given(&options->source);
    struct catalog catalog;
    int rc;

    prefix = options->from_prefix != NULL ? options->from_prefix : prefix;
    rc = catalog_read(&catalog, session_client(session), prefix, 0, &session->arena, err);
    rc = rc == 0 ? open_side(side, &catalog, name != NULL ? name : LAYOUT_CURRENT, err)
                 : rc;
    if (rc == 0 && !side->folder) {
        struct slice base = catalog.pointers.layout.base;
        char *id = side->name;

        side->name = mem_printf("%s%.*s%s", remote ? "source:" : "", (int)base.len,
                                (const char *)base.ptr, id);
        free(id);
    }
    if (rc != 0) {
        err_prefix(err, rc, "source %s", prefix);
    }
    return rc;
}

static void close_side(struct side *side)
{
    file_source_close(&side->source);
    if (side->folder) {
        tree_close(&side->tree);
    }
    free(side->name);
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    struct side from = {0}, to = {0};
    struct catalog catalog;
    const struct diff_options *options = values;
    const char *name = n_args > 1 ? args[1] : NULL;
    struct session source;
    enum exit_code code;
    int rc;

    if (source_option_open(&source, session, &options->source, err) != 0) {
        session_close(&source);
        return EXIT_ARGUMENTS;
    }
    rc =
        catalog_read(&catalog, session_client(session), args[0], 0, &session->arena, err);
    if (rc == 0 &&
        (source_option_given(&options->source) || options->from_prefix != NULL)) {
        rc =
            open_foreign(&from, source_option_given(&options->source) ? &source : session,
                         options, args[0], name, err);
    } else if (rc == 0) {
        rc = open_side(&from, &catalog, name, err);
    }
    rc = rc == 0 ? open_side(&to, &catalog, n_args > 2 ? args[2] : LAYOUT_CURRENT, err)
                 : rc;
    code = exit_code_of(rc);
    if (rc == 0) {
        struct diff diff = {.printer = &session->printer,
                            .left = from.name,
                            .right = to.name,
                            .show_private = options->private,
                            .color = options->color};

        code = report_diff(session, &catalog.pointers.layout, &diff, &from.source,
                           &to.source, err);
    }
    close_side(&from);
    close_side(&to);
    session_close(&source);
    return code;
}

const struct command command_release_diff = {
    .name = "release diff",
    .args = "PREFIX [FROM [TO]]",
    .summary = "compare two releases, or a release and a directory",
    .details = "FROM and TO are release IDs, the word current, or directory paths\n"
               "containing a slash. TO defaults to the current release and FROM to the\n"
               "previous one. Exits with code 4 if they differ. Requires the diff\n"
               "program (package diffutils).\n\n"
               "With --from-prefix or --from, FROM is a release of another prefix or\n"
               "cluster and defaults to the current release there.\n\n"
               "Examples:\n"
               "  kvctl release diff /app\n"
               "  kvctl release diff /app current ./conf\n"
               "  kvctl release diff /app v1 v3 --color\n"
               "  kvctl release diff /staging --from-prefix /prod\n"
               "  kvctl release diff /app --from prod:2379 --endpoints staging:2379\n",
    .output = OUTPUT_NO_TABLE,
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .options_size = sizeof(struct diff_options),
    .args_min = 1,
    .args_max = 3,
    .run = run,
};
