/* The program gets each configuration that is in place, by a restart or a signal. One
 * that it cannot live with is taken back. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "cli/lib/socket.h"
#include "cli/reload/reload_parts.h"

int program_environment(const struct reload *r, const struct config_version *place,
                        const char *folder, struct variables *env, struct err *err)
{
    char **items;
    int rc = 0;

    *env = (struct variables){0};
    if (r->options->env != NULL) {
        rc = variables_read(env, folder, r->options->env, err);
    }
    if (rc != 0) {
        return rc;
    }
    items = mem_zero((env->n + 4) * sizeof(*items)); /* the first one of a name counts */
    items[0] = mem_printf("KVD_RELOAD_PREFIX=%s",
                          place->n > 0 ? place->layers[place->n - 1].base : "");
    items[1] = mem_printf("KVD_RELOAD_REVISION=%" PRId64, place->revision);
    items[2] = mem_printf("KVD_RELOAD_DIR=%s", folder != NULL ? folder : "");
    for (size_t i = 0; i < env->n; i++) {
        items[i + 3] = env->items[i];
    }
    free(env->items);
    env->items = items;
    env->n += 3;
    return 0;
}

/* The program has seen what is in place. */
static void begin_trial(struct reload *r)
{
    r->fresh = false;
    if (r->place.may_go_back) {
        r->proof_at_ms = clock_ms() + r->options->settle_ms;
        if (r->reported == HOST_RUNS) { /* else a newer one was refused meanwhile */
            hosts_report_try(r->report, &r->place.last, &r->place.now);
        }
    }
}

enum exit_code program_start(struct reload *r, struct err *err)
{
    struct child_spec spec = {.argv = r->command,
                              .mask = &r->signals.old,
                              .stdin_fd = -1,
                              .group = true,
                              .job = true,
                              .no_login = true};
    struct variables env;
    int rc = program_environment(r, &r->place.now, r->place.swap.folder, &env, err);

    if (rc != 0) {
        return exit_code_of(rc); /* it was good: somebody has changed the folder */
    }
    spec.env = (const char *const *)env.items;
    rc = child_start(&r->child, &spec, err);
    variables_free(&env);
    r->kill_at_ms = 0;
    begin_trial(r);
    return rc == 0                   ? EXIT_OK
           : r->child.exit_code != 0 ? (enum exit_code)r->child.exit_code
                                     : EXIT_ERROR;
}

void program_stop(struct reload *r)
{
    child_signal_group(&r->child, SIGTERM);
    child_signal_group(&r->child, SIGCONT);
    r->kill_at_ms = clock_ms() + r->options->grace_ms;
}

enum exit_code program_tell(struct reload *r, struct err *err)
{
    r->fresh = true;
    r->good = true;
    edited_replaced(r->edited);
    if (r->child.pid == 0) {
        return program_start(r, err);
    }
    if (r->child.draining) {
        return EXIT_OK; /* it is started again when the rest of its job has exited */
    }
    if (r->options->signal != 0) {
        child_signal(&r->child, r->options->signal);
        begin_trial(r);
    } else if (r->kill_at_ms == 0 && !r->options->each) {
        program_stop(r);
    }
    return EXIT_OK; /* it is started again when it has ended */
}

void program_end_trial(struct reload *r)
{
    r->proof_at_ms = 0;
    config_place_settle(&r->place);
    intake_keep(r->intake);
    if (r->reported == HOST_RUNS) { /* else a newer one was refused meanwhile */
        say_state(r, HOST_RUNS, &r->place.now, "");
    }
}

/* The program has failed with the new one: the old one returns, and this switch is not
 * tried again. */
static enum exit_code go_back(struct reload *r, struct err *err)
{
    struct config_version failed = r->place.now;
    char *why = mem_printf("%s ended with %d", r->command[0], r->child.exit_code);
    int rc = config_place_back(&r->place, err);

    edited_replaced(r->edited);
    r->proof_at_ms = 0;
    if (rc == 0) {
        say_old_one("%s failed, rolled back to %s: %s\n", &failed, &r->place.now, why);
        intake_in_place(r->intake, &r->place.now);
        say_state(r, HOST_FAILED, &failed, why);
        r->outcome = INTAKE_BAD;
    }
    free(why);
    return rc == 0 ? program_start(r, err) : EXIT_ERROR;
}

/* Did the program fail by itself? Whoever is killed did not. */
static bool has_failed(const struct reload *r)
{
    int number = r->child.exit_code - 128;

    return r->child.exit_code != 0 && r->ended_by == 0 && !signals_ends(number) &&
           number != SIGKILL;
}

bool program_ended(struct reload *r, enum exit_code *code, struct err *err)
{
    if (r->fresh) { /* it was stopped for this, or had not seen it yet */
        *code = program_start(r, err);
        return *code != EXIT_OK;
    }
    if (has_failed(r) && r->proof_at_ms != 0) {
        *code = go_back(r, err);
        return *code != EXIT_OK;
    }
    if (r->options->each) {
        if (r->child.exit_code != 0) {
            fprintf(stderr, "%s ended with %d.\n", r->command[0], r->child.exit_code);
        }
        *code = (enum exit_code)(r->ended_by != 0 ? 128 + r->ended_by : 0);
        return r->ended_by != 0;
    }
    r->in_order = r->child.exit_code == 0;
    *code = (enum exit_code)r->child.exit_code;
    return true;
}
