/* kvctl diff: compares the keys under a prefix with their past, another prefix, another
 * cluster or a file. Each side is a file_source, so the output is that of release diff.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "cli/command.h"
#include "cli/history/at_option.h"
#include "cli/load/formats.h"
#include "cli/release/diff.h"
#include "cli/release/report.h"
#include "cli/source_option.h"

struct options {
    int64_t rev;
    const char *at;
    bool color;
    const char *file;
    struct load_options load;
    struct source_options source;
};

#define FIELD(name) offsetof(struct options, name)

static const struct option_spec specs[] = {
    {"rev", 0, OPTION_NUMBER, FIELD(rev), "N", "read the first PREFIX as of revision N"},
    {"at", 0, OPTION_TEXT, FIELD(at), "TIME", AT_OPTION_HELP},
    {"color", 0, OPTION_FLAG, FIELD(color), NULL, DIFF_COLOR_HELP},
    {"file", 0, OPTION_TEXT, FIELD(file), "FILE",
     "compare PREFIX with a file that kvctl load reads; - is stdin"},
    {"format", 0, OPTION_TEXT, FIELD(load.format), "NAME",
     "format of the file, as for kvctl load (default: detected)"},
    {"strip-prefix", 0, OPTION_TEXT, FIELD(load.strip_prefix), "PREFIX",
     "remove this prefix from the keys of the file"},
    {"profile", 0, OPTION_TEXT, FIELD(load.profile), "NAMES",
     "frozen: Spring profiles of the file, as for kvctl load"},
    {"variables", 0, OPTION_TEXT, FIELD(load.variables), "MODE",
     "treatment of ${VAR} in the file, as for kvctl load"},
    SOURCE_SPECS(struct options),
};

struct side {
    struct layout layout;
    char *name;
    struct file_source keys;
};

/* rev 0: now. An empty prefix stands for all keys. */
static int open_prefix(struct side *side, struct session *session, const char *prefix,
                       const char *label, int64_t rev, struct err *err)
{
    struct client *client = session_client(session);
    char *name = diff_folder_name(prefix);
    int rc = layout_read(&side->layout, prefix, rev, client, &session->arena, err);

    side->name = mem_printf("%s%s", label, name);
    side->layout.base.len = *prefix != '\0' ? side->layout.base.len : 0;
    free(name);
    if (rc != 0) {
        return err_prefix(err, rc, "%s", side->name);
    }
    file_source_release(&side->keys, client, side->layout.base, slice_of(NULL, 0),
                        side->layout.revision);
    return 0;
}

static void warn_of_releases(const struct side *from, const struct side *to)
{
    const struct side *side = to->layout.pointer.len > 0 ? to : from;

    if (side->layout.pointer.len > 0) {
        fprintf(stderr,
                "warning: %s has releases; kvctl release diff compares the files that "
                "hosts receive\n",
                side->name);
    }
}

static bool is_dated(const struct options *options)
{
    return options->rev != 0 || options->at != NULL;
}

/* The session is that of the first side's cluster, which also resolves --at. */
static enum exit_code open_first(struct side *side, struct session *session,
                                 const struct options *options, const char *prefix,
                                 struct err *err)
{
    const char *cluster = source_option_given(&options->source) ? "source:" : "";
    int64_t rev = options->rev;
    enum exit_code code = at_option_take(session, options->at, &rev, err);
    char *label;

    if (code != EXIT_OK) {
        return code;
    }
    label = is_dated(options) ? mem_printf("%srev%" PRId64 ":", cluster, rev)
                              : mem_strdup(cluster);
    code = exit_code_of(open_prefix(side, session, prefix, label, rev, err));
    free(label);
    return code;
}

/* A dump of the prefix itself holds full keys, and needs no --strip-prefix. */
static enum exit_code open_file(struct side *side, struct load_pairs *pairs,
                                const struct options *options, struct slice base,
                                struct err *err)
{
    struct load_options load = options->load;
    enum exit_code code;
    bool full;

    load.prefix = "/";
    code = load_read(pairs, options->file, &load, err);
    full = load.strip_prefix == NULL && pairs->format < LOAD_ENV;
    if (base.len > 0 && base.ptr[0] == '/') {
        base = slice_of(base.ptr + 1, base.len - 1);
    }
    for (size_t i = 0; code == EXIT_OK && i < pairs->n; i++) {
        struct slice *key = &pairs->items[i].key;

        *key = slice_of(key->ptr + 1, key->len - 1);
        full = full && slice_starts_with(*key, base);
    }
    side->name =
        diff_folder_name(strcmp(options->file, "-") == 0 ? "stdin" : options->file);
    file_source_pairs(&side->keys, pairs, full ? base.len : 0);
    return code;
}

static const char *usage_error(const struct options *options, const char **args,
                               size_t n_args)
{
    const struct load_options *load = &options->load;
    bool remote = source_option_given(&options->source);

    if (options->rev < 0) {
        return "--rev must be at least 1";
    }
    if (options->file != NULL) {
        return n_args > 1 || remote || *args[0] == '\0'
                   ? "--file is compared with one non-empty PREFIX of the current cluster"
                   : NULL;
    }
    if (load->format != NULL || load->strip_prefix != NULL || load->variables != NULL ||
        load->profile != NULL) {
        return "--format, --profile, --strip-prefix and --variables require --file";
    }
    return n_args == 1 && !remote && !is_dated(options)
               ? "specify a second PREFIX, --file FILE or --from-context CONTEXT, or a "
                 "past state with --at TIME or --rev N"
               : NULL;
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    const struct options *options = values;
    bool remote = source_option_given(&options->source);
    const char *problem = usage_error(options, args, n_args);
    struct diff diff = {.printer = &session->printer, .color = options->color};
    struct side from = {0}, to = {0};
    struct load_pairs pairs = {0};
    enum exit_code code = EXIT_ARGUMENTS;
    struct session source;

    if (problem != NULL) {
        return command_fail(err, EXIT_ARGUMENTS, "%s", problem);
    }
    if (source_option_open(&source, session, &options->source, err) == 0) {
        code = open_first(&from, remote ? &source : session, options, args[0], err);
    }
    if (code == EXIT_OK) {
        int64_t rev = remote || is_dated(options) ? 0 : from.layout.revision;

        code =
            options->file != NULL
                ? open_file(&to, &pairs, options, from.layout.base, err)
                : exit_code_of(open_prefix(&to, session, args[n_args - 1], "", rev, err));
    }
    if (code == EXIT_OK) {
        warn_of_releases(&from, &to);
        diff.left = from.name;
        diff.right = to.name;
        code = report_diff(session, &from.layout, &diff, &from.keys, &to.keys, err);
    }
    if (code == EXIT_OK && diff.compared == 0) {
        code =
            command_fail(err, EXIT_INPUT, "neither side has any keys; check the prefix");
    }
    file_source_close(&from.keys);
    file_source_close(&to.keys);
    free(from.name);
    free(to.name);
    load_pairs_close(&pairs);
    session_close(&source);
    return code;
}

const struct command command_diff = {
    .name = "diff",
    .args = "PREFIX [PREFIX]",
    .summary = "compare a prefix with its past, another prefix, a cluster or a file",
    .details =
        "Compares the keys under the first PREFIX/ with those under the second, and\n"
        "prints the differences as a unified diff. With --from-context or --from,\n"
        "the first prefix is read from that cluster, and the second defaults to the\n"
        "same name. With --file, the file is the new side. Leases and revisions are\n"
        "not compared. Exits with code 4 if the sides differ, and with code 3 if\n"
        "neither has any keys.\n\n"
        "With --at or --rev, the first prefix is read from the history. The second\n"
        "side is current, and defaults to the same prefix.\n\n"
        "Examples:\n"
        "  kvctl diff /app --at 2h --color\n"
        "  kvctl diff /staging /prod\n"
        "  kvctl diff /app --from-context staging --context prod\n"
        "  kvctl diff /app --file .env\n",
    .output = OUTPUT_NO_TABLE,
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .options_size = sizeof(struct options),
    .args_min = 1,
    .args_max = 2,
    .run = run,
};
