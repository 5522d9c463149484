/* kvctl release promote: copies a release to another prefix or cluster and activates it.
 *
 * The source release is verified, written to a temporary directory and imported, so the
 * target applies every rule of kvctl import. */
#include <stdlib.h>

#include "base/mem.h"
#include "cli/cmd/import_run.h"
#include "cli/command.h"
#include "cli/errors.h"
#include "cli/release/staging.h"
#include "cli/release/switching.h"
#include "cli/source_option.h"

struct promote_options {
    struct import_options import;
    struct source_options source;
};

static const struct option_spec specs[] = {
    {"release-id", 0, OPTION_TEXT, IMPORT_FIELD(release_id), "ID",
     "ID at the target (default: the ID at the source)"},
    IMPORT_SPECS,
    IMPORT_REVIEW_SPECS,
    SOURCE_SPECS(struct promote_options),
};

/* Stages the release and takes its ID and message as the defaults of the import. */
static int fetch(struct client *client, const char *prefix, const char *name,
                 struct staging *staging, struct import_options *import,
                 struct arena *arena, struct err *err)
{
    const struct release_info *info = NULL;
    struct catalog catalog;
    int rc = catalog_read(&catalog, client, prefix, 0, arena, err);

    rc = rc == 0 ? catalog_find(&catalog, name, &info, err) : rc;
    if (rc != 0) {
        return rc;
    }
    if (catalog_find_rollback(&catalog.pointers, info->id) != NULL) {
        char *id = switching_id_text(info->id);

        err_set(err, ERR_UNSAFE,
                "%s was rolled back; activate it again there before you promote it", id);
        free(id);
        return ERR_UNSAFE;
    }
    if (import->release_id == NULL) {
        import->release_id = slice_text(info->id, arena);
    }
    if (import->message == NULL) {
        import->message = slice_text(info->manifest.message, arena);
    }
    return staging_open(staging, &catalog, prefix, info, arena, err);
}

static enum exit_code store(struct session *session, const struct import_options *import,
                            const char *directory, const char *name, struct slice *live,
                            struct err *err)
{
    struct tree tree;
    enum exit_code code;
    int rc = tree_open(&tree, directory, 0, err);

    if (rc != 0) {
        return exit_code_of(rc);
    }
    tree.name = name;
    code = import_check_options(import, err);
    code = code == EXIT_OK
               ? exit_code_of(import_validate(session, import, &tree, directory, err))
               : code;
    code = code == EXIT_OK ? import_run(session, import, &tree, live, err) : code;
    tree_close(&tree);
    return code;
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    const struct promote_options *options = values;
    struct import_options import = options->import;
    struct staging staging = {0};
    struct slice live = {0};
    struct session source;
    enum exit_code code = EXIT_ARGUMENTS;

    import.prefix = args[1];
    import.staged = true;
    if (source_option_open(&source, session, &options->source, err) == 0 &&
        import_check_options(&import, err) == EXIT_OK) {
        code = fence_begin(session, import.fence, err);
    }
    if (code == EXIT_OK) {
        int rc = fetch(
            session_client(source_option_given(&options->source) ? &source : session),
            args[0], n_args > 2 ? args[2] : LAYOUT_CURRENT, &staging, &import,
            &session->arena, err);

        code = rc == 0 ? store(session, &import, staging.files, args[0], &live, err)
                       : exit_code_of(err_prefix(err, rc, "source %s", args[0]));
    }
    staging_close(&staging);
    session_close(&source);
    return code == EXIT_OK ? import_wait(session, &import, live, err) : code;
}

const struct command command_release_promote = {
    .name = "release promote",
    .args = "PREFIX TARGET [ID]",
    .summary = "copy a release to another prefix or cluster and activate it",
    .details =
        "Copies a release of PREFIX, by default the current one, to the prefix\n"
        "TARGET with the same ID, message, files and file modes. With --from,\n"
        "PREFIX is read from that cluster; TARGET is always at --endpoints.\n\n"
        "A source release that is incomplete, was modified or was rolled back is\n"
        "rejected. At the target, the rules of kvctl import apply.\n\n"
        "Examples:\n"
        "  kvctl release promote /staging /prod --dry-run\n"
        "  kvctl release promote /staging /prod v7 --to 10% --wait 5m\n"
        "  kvctl release promote /app /app --from staging:2379 --endpoints prod:2379\n",
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .options_size = sizeof(struct promote_options),
    .args_min = 2,
    .args_max = 3,
    .run = run,
};
