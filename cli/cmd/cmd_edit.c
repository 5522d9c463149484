/* kvctl edit: changes a value in an editor and stores it by compare-and-swap.
 *
 * The draft lives in a private directory. It is kept, and its path is printed, whenever
 * it has changes that were not stored. */
#include <ctype.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/mem.h"
#include "cli/command.h"
#include "cli/errors.h"
#include "cli/files/folder_swap.h"
#include "cli/input.h"
#include "cli/print/print_ops.h"
#include "cli/release/preflight.h"
#include "cli/release/staging.h"
#include "cli/release/validate.h"
#include "cli/requests.h"
#include "cli/run/editor.h"

#define NAME_BYTES_MAX 100

struct options {
    bool create;
    bool ignore_releases;
};

static const struct option_spec specs[] = {
    {"create", 0, OPTION_FLAG, offsetof(struct options, create), NULL,
     "start with an empty value if the key is missing"},
    {"ignore-releases", 0, OPTION_FLAG, offsetof(struct options, ignore_releases), NULL,
     PREFLIGHT_IGNORE_HELP},
};

struct edit {
    struct session *session;
    const char *key;
    Mvccpb__KeyValue original; /* all zero for a new key */
    char *directory;
    char *draft;
    struct slice edited;
    bool changed;
};

static int read_original(struct edit *edit, bool create, struct err *err)
{
    Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;
    Etcdserverpb__RangeResponse *res;
    const ProtobufCBinaryData *value = &edit->original.value;
    int rc;

    range.key = api_bytes(slice_str(edit->key));
    rc = session_call(edit->session, &client_range, &range.base, &res, err);
    if (rc != 0) {
        return rc;
    }
    if (res->n_kvs == 0) {
        return create ? 0
                      : err_set(err, ERR_NOT_FOUND,
                                "no such key: \"%s\"; --create creates it", edit->key);
    }
    edit->original = *res->kvs[0];
    if (value->len > 0 && memchr(value->data, 0, value->len) != NULL) {
        return err_set(err, ERR_INVALID,
                       "the value is binary; use kvctl get -w raw and kvctl put --file");
    }
    return 0;
}

/* Runs before the editor opens, so the new value is binary, unlike the old one. */
static int check_releases(const struct edit *edit, struct err *err)
{
    struct guard guard = {.client = session_client(edit->session), .authored = true};
    int rc;

    guard_add(&guard, GUARD_PUT, slice_str(edit->key), slice_of("", 1));
    rc = guard_check(&guard, err);
    guard_close(&guard);
    return rc;
}

/* The draft is named after the key, so that the editor recognizes the file type. */
static int write_draft(struct edit *edit, struct err *err)
{
    const char *slash = strrchr(edit->key, '/');
    const char *name = slash != NULL ? slash + 1 : edit->key;
    int rc = staging_directory(&edit->directory, err);

    if (rc != 0) {
        return rc;
    }
    name += strlen(name) > NAME_BYTES_MAX ? strlen(name) - NAME_BYTES_MAX : 0;
    name = name[strspn(name, ".")] != '\0' ? name : "value";
    edit->draft = mem_printf("%s/%s", edit->directory, name);
    for (char *c = edit->draft + strlen(edit->directory) + 1; *c != '\0'; c++) {
        if (!isalnum((unsigned char)*c) && *c != '.' && *c != '-') {
            *c = '_';
        }
    }
    return editor_write(edit->draft, api_slice(edit->original.value), err);
}

/* Editors end the last line with a newline. It is dropped if the old value had none, or
 * if there was no value and the new one is a single line. */
static struct slice without_added_newline(struct slice old, struct slice text)
{
    if (text.len == 0 || text.ptr[text.len - 1] != '\n' ||
        (old.len > 0 ? old.ptr[old.len - 1] == '\n'
                     : memchr(text.ptr, '\n', text.len - 1) != NULL)) {
        return text;
    }
    text.len--;
    text.len -= text.len > 0 && text.ptr[text.len - 1] == '\r' &&
                (old.len == 0 || old.ptr[old.len - 1] != '\r');
    return text;
}

static int edit_once(struct edit *edit, struct err *err)
{
    struct slice old = api_slice(edit->original.value);
    int editor_rc = editor_run(edit->draft, err);
    int rc = input_read_file(edit->draft, LIMIT_INPUT_BYTES, &edit->session->arena,
                             &edit->edited, editor_rc == 0 ? err : NULL);

    edit->edited = without_added_newline(old, edit->edited);
    edit->changed = rc != 0 || !slice_eq(edit->edited, old);
    rc = editor_rc != 0 ? editor_rc : rc;
    if (rc != 0 || !edit->changed) {
        return rc;
    }
    if (edit->edited.len == 0) {
        edit->changed = false;
        return err_set(err, ERR_CANCELED,
                       "the file is empty, so nothing was stored; kvctl put can store an "
                       "empty value");
    }
    return validate_edit(session_client(edit->session), edit->key,
                         old.len > 0 ? old : slice_of(NULL, 0), edit->edited, err);
}

static int edit_until_valid(struct edit *edit, struct err *err)
{
    int rc;

    while ((rc = edit_once(edit, err)) == ERR_INVALID && isatty(STDIN_FILENO)) {
        fprintf(stderr, "%s\n", err->text);
        if (editor_ask("[e]dit again, or [Q]uit: ") != 'e') {
            break;
        }
    }
    return rc;
}

/* An unchanged modification revision implies an unchanged lease. */
static int store(struct edit *edit, struct err *err)
{
    struct conditions conditions = {.if_rev = edit->original.mod_revision};
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    Etcdserverpb__ResponseOp *done;
    int rc;

    put.key = api_bytes(slice_str(edit->key));
    put.value = api_bytes(edit->edited);
    put.lease = edit->original.lease;
    rc = session_call_if(edit->session, &conditions, edit->key, put.key,
                         op_of_put(&edit->session->arena, &put), &done, err);
    if (rc == 0) {
        print_put(&edit->session->printer, done->response_put);
    }
    return rc == ERR_UNMET ? err_prefix(err, rc, "the key changed while you edited it")
                           : rc;
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    struct edit edit = {.session = session, .key = args[0]};
    const struct options *options = values;
    int rc = options->ignore_releases ? 0 : check_releases(&edit, err);

    rc = rc == 0 ? read_original(&edit, options->create, err) : rc;
    rc = rc == 0 ? write_draft(&edit, err) : rc;
    rc = rc == 0 ? edit_until_valid(&edit, err) : rc;
    if (rc == 0 && edit.changed) {
        rc = store(&edit, err);
    } else if (rc == 0) {
        fputs("the value is unchanged: nothing was stored\n", session->printer.out);
    }
    if (rc != 0 && edit.changed && access(edit.draft, F_OK) == 0) {
        fprintf(stderr, "your version is saved in %s\n", edit.draft);
    } else if (edit.directory != NULL) {
        folder_remove(edit.directory);
    }
    free(edit.directory);
    free(edit.draft);
    return exit_code_of(rc);
}

const struct command command_edit = {
    .name = "edit",
    .args = "KEY",
    .summary = "change a value in an editor, with compare-and-swap",
    .details =
        "Opens the value in $VISUAL, $EDITOR or vi and stores the result. The key\n"
        "keeps its lease. A final newline that the editor adds is removed. Saving\n"
        "an empty file cancels the edit.\n\n"
        "If another client changed the key in the meantime, the exit code is 4.\n"
        "An edit that makes the value of a .json, .yaml or .yml key invalid is\n"
        "rejected with exit code 3. In both cases nothing is stored, the edited\n"
        "file is kept, and its path is printed.\n\n"
        "A file, manifest or pointer of a release is rejected with exit code 4; use\n"
        "kvctl release edit instead. Other keys under a prefix that has releases\n"
        "get a warning, unless a template of a live release reads them.\n\n"
        "Example:\n"
        "  kvctl edit /app/config.json\n",
    .output = OUTPUT_TEXT,
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .options_size = sizeof(struct options),
    .args_min = 1,
    .args_max = 1,
    .run = run,
};
