/* kvctl login: creates a context from a token, from a member's trust directory, or from
 * the files of a key that the cluster has adopted. */
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/minmax.h"
#include "cli/admin/trust.h"
#include "cli/command.h"
#include "cli/context_file.h"
#include "cli/lib/refusal.h"
#include "cli/print/print_ops.h"
#include "cli/trust/credentials.h"
#include "cli/trust/endpoint_list.h"
#include "cli/trust/local_member.h"
#include "cli/trust/login.h"

#define ADMIN_CONTEXT "kvd"
#define TIMEOUT_MS    10000 /* outlasts an election */

struct login_options {
    const char *name;
    const char *dir;
    const char *trust_dir;
    bool force;
};

static bool is_typed(const struct session *session, const char *option)
{
    return (session->from_arguments & context_option_bit(option)) != 0;
}

/* ---- with a token ---- */

static int from_token(struct login_plan *plan, const char *argument, struct err *err)
{
    struct token token;
    int rc = token_read(argument, &token, err);

    if (rc == 0 && token.for_member) {
        rc = err_set(err, ERR_INVALID,
                     "this token invites a member: use it with kvd join, or get a user's "
                     "token from kvctl invite --user NAME");
    }
    if (rc == 0 && plan->endpoints != NULL) {
        token.endpoints[0] = '\0';
        endpoint_list_add(token.endpoints, plan->endpoints);
    }
    if (rc == 0) {
        rc = login_with_token(plan, &token, err);
    }
    explicit_bzero(&token, sizeof(token));
    return rc;
}

/* ---- with adopted files ---- */

static int from_files(const struct settings *set, struct login_plan *plan,
                      struct err *err)
{
    struct token trust = {0};
    struct cert *key = NULL;
    int rc = credentials_read_cas(set->cacert, &trust, err);

    plan->endpoints = set->endpoints;
    endpoint_list_add(trust.endpoints, set->endpoints);
    if (rc == 0) {
        rc = login_read_key(plan, set->key != NULL ? set->key : set->cert, &key, err);
    }
    if (rc == 0) {
        rc = login_with_key(plan, &trust, key, err);
    }
    cert_free(key);
    return rc;
}

/* ---- on a member ---- */

static void add_stored_endpoints(const char *name, char list[TOKEN_ENDPOINTS_MAX])
{
    struct contexts contexts;

    if (contexts_open(&contexts, &(struct err){0}) == 0) {
        const char *stored =
            context_stored(json_object_get(contexts.all, name), "endpoints");

        endpoint_list_add(list, stored != NULL ? stored : "");
    }
    contexts_close(&contexts);
}

/* With --dir, this may be an application's login that lacks its token. The directory's
 * owner would get the administrator's key, also by the usual remedies for a conflict. */
static int login_unless_mistaken(struct login_plan *plan, struct token *trust,
                                 struct cert *key, struct err *err)
{
    const char *dir = plan->dir;
    struct stat facts;
    bool is_others = stat(dir, &facts) == 0 && facts.st_uid != geteuid();
    int rc = is_others ? ERR_EXISTS : login_as_member(plan, trust, key, err);

    if (rc != ERR_EXISTS) {
        return rc;
    }
    return err_set(err, rc,
                   "no token was given, so %s would get this member's administrator "
                   "key; pass a token from kvctl invite --user, or - to read it from "
                   "stdin. If you do want that key there, add --trust-dir with the "
                   "member's trust directory",
                   dir);
}

static int from_member(struct login_plan *plan, const char *trust_dir, struct err *err)
{
    struct token trust;
    struct cert *key;
    int rc = local_member_load(trust_dir, &trust, &key, err);

    if (rc != 0) {
        return rc;
    }
    if (plan->name == NULL) {
        plan->name = ADMIN_CONTEXT;
    }
    if (plan->endpoints != NULL) {
        trust.endpoints[0] = '\0';
        endpoint_list_add(trust.endpoints, plan->endpoints);
    } else if (trust.endpoints[0] == '\0') {
        add_stored_endpoints(plan->name, trust.endpoints);
    }
    if (trust.endpoints[0] == '\0') {
        rc = err_set(err, ERR_INVALID,
                     "cannot find this member's client URL; pass --endpoints");
    } else if (plan->dir != NULL && trust_dir == NULL) {
        rc = login_unless_mistaken(plan, &trust, key, err);
    } else {
        rc = login_as_member(plan, &trust, key, err);
    }
    cert_free(key);
    return rc;
}

/* ---- the command ---- */

static void print_result(struct session *session, const struct login_plan *plan)
{
    struct printer *p = &session->printer;
    uint64_t overriding =
        context_group_bits(CONTEXT_ADDRESS) | context_option_bit("context");
    struct contexts contexts;
    bool opened = contexts_open(&contexts, &(struct err){0}) == 0;
    const json_t *context = opened ? json_object_get(contexts.all, plan->name) : NULL;
    bool current = opened && context_same_text(contexts_current(&contexts), plan->name);

    if (print_json_open(p, NULL)) {
        trust_json_text(&p->json, "name", plan->name);
        trust_json_text(&p->json, "user", plan->user);
        for (const struct context_field *field = context_fields; field->name; field++) {
            const char *text = json_string_value(json_object_get(context, field->name));

            trust_json_text(&p->json, field->name, text != NULL ? text : "");
        }
        json_name(&p->json, "current");
        json_bool(&p->json, current);
        print_json_close(p);
    } else {
        fprintf(p->out, "logged in as %s; saved context %s, with its files in %s\n",
                plan->user, plan->name, plan->dir);
    }
    fflush(p->out);
    if (contexts_lack_home()) {
        fprintf(stderr, "HOME is not set; to use this context, pass --context %s\n",
                plan->name);
    } else if (!current || (session->from_environment & overriding) != 0) {
        fprintf(stderr, "%s; to use this one, pass --context %s%s%s\n",
                current ? "The environment selects another cluster"
                        : "Another context is the current one",
                plan->name, current ? "" : " or run kvctl context use ",
                current ? "" : plan->name);
    }
    contexts_close(&contexts);
}

static const char *find_fault(const struct session *session,
                              const struct login_options *options, size_t n_args)
{
    if ((n_args > 0) + is_typed(session, "cert") + (options->trust_dir != NULL) > 1) {
        return "specify only one of a token, --cert and --trust-dir";
    }
    if (is_typed(session, "cert") && session->settings.cacert == NULL) {
        return "--cert needs --cacert";
    }
    if (is_typed(session, "user") || is_typed(session, "discovery-srv")) {
        return "kvctl login does not use --user or --discovery-srv";
    }
    if ((options->dir != NULL && options->dir[0] == '\0') ||
        (options->name != NULL && options->name[0] == '\0')) {
        return "--name and --dir cannot be empty";
    }
    return NULL;
}

/* sudo -E keeps the user's HOME. A configuration directory that root creates there would
 * lock all of that user's programs out. */
static int check_home(struct err *err)
{
    const char *home = getenv("HOME");
    const char *config = getenv("XDG_CONFIG_HOME");
    char standard[PATH_MAX];
    struct stat facts;

    if (geteuid() != 0 || getenv("SUDO_USER") == NULL ||
        context_variable("KVCTL", "contexts-file") != NULL || home == NULL ||
        stat(home, &facts) != 0 || facts.st_uid == 0) {
        return 0;
    }
    if (config == NULL || config[0] != '/') {
        snprintf(standard, sizeof(standard), "%s/.config", home);
        config = standard;
    }
    if (strncmp(config, home, strlen(home)) != 0) {
        return 0;
    }
    if (access(config, F_OK) != 0) {
        return err_set(err, ERR_INVALID,
                       "sudo has kept HOME, so root would create and own %s; use sudo -H "
                       "without -E, or set KVCTL_CONTEXTS_FILE",
                       config);
    }
    fputs(
        "warning: sudo has kept HOME, so root saves the context in another user's "
        "directory, where kvctl-renew.timer does not renew it; use sudo -H without -E\n",
        stderr);
    return 0;
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    const struct login_options *options = values;
    const struct settings *set = &session->settings;
    const char *fault = find_fault(session, options, n_args);
    struct login_plan plan = {
        .name = options->name == NULL && is_typed(session, "context") ? set->context
                                                                      : options->name,
        .dir = options->dir,
        .endpoints = is_typed(session, "endpoints") ? set->endpoints : NULL,
        .force = options->force,
        .timeout_ms = is_typed(session, "command-timeout")
                          ? set->command_timeout_ms
                          : i64_max(set->command_timeout_ms, TIMEOUT_MS),
        .arena = &session->arena,
    };
    bool on_member = n_args == 0 && !is_typed(session, "cert");
    int rc;

    if (fault != NULL) {
        return command_fail(err, EXIT_ARGUMENTS, "%s", fault);
    }
    rc = check_home(err);
    if (rc != 0) {
        return exit_code_of(rc);
    }
    if (on_member) {
        rc = from_member(&plan, options->trust_dir, err);
    } else {
        rc = n_args > 0 ? from_token(&plan, args[0], err) : from_files(set, &plan, err);
    }
    if (rc == ERR_NETWORK && !is_typed(session, "endpoints") &&
        (is_typed(session, "cert") || (err->cause & CAUSE_OTHER_CA) == 0)) {
        err_prefix(err, rc,
                   "cannot reach the cluster (to use another address, such as a "
                   "load balancer's, pass --endpoints)");
    }
    if (rc != 0) {
        return exit_code_of(rc);
    }
    print_result(session, &plan);
    if (plan.old_dir != NULL) {
        fprintf(stderr,
                "warning: the files in %s are unchanged, and this context no longer "
                "renews them; if an application reads them, log it in with that --dir\n",
                plan.old_dir);
    }
    if (on_member) {
        fputs("This member's previous administrator key is revoked.\n", stderr);
        if (options->dir != NULL && options->trust_dir == NULL) {
            fputs("warning: no token was given, so the new key has full access\n",
                  stderr);
        }
    } else if (plan.old_key != NULL) {
        fprintf(stderr,
                "The previous key was replaced here. If the cluster still lists it, run "
                "kvctl cert revoke %.*s as root.\n",
                TRUST_SHORT_ID, plan.old_key);
    }
    return EXIT_OK;
}

#define FIELD(name) offsetof(struct login_options, name)

static const struct option_spec specs[] = {
    {"name", 0, OPTION_TEXT, FIELD(name), "CONTEXT",
     "name of the context (default: the user's name, or kvd on a member)"},
    {"dir", 0, OPTION_TEXT, FIELD(dir), "DIR",
     "directory for the key and certificates (default: beside the contexts file)"},
    {"force", 0, OPTION_FLAG, FIELD(force), NULL,
     "replace a context or files that belong to another user or cluster"},
    {"trust-dir", 0, OPTION_TEXT, FIELD(trust_dir), "DIR",
     "without a token: the member's trust directory (default: " PACKAGED_TRUST_DIR ")"},
};

const struct command command_login = {
    .name = "login",
    .args = "[TOKEN|FILE|-]",
    .summary = "get a client certificate and save it as a context",
    .details = "Redeems a token from kvctl invite --user, given as the argument, in a\n"
               "file or on stdin. The private key is created here and never leaves this\n"
               "machine. The context becomes the current one if there is none, and its\n"
               "certificate is renewed whenever it is used. After an interruption,\n"
               "repeat the command. --endpoints overrides the addresses in the token.\n\n"
               "For an application, pass a --dir that its user owns, and use that path\n"
               "as its context; kvctl cert renew keeps the files valid.\n"
               "A later login with the same user and --name replaces them there.\n\n"
               "Without a token, root on a member gets a new administrator's context,\n"
               "and that member's previous one stops working. With --cert, --key,\n"
               "--cacert and --endpoints, the command copies a key that the cluster\n"
               "lists, as after kvctl cert adopt or a CA rotation that skipped it.\n\n"
               "Examples:\n"
               "  kvctl login token.txt\n"
               "  kvctl login - --dir /etc/app/kvd <token.txt\n",
    .output = OUTPUT_NO_TABLE,
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .options_size = sizeof(struct login_options),
    .args_max = 1,
    .offline = true,
    .run = run,
};
