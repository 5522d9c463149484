/* kvctl import: a folder of files becomes keys, byte for byte, and no reader ever sees
 * half of it. Everything is checked before anything is written. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/limits.h"
#include "base/mem.h"
#include "cli/cmd/import_run.h"
#include "cli/cmd/recover_command.h"
#include "cli/command.h"
#include "cli/lib/socket.h"
#include "cli/print/key_range.h"
#include "cli/print/print_ops.h"
#include "cli/print/quote.h"
#include "cli/release/switching.h"
#include "cli/release/validate.h"

static const struct option_spec specs[] = {
    {"prefix", 0, OPTION_TEXT, IMPORT_FIELD(prefix), "PREFIX",
     "store each file as PREFIX/ plus its path in DIR"},
    {"prune", 0, OPTION_FLAG, IMPORT_FIELD(prune), NULL,
     "delete keys under PREFIX/ that have no file in DIR"},
    {"follow", 0, OPTION_FLAG, IMPORT_FIELD(follow), NULL, "follow symbolic links"},
    {"release", 0, OPTION_FLAG, IMPORT_FIELD(release), NULL,
     "store a release even if the files fit in one transaction"},
    {"release-id", 0, OPTION_TEXT, IMPORT_FIELD(release_id), "ID",
     "ID of the release (default: derived from the time)"},
    IMPORT_SPECS,
    IMPORT_REVIEW_SPECS,
};

/* A new id can be seen, whoever lists it. */
static bool is_good_id(const char *id)
{
    char *plain = quote_unless_plain(slice_str(id));
    bool good = layout_id_valid(id) && strcmp(plain, id) == 0;

    free(plain);
    return good;
}

enum exit_code import_check_options(const struct import_options *options, struct err *err)
{
    if (options->prefix == NULL) {
        return command_fail(err, EXIT_ARGUMENTS,
                            "missing --prefix; example: kvctl import DIR --prefix /app");
    }
    if (options->release_id != NULL && !is_good_id(options->release_id)) {
        return command_fail(err, EXIT_ARGUMENTS,
                            "--release-id: expected a single name of printable "
                            "characters without slashes");
    }
    if (options->keep < 0) {
        return command_fail(err, EXIT_ARGUMENTS, "--keep must be at least 1");
    }
    if (switching_check_message(options->message, err) != 0 ||
        (options->to != NULL && switching_check_who(options->to, err) != 0)) {
        return EXIT_ARGUMENTS;
    }
    return EXIT_OK;
}

static enum exit_code check_reserved(const struct tree *tree, const struct layout *layout,
                                     struct err *err)
{
    for (size_t i = 0; i < tree->n; i++) {
        if (layout_reserved(tree->files[i].path)) {
            char *path = tree_path_text(tree, tree->files[i].path);

            command_fail(err, EXIT_INPUT,
                         "%s: under %.*s, the names current and releases/ are reserved "
                         "for releases; use --release or another prefix",
                         path, (int)layout->base.len, (const char *)layout->base.ptr);
            free(path);
            return EXIT_INPUT;
        }
    }
    return EXIT_OK;
}

/* --prune below "<prefix>/releases/" would take the releases of <prefix> for old files.
 */
static enum exit_code check_prune(const struct import *import, struct err *err)
{
    static const char end[] = "/" LAYOUT_RELEASES "/";
    struct arena *arena = &import->session->arena;
    struct slice base = import->layout.base;
    size_t len = base.len > strlen(end) ? base.len - strlen(end) : 0;
    struct layout above;
    const char *parent;
    int rc;

    if (!import->options->prune || len == 0 || !slice_ends_with(base, end)) {
        return EXIT_OK;
    }
    parent = slice_text(slice_of(base.ptr, len), arena);
    rc = layout_read(&above, parent, 0, import->client, arena, err);
    if (rc == 0 && above.pointer.len > 0) {
        return command_fail(err, EXIT_INPUT,
                            "%.*s is where the releases of %s are kept, and --prune "
                            "would delete them; use --prefix %s",
                            (int)base.len, (const char *)base.ptr, parent, parent);
    }
    return exit_code_of(rc);
}

/* Is the folder to be a release? Where there are some, with whatever in the place of the
 * pointer, it is. */
static int choose_layout(const struct import *import, bool *release, struct err *err)
{
    const struct import_options *options = import->options;
    const struct layout *layout = &import->layout;

    *release = options->release || options->release_id != NULL ||
               options->message != NULL || options->to != NULL || options->onto != NULL ||
               layout->pointer.len > 0 || !import_fits_txn(import->tree, layout->base);
    return *release || layout->pointer_rev == 0
               ? 0
               : release_any(import->client, layout, 0, release, err);
}

/* ---- what was done ---- */

static void open_json(struct session *session, const struct import *import)
{
    struct json *j = &session->printer.json;

    j->out = session->printer.out;
    json_open_object(j);
    if (import->diff != NULL) {
        json_name(j, "differences");
        json_open_array(j);
    }
}

static void print_json(struct session *session, const struct import *import,
                       const struct import_result *result)
{
    struct json *j = &session->printer.json;

    if (import->diff != NULL) {
        json_close_array(j);
    }
    json_name(j, "prefix");
    json_text(j, import->layout.base);
    if (result->release.len > 0) {
        json_name(j, "release");
        json_text(j, result->release);
    }
    if (result->pointer.len > 0) {
        json_name(j, "pointer");
        json_text(j, result->pointer);
    }
    json_name(j, "files");
    json_uint(j, import->tree->n);
    json_name(j, "bytes");
    json_uint(j, import->tree->bytes);
    json_name(j, "created");
    json_uint(j, result->created);
    json_name(j, "changed");
    json_uint(j, result->changed);
    json_name(j, "unchanged");
    json_uint(j, result->unchanged);
    json_name(j, "deleted");
    json_uint(j, result->deleted);
    json_name(j, "revision");
    json_int(j, result->revision);
    json_close_object(j);
    fputc('\n', j->out);
}

static const char *plural(size_t n)
{
    return n == 1 ? "" : "s";
}

/* What became of the files: up to "and", if a pointer was switched. */
static void print_stored(FILE *out, const struct import *import,
                         const struct import_result *result)
{
    struct slice prefix = result->release;
    char *id = switching_id_text(release_id_of(&import->layout, prefix));
    size_t n = import->tree->n;
    bool dry = import->diff != NULL;
    char size[SIZE_TEXT_MAX];

    size_text((int64_t)import->tree->bytes, size);
    if (result->known && result->pointer.len > 0) {
        fprintf(out, "%s already contains these files: %s", id, dry ? "would " : "");
    } else if (result->same || result->known) {
        fprintf(out, "%s has the same %zu file%s: nothing %s stored", id, n, plural(n),
                dry ? "would be" : "was");
    } else if (dry) {
        fprintf(out, "would store %zu file%s (%s)", n, plural(n), size);
    } else {
        fprintf(out, "stored %zu file%s (%s) under %.*s", n, plural(n), size,
                (int)prefix.len, (const char *)prefix.ptr);
    }
    free(id);
}

/* A release, up to the revision. */
static void print_release(FILE *out, const struct import *import,
                          const struct import_result *result)
{
    char *from = switching_id_text(result->from);
    bool dry = import->diff != NULL;

    print_stored(out, import, result);
    if (result->pointer.len > 0) {
        fprintf(out, "%s%s %.*s %s%s", result->known ? "" : " and ",
                dry ? "switch" : "switched", (int)result->pointer.len,
                (const char *)result->pointer.ptr, dry ? "from " : "to it",
                dry ? from : "");
    }
    if (dry && !result->same) {
        fprintf(out, "; %zu file%s differ%s", import->diff->files,
                plural(import->diff->files), import->diff->files == 1 ? "s" : "");
    }
    free(from);
}

static void print_plain_result(FILE *out, const struct import *import,
                               const struct import_result *result)
{
    char size[SIZE_TEXT_MAX];

    size_text((int64_t)import->tree->bytes, size);
    fprintf(out,
            "%s %zu file%s (%s) under %.*s: %zu created, %zu changed, "
            "%zu unchanged, %zu deleted",
            import->diff != NULL ? "would store" : "stored", import->tree->n,
            plural(import->tree->n), size, (int)import->layout.base.len,
            (const char *)import->layout.base.ptr, result->created, result->changed,
            result->unchanged, result->deleted);
}

/* What else there is to know, on stderr. */
static void print_remarks(const struct import *import, const struct import_result *result)
{
    struct slice base = import->layout.base;

    if (import->tree->n_git > 0) {
        fprintf(stderr, "skipped .git\n");
    }
    if (result->beside_releases) {
        fprintf(stderr,
                "there are releases, but no %.*scurrent key points to one, so hosts keep "
                "their release; use --release to store this directory as a release\n",
                (int)base.len, (const char *)base.ptr);
    }
    if (import->options->prune && result->n_nested > 0) {
        fprintf(stderr, "%.*s has releases of its own and was left alone by --prune%s\n",
                (int)result->nested.len, (const char *)result->nested.ptr,
                result->n_nested > 1 ? ", as were others" : "");
    }
    if (result->stale > 0) {
        fprintf(stderr, "%zu keys under %.*s are not in %s; --prune deletes them\n",
                result->stale, (int)base.len, (const char *)base.ptr, import->tree->name);
    }
}

static void print_text(struct session *session, const struct import *import,
                       const struct import_result *result)
{
    FILE *out = session->printer.out;

    if (result->release.len > 0) {
        print_release(out, import, result);
    } else {
        print_plain_result(out, import, result);
    }
    if (result->revision > 0) {
        fprintf(out, ", at revision %" PRId64, result->revision);
    }
    fputc('\n', out);
    if (result->release.len > 0 && result->deleted > 0) {
        fprintf(out, "deleted %zu keys outside the releases\n", result->deleted);
    }
    if (result->releases_deleted > 0) {
        fprintf(out, "deleted %zu old release%s\n", result->releases_deleted,
                plural(result->releases_deleted));
    }
}

/* ---- the command ---- */

/* What no cluster takes; what this one does is for it to say. */
static enum exit_code check_sizes(const struct tree *tree, struct err *err)
{
    for (size_t i = 0; i < tree->n; i++) {
        if (tree->files[i].size > LIMIT_CLIENT_SEND - MIB) {
            char *path = tree_path_text(tree, tree->files[i].path);

            command_fail(err, EXIT_INPUT,
                         "%s has %" PRIu64 " bytes; the maximum value size is %llu MiB",
                         path, tree->files[i].size, LIMIT_CLIENT_SEND / MIB - 1);
            free(path);
            return EXIT_INPUT;
        }
    }
    return EXIT_OK;
}

static enum exit_code prepare(struct import *import, bool *release, struct err *err)
{
    struct session *session = import->session;
    enum exit_code code;
    int rc;

    if (import->tree->n == 0) {
        return command_fail(err, EXIT_INPUT, "%s contains no files", import->tree->name);
    }
    code = check_sizes(import->tree, err);
    if (code != EXIT_OK) {
        return code;
    }
    rc = layout_read(&import->layout, import->options->prefix, 0, import->client,
                     &session->arena, err);
    rc = rc == 0 ? choose_layout(import, release, err) : rc;
    if (rc != 0) {
        return exit_code_of(rc);
    }
    code = check_prune(import, err);
    return code == EXIT_OK && !*release
               ? check_reserved(import->tree, &import->layout, err)
               : code;
}

int import_validate(struct session *session, const struct import_options *options,
                    const struct tree *tree, const char *directory, struct err *err)
{
    int rc = check_sizes(tree, err) == EXIT_OK
                 ? validate_tree(session_client(session), tree, options->strict, err)
                 : ERR_INVALID;

    return rc == 0 && options->check != NULL
               ? validate_command(tree, directory, options->check, err)
               : rc;
}

enum exit_code import_wait(struct session *session, const struct import_options *options,
                           struct slice live, struct err *err)
{
    struct release_step step = {.who = slice_str(options->to != NULL ? options->to : ""),
                                .to = live};

    return options->wait_ms > 0 && live.len > 0
               ? release_wait(session, options->prefix, &step,
                              clock_after(options->wait_ms), err)
               : EXIT_OK;
}

/* A command line cannot show an unprintable key, so its command covers the prefix. */
static void print_undo(const struct import *import, const struct deleted_key *item)
{
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    struct slice base = import->layout.base;
    struct slice end = api_slice(key_range_of_prefix(base, &arena).range_end);
    char *key = plain_text(item->key, item->key.len);
    bool is_printable = slice_eq(slice_str(key), item->key);
    char *command = recover_command_undo(import->session, item->revision,
                                         is_printable ? key : slice_text(base, &arena),
                                         is_printable ? NULL : slice_text(end, &arena));

    fprintf(stderr, "to revert%s: %s\n", is_printable ? "" : " the whole revision",
            command);
    free(command);
    free(key);
    arena_close(&arena);
}

/* Renewals keep succeeding, so the client of such a key does not notice its loss. */
static void warn_of_leased(const struct import *import)
{
    for (const struct deleted_key *item = import->leased->first; item != NULL;
         item = item->next) {
        char *key = quote_unless_plain(item->key);

        if (import->options->dry_run) {
            fprintf(stderr, "warning: --prune would delete the leased key %s\n", key);
        } else {
            fprintf(stderr, "warning: --prune deleted the leased key %s\n", key);
            print_undo(import, item);
        }
        free(key);
    }
}

enum exit_code import_run(struct session *session, const struct import_options *options,
                          const struct tree *tree, struct slice *live, struct err *err)
{
    struct diff diff = {.printer = &session->printer};
    struct deleted_keys leased = {.arena = &session->arena};
    struct import import = {.session = session,
                            .client = session_client(session),
                            .options = options,
                            .tree = tree,
                            .leased = &leased,
                            .diff = options->dry_run ? &diff : NULL};
    bool json = session->printer.format == PRINT_JSON ||
                session->printer.format == PRINT_JSON_BASE64;
    struct import_result result = {0};
    char *prefix, *folder;
    bool release = false;
    enum exit_code code = prepare(&import, &release, err);
    int rc;

    if (code != EXIT_OK) {
        return code;
    }
    if (options->wait_ms > 0 && !release) {
        return command_fail(err, EXIT_ARGUMENTS,
                            "--wait applies only to releases; add --release");
    }
    if (json && options->dry_run) {
        open_json(session, &import); /* differences come while they are found */
    }
    diff.left = prefix = diff_folder_name(options->prefix);
    diff.right = folder = diff_folder_name(tree->name);
    rc = release ? import_release(&import, &result, err)
                 : import_plain(&import, &result, err);
    rc = diff_end(&diff, rc, err);
    warn_of_leased(&import); /* also if a later step has failed */
    free(prefix);
    free(folder);
    code = fence_end(session, exit_code_of(rc), err);
    if (code != EXIT_OK) {
        return code;
    }
    if (json && !options->dry_run) {
        open_json(session, &import);
    }
    if (json) {
        print_json(session, &import, &result);
    } else {
        print_text(session, &import, &result);
        print_remarks(&import, &result);
    }
    lock_skips_print(&result.locks);
    if (!options->dry_run && (result.same || result.pointer.len > 0)) {
        *live = release_id_of(&import.layout, result.release);
    }
    if (!options->dry_run && options->to != NULL && result.pointer.len > 0) {
        hosts_warn_no_match(session, options->prefix, options->to);
    }
    return EXIT_OK;
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    const struct import_options *options = values;
    enum exit_code code = import_check_options(options, err);
    struct slice live = {0};
    struct stat file;
    struct tree tree;
    int rc;

    (void)n_args;
    code = code == EXIT_OK ? fence_begin(session, options->fence, err) : code;
    if (code != EXIT_OK) {
        return code;
    }
    if (stat(args[0], &file) == 0 && !S_ISDIR(file.st_mode)) {
        return command_fail(
            err, EXIT_INPUT,
            "%s: Not a directory; kvctl load stores the keys of an export "
            "or a .env or .properties file",
            args[0]);
    }
    rc =
        tree_open(&tree, args[0], TREE_NO_GIT | (options->follow ? TREE_FOLLOW : 0), err);
    if (rc != 0) {
        return exit_code_of(rc);
    }
    rc = import_validate(session, options, &tree, args[0], err);
    code = rc == 0 ? import_run(session, options, &tree, &live, err) : exit_code_of(rc);
    tree_close(&tree);
    return code == EXIT_OK ? import_wait(session, options, live, err) : code;
}

const struct command command_import = {
    .name = "import",
    .args = "DIR --prefix PREFIX",
    .summary = "store the files of a directory as keys",
    .details =
        "Stores each file as the key PREFIX/path. A directory that fits in one\n"
        "transaction (128 files, 1.5 MiB) is written atomically, and unchanged\n"
        "files are skipped. The directory is stored as a release instead if it is\n"
        "larger, if PREFIX already has releases, or if --release, --release-id,\n"
        "--message, --to or --onto is given:\n\n"
        "  PREFIX/releases/ID/path   the files\n"
        "  PREFIX/releases/ID.json   message, number of files, sha256, file modes\n"
        "  PREFIX/current            holds \"PREFIX/releases/ID/\"; updated last\n\n"
        "Readers get PREFIX/current first and then the keys that it points to, so\n"
        "they never see a partial release. If nothing differs from the current\n"
        "release, nothing is stored. The files of a release that was rolled back\n"
        "are rejected until they change.\n\n"
        "Because large directories become releases, export and import are not a\n"
        "way to back up and restore arbitrary keys. Use kvctl dump and kvctl\n"
        "load for that, or kvctl mirror --prefix PREFIX --once.\n\n"
        "--prune never deletes releases, or keys under a nested prefix that has\n"
        "releases. Entries of locks and elections are neither deleted nor\n"
        "overwritten. The record of a --once-per job is not set back if the\n"
        "history shows that a job wrote it.\n\n"
        "Symbolic links (without --follow), devices and pipes are rejected; .git\n"
        "and empty directories are skipped. A file that the cluster would not\n"
        "accept is rejected before anything is written.\n\n"
        "Malformed .json, .yaml, .yml and .kvt files, repeated keys, unknown YAML\n"
        "aliases and editor leftovers (such as *~, *.swp and *.orig) cause a\n"
        "warning. So do files that hosts would reject, such as a template with a\n"
        "missing key. With --strict, or if --check fails, nothing is stored and the\n"
        "exit code is 3. --dry-run checks the request size limit and quotas. A\n"
        "template filter such as | toJSON is always an error.\n\n"
        "Examples:\n"
        "  kvctl import conf/ --prefix /app --prune\n"
        "  kvctl import conf/ --prefix /app --release --message \"new port\" --dry-run\n"
        "  kvctl import site/ --prefix /www --release-id build-57 --keep 5\n",
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .options_size = sizeof(struct import_options),
    .args_min = 1,
    .args_max = 1,
    .run = run,
};
