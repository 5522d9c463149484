/* Starts the program and the check with the environment of their configuration. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "cli/reload/reload_parts.h"
#include "cli/reload/variables.h"

#define CENTURY_MS (INT64_C(100) * 365 * 24 * 3600 * 1000)

static int read_environment(const struct reload *r, const struct config_version *version,
                            const char *folder, struct variables *env, struct err *err)
{
    int rc = 0;

    *env = (struct variables){0};
    if (r->options->env != NULL) {
        rc = variables_read(env, folder, r->options->env, err);
    }
    if (rc != 0) {
        return rc;
    }
    env->items = mem_grow(env->items, (env->n + 4) * sizeof(*env->items));
    env->items[env->n++] =
        mem_printf("KVD_RELOAD_PREFIX=%s",
                   version->n > 0 ? version->layers[version->n - 1].base : "");
    env->items[env->n++] = mem_printf("KVD_RELOAD_REVISION=%" PRId64, version->revision);
    env->items[env->n++] = mem_printf("KVD_RELOAD_DIR=%s", folder != NULL ? folder : "");
    env->items[env->n] = NULL;
    return 0;
}

/* If kvctl is killed, the kernel signals only its child, which may be a start script. The
 * server would keep running beside the next instance. */
static void start_watchdog(struct reload *r)
{
    int64_t never_ms = watchdog_now_ms() + CENTURY_MS;
    struct watchdog_times times = {.term_at_ms = never_ms,
                                   .kill_at_ms = never_ms + r->options->grace_ms};
    struct err err;

    if (watchdog_start(&r->watchdog, r->child.job, times, &err) != 0) {
        fprintf(stderr, "The program runs without a watchdog: %s\n", err.text);
    }
}

int program_start(struct reload *r, struct err *err)
{
    struct child_spec spec = {.argv = r->command,
                              .mask = &r->signals.old,
                              .stdin_fd = -1,
                              .default_signal = r->options->signal,
                              .keep_sigpipe = !r->options->each,
                              .group = true,
                              .job = true,
                              .no_login = true};
    struct variables env;
    int rc = read_environment(r, &r->state.now, r->install.swap.folder, &env, err);

    r->child.exit_code = 0;
    if (rc == 0) {
        spec.env = (const char *const *)env.items;
        rc = child_start(&r->child, &spec, err);
    }
    variables_free(&env);
    if (rc == 0 && !r->options->each) {
        start_watchdog(r);
    }
    if (rc != 0 && r->child.exit_code == 0) {
        r->child.exit_code = (int)exit_code_of(rc);
    }
    return rc;
}

int program_start_check(struct reload *r, struct err *err)
{
    const struct reload_options *options = r->options;
    struct variables env;
    bool replaced = r->state.candidate.state == CANDIDATE_CHECKING_REPLACED;
    const char *folder = r->state.candidate.state == CANDIDATE_CHECKING
                             ? r->install.swap.next
                             : r->install.swap.folder;
    int rc = read_environment(r, replaced ? &r->state.now : &r->state.candidate.version,
                              folder, &env, err);

    if (rc == 0 && options->check != NULL) {
        char *output =
            options->filter.n_pipes > 0
                ? folder_beside(options->into, replaced ? ".check-installed" : ".check")
                : NULL;

        rc = check_start(&r->check, options->check, (const char *const *)env.items,
                         &r->signals.old, output, err);
        free(output);
    }
    variables_free(&env);
    return rc;
}
