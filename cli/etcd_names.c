#include "cli/etcd_names.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "cli/command_find.h"
#include "cli/requests.h"
#include "node/config/version.h"
#include "node/offline/etcd_layout.h"

/* etcdctl's exit codes, where they mean something else than kvctl's. */
#define ETCD_EXIT_BAD_FEATURE ((enum exit_code)4)
#define ETCD_EXIT_INTERRUPTED ((enum exit_code)5)

const char *etcd_names_find(const char *program)
{
    const char *name = program != NULL ? basename(program) : "";

    return strcmp(name, "etcdctl") == 0 || strcmp(name, "etcdutl") == 0 ? name : NULL;
}

/* ---- arguments ---- */

/* These tune Go's gRPC client. Returns the number of words that the option occupies. */
static size_t count_ignored(const char *const *words, size_t n)
{
    static const char *const options[] = {"--keepalive-time", "--keepalive-timeout",
                                          "--max-request-bytes", "--max-recv-bytes"};
    size_t len = strcspn(words[0], "=");

    for (size_t i = 0; i < ARRAY_LEN(options); i++) {
        if (strlen(options[i]) == len && strncmp(words[0], options[i], len) == 0) {
            return words[0][len] == '=' ? 1 : n > 1 && words[1][0] != '-' ? 2 : 0;
        }
    }
    return 0;
}

/* etcdctl's commands. It accepts any abbreviation that is unique among them. */
static const struct etcd_command {
    const char *name;
    const char *subcommands[8];
    const char *missing; /* what to do instead, if kvctl lacks the command */
} etcd_commands[] = {
    {"alarm", {"disarm", "list"}},
    {"auth", {"disable", "enable", "status"}},
    {"check", .missing = "use etcd's own etcdctl, which works with kvd"},
    {"compaction"},
    {"completion"},
    {"defrag"},
    {"del"},
    {"downgrade", .missing = "see kvctl upgrade status --help"},
    {"elect"},
    {"endpoint", {"hashkv", "health", "status"}},
    {"get"},
    {"help"},
    {"lease", {"grant", "keep-alive", "list", "revoke", "timetolive"}},
    {"lock"},
    {"make-mirror", .missing = "use kvctl mirror --from SOURCE --endpoints DESTINATION"},
    {"member", {"add", "list", "promote", "remove", "update"}},
    {"move-leader"},
    {"put"},
    {"role", {"add", "delete", "get", "grant-permission", "list", "revoke-permission"}},
    {"snapshot", {"restore", "save", "status"}},
    {"txn"},
    {"user", {"add", "delete", "get", "grant-role", "list", "passwd", "revoke-role"}},
    {"version"},
    {"watch"},
};

/* Replaces *word if it begins exactly one of the names. Returns its index, or else n. */
static size_t expand(const char **word, const char *const *names, size_t n)
{
    size_t found = n;

    for (size_t i = 0; word != NULL && i < n && names[i] != NULL; i++) {
        if (**word != '\0' && strncmp(names[i], *word, strlen(*word)) == 0) {
            if (found < n) {
                return n;
            }
            found = i;
        }
    }
    if (found < n) {
        *word = names[found];
    }
    return found;
}

static int expand_command(const char **words, size_t n, struct err *err)
{
    const char *names[ARRAY_LEN(etcd_commands)];
    const struct etcd_command *command;
    size_t found;

    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        names[i] = etcd_commands[i].name;
    }
    found = expand(command_word(words, n, 0), names, ARRAY_LEN(names));
    if (found == ARRAY_LEN(names)) {
        return 0;
    }
    command = &etcd_commands[found];
    if (command->missing != NULL) {
        return err_set(err, ERR_INVALID, "kvd's etcdctl has no %s; %s", command->name,
                       command->missing);
    }
    expand(command_word(words, n, 1), command->subcommands,
           ARRAY_LEN(command->subcommands));
    return 0;
}

int etcd_names_begin(struct session *session, const char **words, size_t *n,
                     struct err *err)
{
    const char *api = getenv("ETCDCTL_API");
    size_t i = 0;

    /* v2's ls, set and rm would otherwise act on v3 keys. */
    if (api != NULL && *api != '\0' && strcmp(api, "3") != 0) {
        return err_set(err, ERR_INVALID,
                       "ETCDCTL_API=%s: kvd supports only the v3 API; set ETCDCTL_API=3",
                       api);
    }
    session->printer.etcd = true;
    session->settings.fixed_endpoints = true;
    while (i < *n && strcmp(words[i], "--") != 0) {
        size_t ignored = count_ignored(&words[i], *n - i);

        *n -= ignored;
        memmove((void *)&words[i], (const void *)&words[i + ignored],
                (*n - i) * sizeof(*words));
        i += ignored == 0;
    }
    return expand_command(words, *n, err);
}

static bool has_protobuf(const struct command *command)
{
    return command == &command_get || command == &command_put ||
           command == &command_del || command == &command_txn ||
           command == &command_watch || command == &command_member_list;
}

static bool ignores_format(const struct command *command)
{
    return command->output == OUTPUT_TEXT || command == &command_snapshot_save ||
           command == &command_compaction || command == &command_auth_enable ||
           command == &command_auth_disable;
}

enum exit_code etcd_names_adapt(struct session *session, const struct command *command,
                                struct err *err)
{
    struct settings *set = &session->settings;
    enum print_format format;

    if (!print_format_parse(set->write_out, &format) ||
        (format == PRINT_PROTOBUF && !has_protobuf(command) &&
         !ignores_format(command))) {
        return command_fail(err, ETCD_EXIT_BAD_FEATURE,
                            "%s has no output format \"%s\"; use -w simple or -w json",
                            command->name, set->write_out);
    }
    if (ignores_format(command) ||
        (format == PRINT_TABLE && command->output == OUTPUT_NO_TABLE)) {
        set->write_out = settings_defaults.write_out;
    } else if (format == PRINT_JSON) {
        set->write_out = "json-base64";
    }
    if (command->offline) { /* scripts pass endpoints that etcdctl never parses */
        set->endpoints = settings_defaults.endpoints;
    }
    if (set->dial_timeout_ms == 0) { /* no limit of its own */
        set->dial_timeout_ms = set->command_timeout_ms;
    }
    return EXIT_OK;
}

/* ---- commands ---- */

static const char **text_option(const struct command *command, void *options,
                                const char *name)
{
    struct option_group group = {.specs = command->specs, .n = command->n_specs};
    const struct option_spec *spec = option_find(&group, 1, name, strlen(name));

    CHECK(spec != NULL);
    CHECK(spec->type == OPTION_TEXT);
    return (const char **)((char *)options + spec->offset);
}

/* The Kubernetes documentation restores with only --data-dir, and then starts the member
 * under its old name and URLs. kvd would reject that as another member's directory, but
 * without a MEMBERS file a single member takes both from its options. */
static void forget_name(const char *dir)
{
    char *path = mem_printf("%s/MEMBERS", dir);

    unlink(path); /* if it stays, the start explains which --name to use */
    free(path);
}

static enum exit_code run_restore(struct session *session, void *options,
                                  const char **args, size_t n_args, struct err *err)
{
    const struct command *command = &command_snapshot_restore;
    const char **data_dir = text_option(command, options, "data-dir");
    const char *name = *text_option(command, options, "name");
    enum exit_code code;
    char *dir;

    if (etcd_layout_find(&dir, *data_dir, name != NULL ? name : "default", err) != 0) {
        return EXIT_ERROR;
    }
    *data_dir = arena_text(&session->arena, dir);
    free(dir);
    code = command->run(session, options, args, n_args, err);
    if (code == EXIT_OK && name == NULL &&
        *text_option(command, options, "initial-cluster") == NULL) {
        forget_name(*data_dir);
    }
    return code;
}

/* Whether get failed because of an option's value, and not because of its keys. */
static bool has_bad_value(struct session *session, const struct get_options *options)
{
    struct get_options values = *options;
    struct slice key = slice_str("key");
    Etcdserverpb__RangeRequest request;

    values.prefix = values.from_key = values.count_only = false;
    return get_request(&values, &key, 1, &session->arena, &request, NULL) != 0;
}

static enum exit_code translate(struct session *session, const struct command *command,
                                const void *options, enum exit_code code)
{
    if (code == EXIT_ARGUMENTS && command == &command_get &&
        has_bad_value(session, options)) {
        return ETCD_EXIT_BAD_FEATURE;
    }
    if (code == EXIT_OK || code == EXIT_ARGUMENTS) {
        return code;
    }
    if ((command == &command_watch && code == EXIT_COMPACTED) ||
        command == &command_snapshot_save) {
        return ETCD_EXIT_INTERRUPTED;
    }
    if (command == &command_lease_list || command == &command_lease_timetolive ||
        command == &command_lease_keep_alive) {
        return EXIT_CONNECTION;
    }
    /* The exit code of a child command is passed on. */
    return session->child != NULL || (command == &command_txn && code == EXIT_INPUT)
               ? code
               : EXIT_ERROR;
}

enum exit_code etcd_names_run(const char *name, struct session *session,
                              const struct command *command, void *options,
                              const char **args, size_t n_args, struct err *err)
{
    enum exit_code code;

    if (command == &command_version) {
        fprintf(session->printer.out,
                "%s version: %s\nAPI version: %s\nkvctl version: %s\n", name, VERSION_API,
                VERSION_API_CLUSTER, KVD_VERSION);
        return EXIT_OK;
    }
    if (command == &command_snapshot_restore) {
        code = run_restore(session, options, args, n_args, err);
    } else if (command != &command_snapshot_status && strcmp(name, "etcdutl") == 0) {
        return command_fail(err, EXIT_ERROR,
                            "kvd's etcdutl has only snapshot restore, snapshot status "
                            "and version; use etcdctl %s",
                            command->name);
    } else {
        code = command->run(session, options, args, n_args, err);
    }
    /* etcdctl lock NAME COMMAND needs no -- */
    return command == &command_lock && n_args > 1
               ? code
               : translate(session, command, options, code);
}
