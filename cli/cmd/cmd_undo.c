/* kvctl undo: reverts the changes made by one revision. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/command.h"
#include "cli/history/undo.h"
#include "cli/lib/refusal.h"
#include "cli/print/quote.h"
#include "cli/release/diff.h"
#include "cli/requests.h"

struct options {
    bool prefix;
    bool dry_run;
    bool ignore_releases;
};

static const struct option_spec specs[] = {
    {"prefix", 0, OPTION_FLAG, offsetof(struct options, prefix), NULL,
     "revert only keys with the prefix KEY"},
    {"dry-run", 0, OPTION_FLAG, offsetof(struct options, dry_run), NULL,
     "show the changes without applying them"},
    {"ignore-releases", 0, OPTION_FLAG, offsetof(struct options, ignore_releases), NULL,
     PREFLIGHT_IGNORE_HELP},
};

static int parse_revision(const char *text, int64_t *revision, struct err *err)
{
    char *end;

    *revision = strtoll(text, &end, 10);
    return *revision > 1 && *end == '\0'
               ? 0
               : err_set(
                     err, ERR_INVALID,
                     "\"%s\" is not a valid revision; see the first column of kvctl log",
                     text);
}

/* ---- dry run ---- */

static struct file_item item_of(const struct kvd_kv *kv)
{
    return kv != NULL
               ? (struct file_item){.path = slice_of(kv->key.ptr, kv->key.len),
                                    .content = slice_of(kv->value.ptr, kv->value.len)}
               : (struct file_item){0};
}

static int show(void *owner, const struct kvd_kv *now, const struct kvd_kv *was,
                struct err *err)
{
    struct file_item left = item_of(now);
    struct file_item right = item_of(was);

    return diff_file(owner, &left, &right, err);
}

static bool is_json(const struct session *session)
{
    return session->printer.format == PRINT_JSON ||
           session->printer.format == PRINT_JSON_BASE64;
}

static void open_json(struct session *session)
{
    session->printer.json.out = session->printer.out;
    json_open_object(&session->printer.json);
}

static int show_all(struct session *session, struct undo *undo, struct err *err)
{
    struct diff diff = {.printer = &session->printer, .left = "now", .right = "before"};
    struct json *j = &session->printer.json;
    int rc;

    if (is_json(session)) {
        open_json(session);
        json_name(j, "differences");
        json_open_array(j);
    }
    rc = diff_end(&diff, undo_check(undo, show, &diff, err), err);
    if (is_json(session)) {
        json_close_array(j);
    }
    undo->done = diff.files;
    return rc;
}

/* ---- results ---- */

static void print_json(struct session *session, const struct undo *undo, bool dry_run)
{
    struct json *j = &session->printer.json;

    if (!dry_run) {
        open_json(session);
    }
    json_name(j, dry_run ? "would_undo" : "undone");
    json_int(j, undo->revision);
    last_writer_json(&undo->by, j);
    json_name(j, "keys");
    json_uint(j, undo->done);
    json_name(j, "leases_ended");
    json_uint(j, undo->ended);
    if (undo->locks.n > 0) {
        json_name(j, "locks");
        json_uint(j, undo->locks.n);
    }
    if (undo->done_at > 0) {
        json_name(j, "revision");
        json_int(j, undo->done_at);
    }
    json_close_object(j);
    fputc('\n', session->printer.out);
}

static void print_text(FILE *out, const struct undo *undo, bool dry_run)
{
    size_t restored = undo->done - undo->deleted;
    const char *name = last_writer_name(&undo->by);
    const char *of = *name != '\0' ? " made by " : "";
    char *by = plain_text(slice_str(name), strlen(name));

    if (dry_run) {
        fprintf(out, "would undo revision %" PRId64 "%s%s: %zu key%s\n", undo->revision,
                of, by, undo->done, undo->done == 1 ? "" : "s");
    } else if (undo->done > 0) {
        fprintf(out, "undid revision %" PRId64 "%s%s: %zu key%s restored", undo->revision,
                of, by, restored, restored == 1 ? "" : "s");
        if (undo->deleted > 0) {
            fprintf(out, ", %zu deleted", undo->deleted);
        }
        fprintf(out, ", at revision %" PRId64 "\n", undo->done_at);
    } else if (undo->locks.n > 0) {
        fprintf(out, "revision %" PRId64 "%s%s: no key restored\n", undo->revision, of,
                by);
    } else if (undo->ended == 0) {
        fprintf(out, "revision %" PRId64 "%s%s is already undone\n", undo->revision, of,
                by);
    }
    if (undo->ended > 0) {
        fprintf(out, "%zu key%s not restored because %s\n", undo->ended,
                undo->ended == 1 ? "" : "s",
                undo->ended == 1 ? "its lease no longer exists"
                                 : "their leases no longer exist");
    }
    free(by);
}

static int revert(struct undo *undo, struct err *err)
{
    int rc = undo_check(undo, NULL, NULL, err);

    rc = rc == 0 ? undo_do(undo, err) : rc;
    if (rc != 0 && undo->done > 0) {
        fprintf(stderr, "%zu of %zu keys were %s before this error:\n", undo->done,
                undo->n, undo->deleted > 0 ? "restored or deleted" : "restored");
    }
    return rc;
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    const struct options *options = values;
    struct slice *keys = slices_of_args(&session->arena, args + 1, n_args - 1);
    struct key_range range = key_range_of_prefix(slice_of(NULL, 0), &session->arena);
    struct undo undo;
    int64_t revision;
    int rc;

    if (parse_revision(args[0], &revision, err) != 0 ||
        (n_args > 1 && key_range_parse(keys, n_args - 1, options->prefix, false,
                                       &session->arena, &range, err) != 0)) {
        return EXIT_ARGUMENTS;
    }
    rc = undo_open(&undo, session, &range, revision, err);
    undo.ignore_releases = options->ignore_releases;
    if (rc == 0) {
        rc = options->dry_run ? show_all(session, &undo, err) : revert(&undo, err);
    }
    if (rc == 0 && is_json(session)) {
        print_json(session, &undo, options->dry_run);
    } else if (rc == 0) {
        print_text(session->printer.out, &undo, options->dry_run);
    }
    if (rc == 0) {
        lock_skips_print(&undo.locks);
    }
    undo_close(&undo);
    if (rc == KVD_REFUSED && n_args == 1 &&
        refusal_in(err) == REFUSAL_PERMISSION_DENIED) {
        err_set(err, rc,
                "no permission to read all keys; specify a range, such as kvctl undo %s "
                "--prefix /app/",
                args[0]);
    }
    return session_kvd_exit_code(rc);
}

const struct command command_undo = {
    .name = "undo",
    .args = "REVISION [KEY [RANGE_END]]",
    .summary = "revert the changes made by a revision",
    .details = "Restores the keys that REVISION wrote or deleted to their previous\n"
               "state. Specify a key or range to restore only some of them. If any of\n"
               "these keys has changed since, kvctl writes nothing, reports who changed\n"
               "it and exits with code 4. Use kvctl log to find the revision; compacted\n"
               "revisions cannot be undone. Nothing is written if the result would\n"
               "exceed a quota or damage a release.\n\n"
               "A key that had a lease is restored with that lease, or skipped if the\n"
               "lease no longer exists. Keys that do not fit in one transaction are\n"
               "restored in several; after an interruption, repeat the command to\n"
               "resume.\n\n"
               "Entries of locks and elections are skipped. The record of a\n"
               "--once-per job is not set back if the history shows that a job\n"
               "wrote it.\n\n"
               "Examples:\n"
               "  kvctl undo 8213 --dry-run\n"
               "  kvctl undo 8213 --prefix /app/\n",
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .options_size = sizeof(struct options),
    .args_min = 1,
    .args_max = 3,
    .run = run,
};
