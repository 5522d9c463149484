/* Credentials from the command line, the environment, or both. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "base/mem.h"
#include "cli/session.h"

struct said {
    const char *environment[4]; /* names and values */
    const char *words[5];
    const char *user;
    const char *password;
    const char *password_file;
    const char *token_file;
};

static void put_together(struct session *session, const struct said *said)
{
    static const char *const prefixes[] = {"KVCTL"};
    struct option_group group = {settings_specs, settings_n_specs, &session->settings};
    const char *words[ARRAY_LEN(said->words)];
    struct settings usual;
    const char **args;
    size_t n = 0;
    size_t n_args;
    struct err err = {0};

    for (size_t i = 0; i < ARRAY_LEN(said->environment) && said->environment[i]; i += 2) {
        setenv(said->environment[i], said->environment[i + 1], 1);
    }
    while (said->words[n] != NULL) {
        words[n] = said->words[n];
        n++;
    }
    session_open(session);
    cr_assert_eq(option_read_env(&group, prefixes, 1, &session->arena, &err), 0);
    usual = session->settings;
    cr_assert_eq(option_parse(&group, 1, words, n, &session->arena, &args, &n_args, &err),
                 0);
    session_put_typed_first(session, &usual);
    cr_assert_eq(session_configure(session, &err), 0, "%s", err.text);
    for (size_t i = 0; i < ARRAY_LEN(said->environment) && said->environment[i]; i += 2) {
        unsetenv(said->environment[i]);
    }
}

static bool same(const char *a, const char *b)
{
    return a == NULL || b == NULL ? a == b : strcmp(a, b) == 0;
}

Test(session, command_line_credentials_override_the_environment)
{
    static const struct said rows[] = {
        {{"KVCTL_PASSWORD", "env"}, {"--user", "al:typed"}, "al", "typed", NULL, NULL},
        {{"KVCTL_PASSWORD_FILE", "/f"},
         {"--user", "al:typed"},
         "al",
         "typed",
         NULL,
         NULL},
        {{"KVCTL_TOKEN_FILE", "/t"}, {"--user", "al:typed"}, "al", "typed", NULL, NULL},
        {{"KVCTL_USER", "al:env"},
         {"--password", "typed"},
         "al:env",
         "typed",
         NULL,
         NULL},
        {{"KVCTL_USER", "al", "KVCTL_PASSWORD_FILE", "/f"},
         {"--password", "typed"},
         "al",
         "typed",
         NULL,
         NULL},
        {{"KVCTL_USER", "al", "KVCTL_PASSWORD", "env"},
         {"--password-file", "/f"},
         "al",
         "",
         "/f",
         NULL},
        {{"KVCTL_USER", "al", "KVCTL_PASSWORD", "env"},
         {"--token-file", "/t"},
         NULL,
         NULL,
         NULL,
         "/t"},
        /* Without a conflict, both apply. */
        {{"KVCTL_PASSWORD", "env"}, {"--user", "al"}, "al", "env", NULL, NULL},
        {{"KVCTL_USER", "al:env"}, {NULL}, "al", "env", NULL, NULL},
        /* A name may contain a colon if the password is given separately. */
        {{NULL}, {"--user", "a:b", "--password", "typed"}, "a:b", "typed", NULL, NULL},
    };

    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct session session;
        const struct settings *set = &session.settings;

        put_together(&session, &rows[i]);
        cr_expect(same(set->user, rows[i].user) &&
                      same(set->password, rows[i].password) &&
                      same(set->password_file, rows[i].password_file) &&
                      same(set->token_file, rows[i].token_file),
                  "row %zu: %s, %s, %s, %s", i, set->user, set->password,
                  set->password_file, set->token_file);
        session_close(&session);
    }
}
