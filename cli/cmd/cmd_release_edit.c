/* kvctl release edit: changes one file of the live release in an editor.
 *
 * The release is staged, and the editor works on a draft in a separate directory, so that
 * its swap and backup files never become part of the release. The draft is checked, shown
 * as a diff, and imported on the condition that the same release is still live. A draft
 * that could not be released is kept. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/mem.h"
#include "cli/cmd/import_run.h"
#include "cli/command.h"
#include "cli/files/folder_swap.h"
#include "cli/input.h"
#include "cli/release/staging.h"
#include "cli/release/validate.h"
#include "cli/run/editor.h"

struct edit_options {
    struct import_options import;
    bool yes;
};

static const struct option_spec specs[] = {
    {"release-id", 0, OPTION_TEXT, IMPORT_FIELD(release_id), "ID",
     "ID of the new release (default: derived from the time)"},
    IMPORT_SPECS,
    {"strict", 0, OPTION_FLAG, IMPORT_FIELD(strict), NULL, VALIDATE_STRICT_HELP},
    {"yes", 0, OPTION_FLAG, offsetof(struct edit_options, yes), NULL,
     "do not ask for confirmation on a terminal"},
};

struct edit {
    struct session *session;
    struct import_options import; /* onto is the release being edited */
    struct staging staging;
    struct file_item original;
    const char *path; /* of the file in the release */
    char *drafts;     /* directory of the draft */
    char *draft;
    struct slice edited;
    bool changed;
};

/* ---- preparation ---- */

static int find_original(struct edit *edit, struct err *err)
{
    struct file_source files;
    struct tree tree;
    int rc = tree_open(&tree, edit->staging.files, 0, err);

    if (rc != 0) {
        return rc;
    }
    file_source_folder(&files, &tree);
    do {
        rc = file_source_next(&files, err);
    } while (rc == 0 && files.item.path.ptr != NULL &&
             !slice_eq(files.item.path, slice_str(edit->path)));
    if (rc == 0 && files.item.path.ptr == NULL) {
        rc = err_set(err, ERR_NOT_FOUND, "%s has no file %s; see kvctl release show %s",
                     edit->import.onto, edit->path, edit->import.prefix);
    }
    edit->original = (struct file_item){
        .path = slice_str(edit->path),
        .content = arena_dup(&edit->session->arena, files.item.content),
        .modes = files.item.modes};
    file_source_close(&files);
    tree_close(&tree);
    return rc;
}

/* Stages the release that the hosts selected by --to run, and writes the draft. */
static int prepare(struct edit *edit, struct err *err)
{
    struct arena *arena = &edit->session->arena;
    const char *prefix = edit->import.prefix;
    const char *slash = strrchr(edit->path, '/');
    const struct release_pointer *own = NULL;
    const struct release_info *info;
    struct catalog catalog;
    int rc = catalog_read(&catalog, session_client(edit->session), prefix, 0, arena, err);

    if (rc != 0) {
        return rc;
    }
    if (edit->import.to != NULL) {
        own = release_pointers_find(&catalog.pointers, slice_str(edit->import.to));
    }
    info = own != NULL ? catalog_get(&catalog, own->name.id) : NULL;
    rc = info == NULL ? catalog_find(&catalog, LAYOUT_CURRENT, &info, err) : 0;
    if (rc != 0) {
        return rc;
    }
    edit->import.onto = slice_text(info->id, arena);
    rc = staging_open(&edit->staging, &catalog, prefix, info, arena, err);
    rc = rc == 0 ? find_original(edit, err) : rc;
    rc = rc == 0 ? staging_directory(&edit->drafts, err) : rc;
    if (rc != 0) {
        return rc;
    }
    edit->draft =
        mem_printf("%s/%s", edit->drafts, slash != NULL ? slash + 1 : edit->path);
    return editor_write(edit->draft, edit->original.content, err);
}

/* ---- one round of editing ---- */

static int show_diff(const struct edit *edit, struct err *err)
{
    struct diff diff = {
        .printer = &edit->session->printer, .left = edit->import.onto, .right = "edited"};
    struct file_item edited = edit->original;
    int rc;

    edited.content = edit->edited;
    rc = diff_end(&diff, diff_file(&diff, &edit->original, &edited, err), err);
    fflush(diff.printer->out);
    return rc;
}

static int stage_draft(const struct edit *edit, struct err *err)
{
    char *staged;
    int rc = validate_edit(session_client(edit->session), edit->path,
                           edit->original.content, edit->edited, err);

    if (rc != 0) {
        return rc;
    }
    staged = mem_printf("%s/%s", edit->staging.files, edit->path);
    rc = editor_write(staged, edit->edited, err);
    free(staged);
    return rc;
}

/* On success with edit->changed, *tree is open and holds the checked files. */
static int edit_once(struct edit *edit, struct tree *tree, struct err *err)
{
    int editor_rc = editor_run(edit->draft, err);
    int rc = input_read_file(edit->draft, LIMIT_INPUT_BYTES, &edit->session->arena,
                             &edit->edited, editor_rc == 0 ? err : NULL);

    edit->changed = rc == 0 && !slice_eq(edit->edited, edit->original.content);
    rc = editor_rc != 0 ? editor_rc : rc;
    if (rc != 0 || !edit->changed) {
        return rc;
    }
    rc = stage_draft(edit, err);
    rc = rc == 0 ? tree_open(tree, edit->staging.files, 0, err) : rc;
    if (rc == 0) {
        struct file_source files;

        file_source_folder(&files, tree);
        rc = validate_release(session_client(edit->session), &files, edit->import.strict,
                              err);
    }
    if (rc == 0 && edit->import.check != NULL) {
        rc = validate_command(tree, edit->staging.files, edit->import.check, err);
    }
    return rc == 0 ? show_diff(edit, err) : rc;
}

/* Repeats until the operator accepts the draft or gives up. */
static int edit_file(struct edit *edit, bool interactive, struct tree *tree,
                     struct err *err)
{
    for (;;) {
        int rc = edit_once(edit, tree, err);
        int answer;

        if (!interactive || !edit->changed || (rc != 0 && rc != ERR_INVALID)) {
            return rc;
        }
        if (rc != 0) {
            fprintf(stderr, "%s\n", err->text);
        }
        answer = editor_ask(rc == 0 ? "Release this change? [y]es, [e]dit again, [N]o: "
                                    : "[e]dit again, or [Q]uit: ");
        if (rc == 0 && answer == 'y') {
            return 0;
        }
        if (answer != 'e') {
            return rc != 0 ? rc
                           : err_set(err, ERR_CANCELED, "canceled; nothing was stored");
        }
        tree_close(tree);
    }
}

/* ---- the command ---- */

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    const struct edit_options *options = values;
    struct edit edit = {.session = session, .import = options->import, .path = args[1]};
    bool interactive = !options->yes && isatty(STDIN_FILENO);
    struct tree tree = {.root = -1};
    struct slice live = {0};
    enum exit_code code;
    int rc;

    (void)n_args;
    edit.import.prefix = args[0];
    edit.import.staged = true;
    if (import_check_options(&edit.import, err) != EXIT_OK) {
        return EXIT_ARGUMENTS;
    }
    code = fence_begin(session, edit.import.fence, err);
    if (code != EXIT_OK) {
        return code;
    }
    rc = prepare(&edit, err);
    rc = rc == 0 ? edit_file(&edit, interactive, &tree, err) : rc;
    code = exit_code_of(rc);
    if (rc == 0 && edit.changed) {
        code = import_run(session, &edit.import, &tree, &live, err);
    } else if (rc == 0) {
        fputs("the file is unchanged: nothing was stored\n", session->printer.out);
    }
    if (code != EXIT_OK && edit.changed) {
        fprintf(stderr, "your version is saved in %s\n", edit.draft);
    } else if (edit.drafts != NULL) {
        folder_remove(edit.drafts);
    }
    tree_close(&tree);
    staging_close(&edit.staging);
    free(edit.drafts);
    free(edit.draft);
    return code == EXIT_OK ? import_wait(session, &edit.import, live, err) : code;
}

const struct command command_release_edit = {
    .name = "release edit",
    .args = "PREFIX PATH",
    .summary = "edit one file of the live release and release the result",
    .details =
        "Opens a file of the current release in $VISUAL, $EDITOR or vi. Then checks\n"
        "the result, prints the difference, asks for confirmation if stdin is a\n"
        "terminal, and stores a new release. With --to, it edits the release that\n"
        "those hosts run.\n\n"
        "An edit that makes a valid JSON or YAML file or template invalid, or fails\n"
        "--check, is rejected with exit code 3. If another release went live in the\n"
        "meantime, the exit code is 4. The edited file is then kept, and its path is\n"
        "printed.\n\n"
        "Example:\n"
        "  kvctl release edit /app server.ini --message \"raise the timeout\"\n",
    .output = OUTPUT_TEXT,
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .options_size = sizeof(struct edit_options),
    .args_min = 2,
    .args_max = 2,
    .run = run,
};
