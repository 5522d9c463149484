#include "cli/etcd_names.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "node/config/version.h"
#include "node/etcd_layout.h"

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
    return 0;
}

void etcd_names_adapt(struct session *session, const struct command *command)
{
    struct settings *set = &session->settings;
    bool json = strcmp(set->write_out, "json") == 0;
    bool table = strcmp(set->write_out, "table") == 0;

    /* etcdctl ignores -w where a command has no such format. */
    if (((json || table) &&
         (command->output == OUTPUT_TEXT || command == &command_snapshot_save)) ||
        (table && command->output == OUTPUT_NO_TABLE)) {
        set->write_out = settings_defaults.write_out;
    } else if (json) {
        set->write_out = "json-base64";
    }
    if (command->offline) { /* scripts pass endpoints that etcdctl never parses */
        set->endpoints = settings_defaults.endpoints;
    }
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
    /* The exit code of a child command is passed on. */
    return code == EXIT_OK || code == EXIT_ARGUMENTS || session->child != NULL
               ? code
               : EXIT_ERROR;
}
