/* kvctl export: writes keys to files. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "cli/command.h"
#include "cli/files/copy_mark.h"
#include "cli/filter/filter_folder.h"
#include "cli/history/at_option.h"
#include "cli/print/print_ops.h"
#include "cli/print/quote.h"
#include "cli/release/host_option.h"
#include "cli/release/working_copy.h"
#include "cli/requests.h"

struct export_options {
    struct option_texts prefixes;
    const char *release_id;
    int64_t rev;
    const char *at;
    const char *name;
    struct option_texts labels;
    bool render;
    struct option_texts pipes;
    bool yes;
    const char *consistency;
};

#define FIELD(name) offsetof(struct export_options, name)

static const struct option_spec specs[] = {
    {"prefix", 0, OPTION_TEXTS, FIELD(prefixes), "PREFIX",
     "export the keys under PREFIX/, or its current release; repeatable"},
    {"release-id", 0, OPTION_TEXT, FIELD(release_id), "ID",
     "export this release instead of the current one"},
    {"rev", 0, OPTION_NUMBER, FIELD(rev), "N", "export the keys as of revision N"},
    {"at", 0, OPTION_TEXT, FIELD(at), "TIME", AT_OPTION_HELP},
    {"label", 0, OPTION_TEXTS, FIELD(labels), "WORD",
     "export the release for hosts with this label; repeatable"},
    {"name", 0, OPTION_TEXT, FIELD(name), "NAME",
     "export the release for the host with this name"},
    {"render", 0, OPTION_FLAG, FIELD(render), NULL,
     "render templates (files ending in .kvt)"},
    {"pipe", 0, OPTION_TEXTS, FIELD(pipes), "SUFFIX=COMMAND",
     "pipe files ending in SUFFIX through COMMAND"},
    {"yes", 0, OPTION_FLAG, FIELD(yes), NULL, "overwrite existing files"},
    {"consistency", 0, OPTION_TEXT, FIELD(consistency), "LEVEL",
     "l for linearizable (default) or s for serializable reads"},
};

/* The parsed options. */
struct plan {
    struct layers_choice choice;
    struct host host;
    struct filter_options filter;
    bool serializable; /* read from the server's local state */
};

static int make_plan(const struct export_options *options, struct arena *arena,
                     struct plan *plan, struct err *err)
{
    int rc;

    if (options->prefixes.n == 0) {
        return err_set(err, ERR_INVALID,
                       "missing --prefix; example: kvctl export DIR --prefix /app");
    }
    if (options->release_id != NULL && !layout_id_valid(options->release_id)) {
        return err_set(err, ERR_INVALID,
                       "--release-id \"%s\": expected a single name without slashes",
                       options->release_id);
    }
    rc = consistency_parse(options->consistency, &plan->serializable, err);
    rc = rc == 0
             ? host_option_take(options->name, &options->labels, arena, &plan->host, err)
             : rc;
    rc = rc == 0 ? filter_pipes_parse(&options->pipes, arena, &plan->filter, err) : rc;
    plan->filter.render = options->render;
    plan->filter.host = plan->host.name;
    plan->choice = (struct layers_choice){.prefixes = options->prefixes.items,
                                          .n = options->prefixes.n,
                                          .release_id = options->release_id,
                                          .rev = options->rev};
    if (options->name != NULL || options->labels.n > 0) {
        plan->choice.host = &plan->host;
    }
    return rc;
}

/* Records for kvctl import which release the directory is a copy of. A merged or filtered
 * directory is not a copy. */
static int mark_copy(struct client *client, const struct plan *plan,
                     const struct layers *layers, const char *folder, bool overwrite,
                     struct err *err)
{
    const struct export *only = &layers->items[0];
    bool filtered = plan->filter.render || plan->filter.n_pipes > 0;

    if (!only->release || layers->n > 1 || filtered) {
        copy_mark_remove(folder);
        if (filtered) {
            copy_mark_set_filtered(folder, true);
        }
        return 0;
    }
    return working_copy_update(client, only, plan->choice.prefixes[0], folder, overwrite,
                               err);
}

static void report(FILE *out, const struct layers *layers,
                   const struct filter_written *written, const char *folder)
{
    const char *separator = "";
    char size[SIZE_TEXT_MAX];

    size_text((int64_t)written->bytes, size);
    fprintf(out, "wrote %zu file%s (%s) from ", written->files,
            written->files == 1 ? "" : "s", size);
    for (size_t i = 0; i < layers->n; i++) {
        struct slice base = layers->items[i].base;
        char *name = quote_unless_plain(base);

        if (layers->items[i].modified) {
            fprintf(stderr,
                    "warning: the files under %s were changed after they were stored\n",
                    name);
        }
        if (layers->items[i].modes_lost) {
            fprintf(stderr,
                    "warning: %s has no readable manifest; all its files get mode 0600\n",
                    name);
        }
        free(name);
        if (layers->items[i].n > 0) {
            fprintf(out, "%s%.*s", separator, (int)base.len, (const char *)base.ptr);
            separator = ", ";
        }
    }
    fprintf(out, " to %s, as of revision %" PRId64 "\n", folder, layers->rev);
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    const struct export_options *options = values;
    struct plan plan = {0};
    struct filter_written written;
    struct filter *filter;
    struct layers layers;
    enum exit_code code;
    int rc;

    (void)n_args;
    if (make_plan(options, &session->arena, &plan, err) != 0) {
        return EXIT_ARGUMENTS;
    }
    if (plan.serializable) {
        client_read_here(session_client(session));
    }
    code = at_option_take(session, options->at, &plan.choice.rev, err);
    if (code != EXIT_OK) {
        return code;
    }
    rc = layers_open(&layers, session_client(session), &plan.choice, err);
    filter = filter_open(&plan.filter, session_client(session), layers.rev);
    rc = rc == 0 ? filter_write(filter, &layers, args[0], options->yes, &written, err)
                 : rc;
    rc = rc == 0 ? mark_copy(session_client(session), &plan, &layers, args[0],
                             options->yes, err)
                 : rc;
    if (rc == 0) {
        report(session->printer.out, &layers, &written, args[0]);
    }
    filter_close(filter);
    layers_close(&layers);
    return exit_code_of(rc);
}

const struct command command_export = {
    .name = "export",
    .args = "DIR --prefix PREFIX...",
    .summary = "write keys to files",
    .details =
        "The reverse of kvctl import. Writes each key under PREFIX/, or in the\n"
        "release that PREFIX/current points to, to a file in DIR. All keys are\n"
        "read at one revision. If DIR is an earlier export of the same prefix,\n"
        "--yes also removes the unmodified files that have since been deleted from\n"
        "the release. Other files in DIR are not touched.\n\n"
        "The command fails before writing anything if the release is incomplete,\n"
        "if a file exists and --yes is not given, or if a key is not a valid path\n"
        "inside DIR: it contains .. or a zero byte, or is both a file and a\n"
        "directory (a and a/b).\n\n"
        "Use export to preview what a host would receive. If several prefixes\n"
        "contain the same path, the last prefix takes precedence. --render\n"
        "expands {{/KEY}}, {{/KEY|DEFAULT}}, {{each /PREFIX/}}{{name}}\n"
        "{{value}}{{end}} and {{host}} in files ending in .kvt. With --pipe\n"
        ".age='age -d -i host.key', the file db.key.age is piped through the\n"
        "command and written as db.key with mode 0600.\n\n"
        "Examples:\n"
        "  kvctl export /tmp/app --prefix /app\n"
        "  kvctl export /tmp/old --prefix /www --release-id build-56\n"
        "  kvctl export /tmp/seen --prefix /base --prefix /app --label canary --render\n",
    .output = OUTPUT_TEXT,
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .options_size = sizeof(struct export_options),
    .args_min = 1,
    .args_max = 1,
    .run = run,
};
