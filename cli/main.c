/* kvctl: reads the command line, finds the command, runs it, and turns what it says into
 * an exit code and one sentence on stderr. Data go to stdout, everything else to stderr.
 */
#include <errno.h>
#include <langinfo.h>
#include <locale.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>

#include "base/mem.h"
#include "base/process.h"
#include "cli/command_find.h"
#include "cli/context.h"
#include "cli/context_mark.h"
#include "cli/context_warn.h"
#include "cli/deferred_exec.h"
#include "cli/denial.h"
#include "cli/etcd_names.h"
#include "cli/help.h"
#include "cli/lib/refusal.h"
#include "cli/print/terminal.h"
#include "cli/reaper.h"
#include "cli/secret.h"
#include "cli/setup/setup_main.h"
#include "cli/token_words.h"
#include "cli/trust/auto_renew.h"
#include "node/offline/setup_exec.h"

static const char *etcd_name; /* "etcdctl", "etcdutl", or NULL when run as kvctl */

/* kvctl help [COMMAND | TOPIC] */
static enum exit_code run_help(const char **words, size_t n, struct err *err)
{
    const char *unknown;
    const struct command *command = command_take(words, &n, &unknown);

    if (command != NULL) {
        help_command(stdout, command);
    } else if (unknown == NULL) {
        help_overview(stdout);
    } else if (!help_topic(stdout, unknown) && (n > 1 || !help_group(stdout, unknown))) {
        return command_unknown(words, n, unknown, err);
    }
    return EXIT_OK;
}

static const char *text_option(const struct command *command, const void *options,
                               const char *name)
{
    struct option_group group = {.specs = command->specs, .n = command->n_specs};
    const struct option_spec *spec = option_find(&group, 1, name, strlen(name));

    return spec != NULL ? *(const char *const *)((const char *)options + spec->offset)
                        : NULL;
}

/* The word that may be an invitation's token, or NULL. */
static const char *token_of(const struct command *command, const void *options,
                            const char **args, size_t n_args)
{
    if (command == &command_invite) {
        return text_option(command, options, "revoke");
    }
    return command == &command_login && n_args > 0 ? args[0] : NULL;
}

/* As etcdctl does, lock accepts a command without --, and reads its own options there. */
static void warn_of_options_in_command(const struct command *command, const char **words,
                                       size_t n)
{
    const struct option_group groups[] = {
        {.specs = command_lock.specs, .n = command_lock.n_specs},
        {.specs = settings_specs, .n = settings_n_specs}};
    size_t n_args = 0;

    for (size_t i = 0; command == &command_lock && i < n; i++) {
        const char *word = words[i];
        const struct option_spec *spec = option_of_word(groups, ARRAY_LEN(groups), word);

        if (spec == NULL) {
            n_args++;
            continue;
        }
        if (n_args > 1) {
            fprintf(stderr,
                    "warning: %.*s applies to kvctl and is not passed to the command; "
                    "put kvctl's options first, then --, then the command\n",
                    word[1] == '-' ? (int)strcspn(word, "=") : 2, word);
        }
        if (spec->type != OPTION_FLAG && strchr(word, '=') == NULL &&
            (word[1] == '-' || word[2] == '\0')) {
            i++; /* its value */
        }
    }
}

static enum exit_code dispatch(struct session *session, const struct command *command,
                               void *options, const char **args, size_t n_args,
                               struct err *err)
{
    enum exit_code code;

    if (!command->offline) {
        session->mark = context_mark_new(&session->settings);
        auto_renew_open(session);
    }
    if (etcd_name != NULL) {
        return etcd_names_run(etcd_name, session, command, options, args, n_args, err);
    }
    code = command->run(session, options, args, n_args, err);
    if (code != EXIT_OK) {
        denial_explain(session, err);
    }
    return code;
}

static enum exit_code run_command(struct session *session, const struct command *command,
                                  const char **words, size_t n, struct err *err)
{
    static const char *const prefixes[] = {"KVCTL", "ETCDCTL"};
    struct option_group global = {.specs = settings_specs,
                                  .n = settings_n_specs,
                                  .values = &session->settings,
                                  .given = &session->from_environment};
    size_t first = etcd_name != NULL ? 1 : 0; /* etcd's names ignore KVCTL_* */
    enum exit_code code;
    void *options;
    struct settings usual;
    const char **args;
    size_t n_args;

    if (command->takes_child &&
        command_take_child(words, &n, &session->arena, &session->child, err) != 0) {
        return EXIT_ARGUMENTS;
    }
    if (option_read_env(&global, prefixes + first, ARRAY_LEN(prefixes) - first,
                        &session->arena, err) != 0) {
        return EXIT_ARGUMENTS;
    }
    usual = session->settings;
    global.given = &session->from_arguments;
    if (command_parse(command, &global, words, n, &session->arena, &options, &args,
                      &n_args, err) != 0) {
        return etcd_name != NULL ? EXIT_ERROR : EXIT_ARGUMENTS;
    }
    warn_of_options_in_command(command, words, n);
    if (session->settings.help) {
        help_command(stdout, command);
        return EXIT_OK;
    }
    session_put_typed_first(session, &usual);
    session->offline = command->offline;
    session->fence = text_option(command, options, "fence");
    code = etcd_name != NULL ? etcd_names_adapt(session, command, err) : EXIT_OK;
    if (code != EXIT_OK) {
        return code;
    }
    /* A script for etcdctl must not reach the cluster of kvctl's current context. */
    if (!command->offline &&
        context_select(session,
                       CONTEXT_INHERIT | CONTEXT_WARN | CONTEXT_EXPORT |
                           (etcd_name == NULL ? CONTEXT_CURRENT : 0),
                       err) != 0) {
        return err->code == ERR_NOT_FOUND ? EXIT_ARGUMENTS : exit_code_of(err->code);
    }
    if (session_configure(session, err) != 0 ||
        (session->settings.write_out != usual.write_out &&
         command_check_output(command, session->printer.format, err) != 0) ||
        command_check_args(command, n_args, err) != 0 ||
        command_check_empty(command, args, n_args, err) != 0) {
        return EXIT_ARGUMENTS;
    }
    if (session->printer.format != PRINT_RAW) {
        terminal_guard();
        session->printer.out = stdout;
    }
    secret_hide(session->settings.password, words, n); /* all of them were copied */
    secret_hide(token_of(command, options, args, n_args), words, n);
    return dispatch(session, command, options, args, n_args, err);
}

static enum exit_code run(struct session *session, const char **words, size_t n,
                          struct err *err)
{
    const struct command *command;
    const char *unknown;

    if (etcd_name != NULL && etcd_names_begin(session, words, &n, err) != 0) {
        return EXIT_ERROR;
    }
    command = command_take(words, &n, &unknown);
    if (command == &command_login || command == &command_invite) {
        token_merge_words(words, &n, &session->arena);
    }
    if (command != NULL) {
        return run_command(session, command, words, n, err);
    }
    for (size_t i = 0; i < n; i++) {
        if (words[i] == unknown && strcmp(unknown, "help") == 0) {
            return run_help(words + i + 1, n - i - 1, err);
        }
        if (strcmp(words[i], "--version") == 0) {
            return run_command(session, &command_version, words, 0, err);
        }
        if (strcmp(words[i], "--help") == 0 || strcmp(words[i], "-h") == 0) {
            return unknown != NULL && help_group(stdout, unknown)
                       ? EXIT_OK
                       : run_help(words, 0, err);
        }
    }
    if (unknown != NULL) {
        enum exit_code code = command_unknown(words, n, unknown, err);

        return etcd_name != NULL ? EXIT_ERROR : code;
    }
    help_overview(stderr);
    return command_fail(err, EXIT_ARGUMENTS, "no command given");
}

/* ssh passes on the name of a locale that may not be installed here. */
static bool locale_is_utf8(void)
{
    static const char *const variables[] = {"LC_ALL", "LC_CTYPE", "LANG"};

    if (setlocale(LC_CTYPE, "") != NULL) {
        return strcmp(nl_langinfo(CODESET), "UTF-8") == 0;
    }
    for (size_t i = 0; i < ARRAY_LEN(variables); i++) {
        const char *name = getenv(variables[i]);

        if (name != NULL && *name != '\0') {
            return strcasestr(name, "UTF-8") != NULL || strcasestr(name, "UTF8") != NULL;
        }
    }
    return false;
}

/* Tables need to know only whether the terminal uses UTF-8. A language's own rules would
 * change how words are parsed: in Turkish, I is not the capital of i. */
static void choose_locale(void)
{
    setlocale(LC_CTYPE, locale_is_utf8() ? "C.UTF-8" : "C");
}

/* Whether one more request is likely to be answered at once. A rejected login would be
 * repeated. */
static bool has_reached_cluster(const struct session *session, enum exit_code code,
                                const struct err *err)
{
    return code == EXIT_OK ||
           (session->kvd != NULL && session->settings.user == NULL &&
            code != EXIT_CONNECTION && code != EXIT_OUTCOME && err->code != ERR_NETWORK &&
            err->code != ERR_TIMEOUT && refusal_in(err) != REFUSAL_NO_LEADER);
}

int main(int argc, char **argv)
{
    struct session session;
    struct err err = {0};
    enum exit_code code;

    process_prepare();
    prctl(PR_SET_DUMPABLE, 0); /* passwords and keys: no core file, no tracing */
    choose_locale();
    terminal_guard_stderr();
    if (argc >= 4 && strcmp(argv[1], SETUP_ARGUMENT) == 0) {
        return setup_main((const char **)argv + 2, (size_t)argc - 2);
    }
    if (reaper_start(&err) != 0) {
        exit_explain(err.text);
        return EXIT_ERROR;
    }
    etcd_name = etcd_names_find(argv[0]);
    session_open(&session);
    code = run(&session, (const char **)argv + 1, (size_t)argc - 1, &err);
    if (has_reached_cluster(&session, code, &err)) {
        auto_renew_finish(&session);
        if (session.kvd != NULL) {
            context_mark_update(session.mark, session_client(&session), NULL);
        }
    } else {
        bool unreachable = code == EXIT_CONNECTION || session.unreachable;

        auto_renew_explain(&session, code == EXIT_CONNECTION, &err);
        if (unreachable) {
            context_explain_default(&session, &err);
        }
    }
    session_close(&session);
    if (fflush(stdout) != 0 || ferror(stdout) != 0) {
        err_set(&err, ERR_IO, "stdout: %s", strerror(errno));
        code = code == EXIT_OK ? EXIT_ERROR : code;
    }
    if (code == EXIT_OK) {
        code = deferred_exec_run(&err);
    }
    if (code != EXIT_OK && err.text[0] != '\0') { /* a child's code has no sentence */
        secret_redact(err.text);
        exit_explain(err.text);
    }
    return (int)code;
}

const struct command *const commands[] = {
    &command_get,
    &command_put,
    &command_del,
    &command_cp,
    &command_mv,
    &command_ls,
    &command_grep,
    &command_edit,
    &command_load,
    &command_dump,
    &command_diff,
    &command_txn,
    &command_watch,
    &command_log,
    &command_blame,
    &command_undo,
    &command_recover,
    &command_lease_grant,
    &command_lease_revoke,
    &command_lease_timetolive,
    &command_lease_list,
    &command_lease_keep_alive,
    &command_lease_ownership,
    &command_lock,
    &command_lock_list,
    &command_lock_show,
    &command_lock_release,
    &command_unlock,
    &command_elect,
    &command_why,
    &command_status,
    &command_doctor,
    &command_top,
    &command_console,
    &command_du,
    &command_compaction,
    &command_revision_advance,
    &command_endpoint_status,
    &command_endpoint_health,
    &command_endpoint_hashkv,
    &command_defrag,
    &command_alarm_list,
    &command_alarm_activate,
    &command_alarm_disarm,
    &command_quota_set,
    &command_quota_list,
    &command_quota_delete,
    &command_member_list,
    &command_member_add,
    &command_member_remove,
    &command_member_replace,
    &command_member_update,
    &command_member_promote,
    &command_member_each,
    &command_member_survivors,
    &command_move_leader,
    &command_snapshot_save,
    &command_snapshot_status,
    &command_snapshot_restore,
    &command_snapshot_list,
    &command_upgrade_status,
    &command_upgrade_finish,
    &command_auth_enable,
    &command_auth_disable,
    &command_auth_status,
    &command_auth_check,
    &command_user_add,
    &command_user_delete,
    &command_user_get,
    &command_user_list,
    &command_user_passwd,
    &command_user_grant_role,
    &command_user_revoke_role,
    &command_role_add,
    &command_role_delete,
    &command_role_get,
    &command_role_list,
    &command_role_grant_permission,
    &command_role_revoke_permission,
    &command_import,
    &command_export,
    &command_env,
    &command_reload,
    &command_release_list,
    &command_release_show,
    &command_release_diff,
    &command_release_log,
    &command_release_status,
    &command_release_edit,
    &command_release_promote,
    &command_release_switch,
    &command_release_rollback,
    &command_release_delete,
    &command_mirror,
    &command_mirror_status,
    &command_mirror_cutover,
    &command_reopen,
    &command_mirror_users,
    &command_context_set,
    &command_context_use,
    &command_context_list,
    &command_context_show,
    &command_context_delete,
    &command_invite,
    &command_login,
    &command_cert_list,
    &command_cert_revoke,
    &command_cert_rotate_ca,
    &command_cert_adopt,
    &command_cert_init,
    &command_cert_member,
    &command_cert_client,
    &command_cert_renew,
    &command_completion,
    &command_version,
    NULL,
};
