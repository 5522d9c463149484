#include "cli/deferred_exec.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/command.h"
#include "cli/inherit.h"

/* The exit codes of a shell. */
#define EXEC_CANNOT_RUN 126
#define EXEC_NOT_FOUND  127

static struct {
    char **argv; /* NULL: no program was set */
    char **variables;
    size_t n_variables;
    char *identity; /* of the cluster, as NAME=VALUE; or NULL */
} program;

static size_t count_words(const char *const *words)
{
    size_t n = 0;

    while (words[n] != NULL) {
        n++;
    }
    return n;
}

static bool is_overridden(const char *inherited)
{
    size_t len = strcspn(inherited, "=") + 1;

    for (size_t i = 0; i < program.n_variables; i++) {
        if (strncmp(program.variables[i], inherited, len) == 0) {
            return true;
        }
    }
    return false;
}

/* The array borrows its texts. */
static char **environment_new(void)
{
    size_t n_inherited = count_words((const char *const *)environ);
    char **all =
        (char **)mem_zero((program.n_variables + n_inherited + 2) * sizeof(*all));
    size_t n = 0;

    for (; n < program.n_variables; n++) {
        all[n] = program.variables[n];
    }
    for (size_t i = 0; i < n_inherited; i++) {
        if (!is_overridden(environ[i])) {
            all[n++] = environ[i];
        }
    }
    all[n] = program.identity;
    return all;
}

void deferred_exec_set(const char *const *argv, char **variables, size_t n_variables)
{
    program.argv =
        (char **)mem_dup((const void *)argv, (count_words(argv) + 1) * sizeof(*argv));
    program.identity = inherit_identity_variable();
    program.variables = variables;
    program.n_variables = n_variables;
}

enum exit_code deferred_exec_run(struct err *err)
{
    char **environment;
    int why;

    if (program.argv == NULL) {
        return EXIT_OK;
    }
    environment = environment_new();
    execvpe(program.argv[0], program.argv, environment);
    why = errno;
    free((void *)environment);
    return command_fail(
        err, (enum exit_code)(why == ENOENT ? EXEC_NOT_FOUND : EXEC_CANNOT_RUN),
        "cannot run \"%s\": %s", program.argv[0], strerror(why));
}
