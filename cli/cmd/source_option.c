/* The source has its own session, and never receives the credentials of the target. */
#include "cli/cmd/source_option.h"

#include "base/mem.h"
#include "cli/secret.h"

int source_option_open(struct session *source, const struct session *session,
                       const struct source_options *options, struct err *err)
{
    static const struct option_spec password[] = {{"from-password", 0, OPTION_TEXT,
                                                   offsetof(struct settings, password),
                                                   "TEXT", ""}};
    static const char *const prefixes[] = {"KVCTL"};
    struct settings *set = &source->settings;
    struct option_group group = {password, ARRAY_LEN(password), set};
    int rc;

    session_open(source);
    if (options->from == NULL) {
        return options->user == NULL && options->cacert == NULL &&
                       options->cert == NULL && options->key == NULL &&
                       !options->skip_verify
                   ? 0
                   : err_set(err, ERR_INVALID, "missing --from LIST, the source cluster");
    }
    set->endpoints = options->from;
    set->user = options->user;
    set->cacert = options->cacert;
    set->cert = options->cert;
    set->key = options->key;
    set->insecure_skip_tls_verify = options->skip_verify;
    set->dial_timeout_ms = session->settings.dial_timeout_ms;
    set->command_timeout_ms = session->settings.command_timeout_ms;
    set->fixed_endpoints = session->settings.fixed_endpoints;
    set->debug = session->settings.debug;
    if (options->user != NULL) {
        rc = option_read_env(&group, prefixes, ARRAY_LEN(prefixes), &source->arena, err);
        if (rc == 0 && set->password == NULL) {
            rc = secret_ask("Password at the source: ", &source->arena, &set->password,
                            err);
        }
        if (rc != 0) {
            return err_prefix(err, rc, "--from-user %s", options->user);
        }
    }
    rc = session_configure(source, err);
    return rc != 0 ? err_prefix(err, rc, "--from") : 0;
}
