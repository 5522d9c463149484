/* kvctl context set, use, list, show and delete. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/admin/context_change.h"
#include "cli/command.h"
#include "cli/context.h"
#include "cli/context_mark.h"
#include "cli/inherit.h"
#include "cli/print/print_ops.h"
#include "cli/print/rows.h"
#include "cli/trust/credentials_contexts.h"

/* ---- changing the file ---- */

typedef enum exit_code (*change_cb)(struct session *session, struct contexts *contexts,
                                    const char *name, struct err *err);

static enum exit_code change_file(struct session *session, change_cb change,
                                  const char *name, struct err *err)
{
    struct contexts contexts;
    enum exit_code code = exit_code_of(contexts_open_locked(&contexts, true, err));

    if (code == EXIT_OK) {
        code = change(session, &contexts, name, err);
    }
    if (code == EXIT_OK) {
        code = exit_code_of(contexts_save(&contexts, err));
    }
    contexts_close(&contexts);
    return code;
}

/* ---- set ---- */

static bool is_typed(const struct session *session, const char *option)
{
    return (session->from_arguments & context_option_bit(option)) != 0;
}

/* Paths become absolute, but links stay: they may be redirected to rotate a file. */
static int set_field(const struct session *session, json_t *context, const char *name,
                     struct err *err)
{
    const struct option_spec *spec = context_option(name);
    const void *place = (const char *)&session->settings + spec->offset;
    const char *text;
    char *directory;
    json_t *value;

    if (spec->type == OPTION_FLAG) {
        return json_object_set_new(context, name, json_boolean(*(const bool *)place));
    }
    text = *(const char *const *)place;
    if (*text == '\0') {
        json_object_del(context, name);
        return 0;
    }
    if (strcmp(spec->argument, "FILE") != 0 || *text == '/') {
        value = json_string(text);
    } else {
        directory = getcwd(NULL, 0);
        value = directory != NULL ? json_sprintf("%s/%s", directory, text) : NULL;
        free(directory);
    }
    if (value == NULL) {
        return err_set(err, ERR_INVALID, "--%s: expected UTF-8 text or an absolute path",
                       name);
    }
    if (strcmp(spec->argument, "FILE") == 0 && access(text, F_OK) != 0) {
        fprintf(stderr, "warning: the file of --%s does not exist yet\n", name);
    }
    return json_object_set_new(context, name, value);
}

/* Another kind of address or login replaces the stored one. */
static void remove_replaced(const struct session *session, json_t *context)
{
    static const char *const replaces[][2] = {
        {"endpoints", "discovery-srv"},  {"endpoints", "discovery-srv-name"},
        {"discovery-srv", "endpoints"},  {"token-file", "user"},
        {"token-file", "password-file"}, {"user", "token-file"},
        {"user", "password-file"},       {"cert", "key"},
    };

    for (size_t i = 0; i < ARRAY_LEN(replaces); i++) {
        const struct option_spec *spec = context_option(replaces[i][0]);
        const char *text =
            *(const char *const *)((const char *)&session->settings + spec->offset);
        const char *stored = json_string_value(json_object_get(context, spec->name));

        if (is_typed(session, spec->name) && strcmp(stored ? stored : "", text) != 0) {
            json_object_del(context, replaces[i][1]);
        }
    }
}

static enum exit_code set(struct session *session, struct contexts *contexts,
                          const char *name, struct err *err)
{
    json_t *stored = json_object_get(contexts->all, name);
    json_t *context = stored != NULL ? json_copy(stored) : json_object();
    int rc = 0;

    remove_replaced(session, context);
    for (const struct context_field *f = context_fields; rc == 0 && f->name; f++) {
        rc = is_typed(session, f->name) ? set_field(session, context, f->name, err) : 0;
    }
    rc = rc == 0 ? context_check(name, context, err) : rc;
    rc = rc == 0 ? json_object_set(contexts->all, name, context) : rc;
    json_decref(context);
    return rc == 0 ? EXIT_OK : EXIT_ARGUMENTS;
}

static const char *stored_endpoints(struct session *session, const char *name)
{
    struct contexts contexts;
    const char *stored =
        contexts_open(&contexts, &(struct err){0}) == 0
            ? context_stored(json_object_get(contexts.all, name), "endpoints")
            : NULL;
    const char *copy = stored != NULL ? arena_text(&session->arena, stored) : NULL;

    contexts_close(&contexts);
    return copy;
}

static enum exit_code run_set(struct session *session, const void *values,
                              const char **args, size_t n_args, struct err *err)
{
    uint64_t others = session->from_arguments & ~context_option_bit("debug");
    const char *former = stored_endpoints(session, args[0]);
    enum exit_code code;

    for (const struct context_field *field = context_fields; field->name; field++) {
        others &= ~context_option_bit(field->name);
    }
    if (is_typed(session, "password")) {
        return command_fail(err, EXIT_ARGUMENTS,
                            "a context stores no password; use --password-file or "
                            "KVCTL_PASSWORD");
    }
    if (others != 0) {
        return command_fail(err, EXIT_ARGUMENTS, "a context cannot store --%s",
                            settings_specs[__builtin_ctzll(others)].name);
    }
    code = change_file(session, set, args[0], err);
    if (code == EXIT_OK) {
        fprintf(session->printer.out, "saved context %s\n", args[0]);
    }
    if (code == EXIT_OK && is_typed(session, "endpoints") && former != NULL) {
        credentials_context_moved(args[0], former);
    }
    return code;
}

/* ---- use and delete ---- */

static void warn_if_overridden(const struct session *session)
{
    uint64_t bits = context_option_bit("context") | context_option_bit("endpoints") |
                    context_option_bit("discovery-srv");
    json_t *inherited = inherit_read();

    if (inherited != NULL) {
        fputs(
            "warning: the cluster of the enclosing kvctl overrides the current context; "
            "use --context or KVCTL_CONTEXT\n",
            stderr);
        json_decref(inherited);
    } else if ((session->from_environment & bits) != 0) {
        fputs("warning: the environment overrides the current context; unset "
              "KVCTL_ or ETCDCTL_ENDPOINTS, _DISCOVERY_SRV and _CONTEXT\n",
              stderr);
    } else if (contexts_lack_home()) {
        fputs("warning: without HOME, the current context is not used; use --context or "
              "KVCTL_CONTEXT\n",
              stderr);
    }
}

static enum exit_code use(struct session *session, struct contexts *contexts,
                          const char *name, struct err *err)
{
    json_t *context;

    if (name == NULL) {
        json_object_del(contexts->root, "current");
        return EXIT_OK;
    }
    if (contexts_find(contexts, name, &context, err) != 0) {
        return EXIT_CONDITION;
    }
    json_object_set_new(contexts->root, "current", json_string(name));
    warn_if_overridden(session);
    return EXIT_OK;
}

static enum exit_code run_use(struct session *session, const void *values,
                              const char **args, size_t n_args, struct err *err)
{
    const bool *none = values;
    enum exit_code code;

    if (*none == (n_args == 1)) {
        return command_fail(err, EXIT_ARGUMENTS, "specify either a context or --none");
    }
    code = change_file(session, use, args[0], err);
    if (code == EXIT_OK && *none) {
        fputs("there is no current context now\n", session->printer.out);
    } else if (code == EXIT_OK) {
        fprintf(session->printer.out, "the current context is %s\n", args[0]);
    }
    return code;
}

static enum exit_code forget(struct session *session, struct contexts *contexts,
                             const char *name, struct err *err)
{
    const char *current = contexts_current(contexts);
    json_t *context;

    if (contexts_find(contexts, name, &context, err) != 0) {
        return EXIT_CONDITION;
    }
    if (current != NULL && strcmp(current, name) == 0) {
        json_object_del(contexts->root, "current");
        fputs("warning: there is no current context now\n", stderr);
    }
    json_object_del(contexts->all, name);
    return EXIT_OK;
}

static enum exit_code run_delete(struct session *session, const void *values,
                                 const char **args, size_t n_args, struct err *err)
{
    enum exit_code code = change_file(session, forget, args[0], err);

    if (code == EXIT_OK) {
        context_mark_forget(args[0]);
        fprintf(session->printer.out, "deleted context %s\n", args[0]);
    }
    return code;
}

/* ---- list and show ---- */

static const char *text_of(const json_t *context, const char *field)
{
    const char *text = context_stored(context, field);

    return text != NULL ? text : "";
}

static void write_fields(struct json *j, const char *name, const json_t *context)
{
    json_name(j, "name");
    json_text(j, slice_str(name));
    for (const struct context_field *field = context_fields; field->name; field++) {
        const json_t *value = json_object_get(context, field->name);

        if (json_is_boolean(value)) {
            json_name(j, field->name);
            json_bool(j, json_is_true(value));
        } else if (value != NULL) {
            json_name(j, field->name);
            json_text(j, slice_str(json_string_value(value)));
        }
    }
}

static void list_json(struct printer *p, const struct contexts *contexts)
{
    const char *name = contexts_current(contexts);
    json_t *context;

    if (name != NULL) {
        json_name(&p->json, "current");
        json_text(&p->json, slice_str(name));
    }
    json_name(&p->json, "contexts");
    json_open_array(&p->json);
    json_object_foreach(contexts->all, name, context)
    {
        json_open_object(&p->json);
        write_fields(&p->json, name, context);
        json_close_object(&p->json);
    }
    json_close_array(&p->json);
    print_json_close(p);
}

static void list_rows(struct printer *p, const struct contexts *contexts)
{
    static const char *const headings[] = {"CURRENT", "NAME", "ENDPOINTS",
                                           "DOMAIN",  "USER", NULL};
    const char *current = contexts_current(contexts);
    struct rows rows;
    const char *name;
    json_t *context;

    rows_open(&rows, p, headings);
    json_object_foreach(contexts->all, name, context)
    {
        rows_add(&rows, slice_str(current && strcmp(current, name) == 0 ? "*" : ""));
        rows_add(&rows, slice_str(name));
        rows_add(&rows, slice_str(text_of(context, "endpoints")));
        rows_add(&rows, slice_str(text_of(context, "discovery-srv")));
        rows_add(&rows, slice_str(text_of(context, "user")));
    }
    rows_close(&rows);
}

static enum exit_code run_list(struct session *session, const void *values,
                               const char **args, size_t n_args, struct err *err)
{
    struct contexts contexts;
    int rc = contexts_open(&contexts, err);

    if (rc == 0 && print_json_open(&session->printer, NULL)) {
        list_json(&session->printer, &contexts);
    } else if (rc == 0) {
        list_rows(&session->printer, &contexts);
    }
    if (rc == 0 && contexts_current(&contexts) != NULL) {
        warn_if_overridden(session);
    }
    contexts_close(&contexts);
    return exit_code_of(rc);
}

static void show(struct printer *p, const char *name, const json_t *context)
{
    static const char *const headings[] = {"SETTING", "VALUE", NULL};
    struct rows rows;

    if (print_json_open(p, NULL)) {
        write_fields(&p->json, name, context);
        print_json_close(p);
        return;
    }
    rows_open(&rows, p, headings);
    rows_add(&rows, slice_str("name"));
    rows_add(&rows, slice_str(name));
    for (const struct context_field *field = context_fields; field->name; field++) {
        if (json_object_get(context, field->name) != NULL) {
            rows_add(&rows, slice_str(field->name));
            rows_add(&rows, slice_str(text_of(context, field->name)));
        }
    }
    rows_close(&rows);
}

/* Returns the session's settings in the form of a context, without a password. */
static json_t *settings_in_use(const struct session *session)
{
    json_t *context = json_object();

    for (const struct context_field *field = context_fields; field->name; field++) {
        const char *text = context_setting(&session->settings, field->name);
        bool is_user = strcmp(field->name, "user") == 0;

        if (text == NULL ||
            (field->group != CONTEXT_ADDRESS &&
             (session->from_context & context_option_bit(field->name)) == 0 &&
             context_same_text(text, context_setting(&settings_defaults, field->name)))) {
            continue;
        }
        json_object_set_new(
            context, field->name,
            context_option(field->name)->type == OPTION_FLAG
                ? json_boolean(strcmp(text, "true") == 0)
                : json_stringn_nocheck(text, strcspn(text, is_user ? ":" : "")));
    }
    return context;
}

static enum exit_code show_in_use(struct session *session, struct err *err)
{
    const struct settings *set = &session->settings;
    int rc =
        context_select(session, CONTEXT_INHERIT | CONTEXT_CURRENT | CONTEXT_WARN, err);
    json_t *context;

    if (rc != 0) {
        return exit_code_of(rc);
    }
    if (set->context == NULL) {
        return command_fail(
            err, EXIT_CONDITION, "no context is in effect; the endpoints are %s",
            set->discovery_srv != NULL ? "discovered through DNS" : set->endpoints);
    }
    context = settings_in_use(session);
    show(&session->printer, set->context, context);
    json_decref(context);
    return EXIT_OK;
}

static enum exit_code run_show(struct session *session, const void *values,
                               const char **args, size_t n_args, struct err *err)
{
    struct contexts contexts;
    const char *name = args[0];
    json_t *context;
    int rc;

    if (n_args == 0) {
        return show_in_use(session, err);
    }
    rc = contexts_open_for(&contexts, &name, err);
    rc = rc == 0 ? contexts_find(&contexts, name, &context, err) : rc;
    if (rc == 0) {
        show(&session->printer, name, context);
    }
    contexts_close(&contexts);
    if (rc == 0 &&
        context_select(session, CONTEXT_INHERIT | CONTEXT_CURRENT | CONTEXT_WARN,
                       &(struct err){0}) != 0) {
        fputs("warning: the selected context is unusable; run kvctl context show\n",
              stderr);
    }
    return exit_code_of(rc);
}

const struct command command_context_set = {
    .name = "context set",
    .args = "CONTEXT",
    .summary = "create or change a named set of connection options",
    .details =
        "Stores the endpoint, discovery, TLS and user options given on this\n"
        "command line. Other settings of an existing context are kept, except\n"
        "those that belong to a replaced user or certificate. An empty value\n"
        "removes a setting. Passwords are never stored, only the path of\n"
        "--password-file. See also kvctl help contexts.\n\n"
        "Examples:\n"
        "  kvctl context set prod --endpoints a:2379,b:2379 --cacert ca.crt --user ada\n"
        "  kvctl context set prod --user ''\n"
        "  kvctl --context prod get /app/mode\n",
    .output = OUTPUT_TEXT,
    .args_min = 1,
    .args_max = 1,
    .offline = true,
    .run = run_set,
};

static const struct option_spec use_specs[] = {
    {"none", 0, OPTION_FLAG, 0, NULL, "use no context by default"},
};

const struct command command_context_use = {
    .name = "context use",
    .args = "[CONTEXT]",
    .summary = "select the current context",
    .details = "Commands use the current context unless they are given endpoints or\n"
               "another context. The choice applies to all shells and scripts of this\n"
               "user; set KVCTL_CONTEXT to choose for one shell only.\n\n"
               "Example:\n"
               "  kvctl context use prod\n",
    .output = OUTPUT_TEXT,
    .specs = use_specs,
    .n_specs = ARRAY_LEN(use_specs),
    .options_size = sizeof(bool),
    .args_max = 1,
    .offline = true,
    .run = run_use,
};

const struct command command_context_list = {
    .name = "context list",
    .args = "",
    .summary = "list all contexts",
    .details = "An asterisk marks the current context.\n\n"
               "Example:\n"
               "  kvctl context list -w table\n",
    .offline = true,
    .run = run_list,
};

const struct command command_context_show = {
    .name = "context show",
    .args = "[CONTEXT]",
    .summary = "show the settings in use, or those stored in a context",
    .details = "Without an argument, shows the context and the settings that commands\n"
               "would use now, including those from options and environment variables.\n"
               "Exits with code 4 if they would use no context. With an argument, shows\n"
               "what that context stores.\n\n"
               "Example:\n"
               "  kvctl context show prod\n",
    .args_max = 1,
    .offline = true,
    .run = run_show,
};

const struct command command_context_delete = {
    .name = "context delete",
    .args = "CONTEXT",
    .summary = "delete a context",
    .details = "The files that the context refers to are kept.\n\n"
               "Example:\n"
               "  kvctl context delete staging\n",
    .output = OUTPUT_TEXT,
    .args_min = 1,
    .args_max = 1,
    .offline = true,
    .run = run_delete,
};
