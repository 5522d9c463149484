/* Performs the actions of the state machine and logs them. An action that has an
 * immediate result returns it as the next event. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/files/foreign_entry.h"
#include "cli/lib/socket.h"
#include "cli/print/quote.h"
#include "cli/release/hosts.h"
#include "cli/reload/failures.h"
#include "cli/reload/reload_parts.h"
#include "cli/reload/stored.h"

#define PATH_SHOWN   200
#define FATAL_DEATHS 2 /* of kvctl in one trial; the first may be a coincidence */

/* ---- the log ---- */

static void log_versions(const char *format, const struct config_version *new,
                         const struct config_version *old, const char *why)
{
    char *new_name = config_name(new, old);
    char *old_name = config_name(old, new);

    fprintf(stderr, format, new_name, old_name, why);
    free(new_name);
    free(old_name);
}

static void log_configuration(const char *title, const struct config_version *version)
{
    size_t files = 0;

    for (size_t i = 0; i < version->n; i++) {
        files += version->layers[i].files;
    }
    fprintf(stderr, "%s: %zu key%s under ", title, files, files == 1 ? "" : "s");
    for (size_t i = 0; i < version->n; i++) {
        const struct config_layer *layer = &version->layers[i];
        char *base = plain_text(slice_str(layer->base), sizeof(layer->base));

        fprintf(stderr, "%s, ", base);
        free(base);
    }
    fprintf(stderr, "revision %" PRId64 ".\n", version->revision);
}

static void log_fall_back(const struct reload *r, const struct rollout_event *cause)
{
    const struct config_install *copy = r->restored ? &r->backup : &r->install;
    char age[HOSTS_AGE_MAX];
    const char *why =
        cause->kind == ROLLOUT_PASSED ? r->state.verdicts.latest.why : cause->why;
    int64_t age_ms = 0;

    config_install_has_copy(copy, &age_ms);
    hosts_age_text(age_ms, age);
    fprintf(stderr, "Starting with the files in %s%s, %s old: %s%s\n", copy->swap.folder,
            r->restored ? "" : " from an earlier run", age,
            why != NULL ? "" : "the current release has failed on this host: ",
            why != NULL ? why : r->state.verdicts.wanted.why);
}

static void log_rejection(struct reload *r, const struct rollout_event *cause)
{
    const struct rollout *state = &r->state;

    if (state->trial.phase != PHASE_IDLE && r->install.swap.folder != NULL &&
        folder_swap_is_mixed(&r->install.swap)) {
        log_versions("Refused %s, whose files may be mixed with those of %s: %s\n",
                     &state->candidate.version, &state->now, state->verdicts.latest.why);
    } else if (state->trial.phase != PHASE_IDLE) {
        log_versions(cause->kind == ROLLOUT_HALTED ? "Skipped %s, keeping %s: %s\n"
                                                   : "Refused %s, keeping %s: %s\n",
                     &state->candidate.version, &state->now, state->verdicts.latest.why);
    } else {
        char *name = config_name(&state->candidate.version, &state->now);

        err_set(r->err, ERR_REFUSED, "refused %s: %s", name, state->verdicts.latest.why);
        free(name);
    }
}

static void log_addition(struct reload *r, const char *path)
{
    char *shown = plain_text(slice_str(path), PATH_SHOWN);

    if (!r->logged_addition) {
        fprintf(stderr,
                "%s in %s is not part of the release; the next switch removes it, "
                "unless another account protects it.\n",
                shown, r->install.swap.folder);
    }
    r->logged_addition = true;
    free(shown);
}

/* ---- the directories ---- */

/* A failure is no reason to stop a program that runs well. */
static int update_backup(struct reload *r)
{
    struct err err;
    int rc = r->backup.swap.folder != NULL
                 ? stored_back_up(r->options->into, &r->state.now, &r->backup, &err)
                 : 0;

    if (rc != 0) {
        fprintf(stderr, "The backup was not updated: %s\n", err.text);
    }
    return rc;
}

static void log_foreign_entry(const char *folder)
{
    char *path = folder != NULL ? foreign_entry_find(folder, NULL) : NULL;

    if (path != NULL) {
        char *shown = plain_text(slice_str(path), PATH_SHOWN);

        fprintf(stderr,
                "%s is not part of the release, but stays: it belongs to another "
                "account.\n",
                shown);
        free(shown);
        free(path);
    }
}

static void note_replaced(struct reload *r)
{
    log_foreign_entry(r->install.swap.folder);
    r->restored = r->logged_addition = false;
    local_edits_reset(r->edits);
}

static int install(struct reload *r, struct err *err)
{
    const struct rollout *state = &r->state;
    int rc = config_install_commit(&r->install, &state->candidate.version,
                                   state->now.known, err);

    if (rc == 0) {
        log_configuration(state->trial.phase != PHASE_IDLE ? "New configuration"
                                                           : "Configuration",
                          &state->candidate.version);
        note_replaced(r);
        r->read_error = (struct err){0};
    }
    return rc;
}

/* Records what is known about the installed files. */
static struct rollout_event save(struct reload *r, bool back_up)
{
    struct err err;
    bool saved = config_install_relabel(&r->install, &r->state.now, &err) == 0;

    if (!saved) {
        fprintf(stderr, "%s\n", err.text);
    }
    saved &= settled_add(&r->settled, r->options, &r->state.now);
    if (back_up && update_backup(r) != 0) {
        saved = false;
    }
    return (struct rollout_event){.kind = saved ? ROLLOUT_TICK : ROLLOUT_UNSAVED};
}

/* If this fails, kvctl exits, and the report says that nothing runs. */
static void revert(struct reload *r, const struct rollout_event *cause)
{
    struct config_version failed = r->install.now;
    struct err err;

    if (config_install_roll_back(&r->install, &err) != 0) {
        *r->err = err;
        rollout_abandon(&r->state, err.text, EXIT_ERROR);
        return;
    }
    failures_end_trial(r->options, &r->trial);
    log_versions("%s failed, rolled back to %s: %s\n", &failed, &r->state.now,
                 cause->why);
    note_replaced(r);
    *r->err = (struct err){0}; /* if the program could not start, that is dealt with */
}

struct rollout_event actions_verify(struct reload *r, const char *path, bool exact,
                                    struct err *why)
{
    const char *folder = r->install.swap.folder;
    struct config_version found = {0};
    bool added = path != NULL && *path != '\0' &&
                 !released_files_include(&r->released, &r->state.now, path);
    char *shown;

    found.known = file_digest_of_folder(folder, &found.digest) == 0;
    if (config_same_files(&found, &r->state.now) ||
        (!exact && released_files_intact(&r->released, &r->state.now, folder))) {
        if (added) {
            log_addition(r, path);
        }
        local_edits_reset(r->edits);
        return (struct rollout_event){.kind = ROLLOUT_INTACT};
    }
    shown = path != NULL && *path != '\0' && !added
                ? plain_text(slice_str(path), PATH_SHOWN)
                : mem_strdup("a file");
    if (!r->state.directory.edited && path != NULL) {
        fprintf(stderr, "%s in %s was edited locally; the next release replaces it.\n",
                shown, folder);
    }
    err_set(why, ERR_CORRUPT, "%s was edited locally", shown);
    free(shown);
    return (struct rollout_event){.kind = ROLLOUT_MODIFIED, .why = why->text};
}

/* ---- actions ---- */

static struct rollout_event failure(enum rollout_event_kind kind, const struct err *why,
                                    int code)
{
    return (struct rollout_event){.kind = kind, .why = why->text, .code = code};
}

static struct rollout_event start(struct reload *r)
{
    int deaths = failures_begin_trial(r->options, &r->state, &r->trial);

    if (deaths >= FATAL_DEATHS) {
        err_set(r->err, ERR_REFUSED, "kvctl or its host died twice during the trial");
        return failure(ROLLOUT_UNSTARTABLE, r->err, CHILD_CANNOT_RUN);
    }
    if (!r->backup.now.known && !r->state.good.known) {
        update_backup(r); /* there is no better configuration to preserve */
    }
    failures_reserve_exits(r->options, &r->state.exits);
    if (program_start(r, r->err) != 0) {
        return failure(ROLLOUT_UNSTARTABLE, r->err, r->child.exit_code);
    }
    return (struct rollout_event){.kind = deaths > 0 ? ROLLOUT_INTERRUPTED : ROLLOUT_TICK,
                                  .why = "kvctl or its host died during the trial"};
}

/* A check that could not run says nothing about the candidate, so it halts no host. The
 * staged files are listed first, because the check may add some. */
static struct rollout_event start_check(struct reload *r, struct err *why)
{
    const struct rollout *state = &r->state;
    int rc;

    if (state->candidate.state == CANDIDATE_CHECKING &&
        released_files_add(&r->released, r->install.swap.next, &state->candidate.version,
                           &state->now, &state->good, why) != 0) {
        return failure(ROLLOUT_UNFIT, why, EXIT_ERROR);
    }
    if (state->candidate.state != CANDIDATE_CHECKING) {
        fputs(
            state->candidate.state == CANDIDATE_CHECKING_REPLACED
                ? "The check rejected a rollback; checking the installed files.\n"
                : "The check rejected the installed files too; checking the rollback in "
                  "their place.\n",
            stderr);
    }
    rc = program_start_check(r, why);
    if (rc != 0) {
        return failure(rc == ERR_IO ? ROLLOUT_UNFIT : ROLLOUT_REFUSED, why, EXIT_HOST);
    }
    return (struct rollout_event){.kind = r->options->check != NULL ? ROLLOUT_TICK
                                                                    : ROLLOUT_PASSED,
                                  .code = EXIT_HOST};
}

static struct rollout_event adopt(struct reload *r)
{
    if (r->state.program.stale && r->state.program.state == PROGRAM_DOWN) {
        log_configuration("Configuration", &r->state.now);
    }
    return save(r, r->state.trial.phase == PHASE_SETTLED);
}

static struct rollout_event settle(struct reload *r)
{
    config_install_settle(&r->install);
    failures_end_trial(r->options, &r->trial);
    released_files_accept_modes(&r->released, &r->state.now, r->install.swap.folder);
    return save(r, true);
}

static struct rollout_event perform(struct reload *r, enum rollout_action action,
                                    const struct rollout_event *cause, struct err *why)
{
    switch (action) {
    case ROLLOUT_REVERT:
        revert(r, cause);
        break;
    case ROLLOUT_VERIFY:
        return actions_verify(r, NULL, false, why);
    case ROLLOUT_REMEMBER:
        failures_save(r->options, &r->state);
        break;
    case ROLLOUT_COUNT:
        failures_save_exits(r->options, &r->state.exits);
        break;
    case ROLLOUT_ADOPT:
        return adopt(r);
    case ROLLOUT_SETTLE:
        return settle(r);
    case ROLLOUT_SAVE:
        return save(r, true);
    case ROLLOUT_FALL_BACK:
        log_fall_back(r, cause);
        break;
    case ROLLOUT_REJECT:
        log_rejection(r, cause);
        break;
    case ROLLOUT_HALT:
    case ROLLOUT_FINISH:
    case ROLLOUT_REREAD:
    case ROLLOUT_STAGE:
    case ROLLOUT_QUEUE:
        intake_answer(r->intake, action, &r->state);
        break;
    case ROLLOUT_CHECK:
        return start_check(r, why);
    case ROLLOUT_INSTALL:
        return install(r, why) == 0 ? (struct rollout_event){.kind = ROLLOUT_INSTALLED}
                                    : failure(ROLLOUT_UNFIT, why, EXIT_ERROR);
    case ROLLOUT_STOP:
        child_pass_on(&r->child, SIGTERM);
        break;
    case ROLLOUT_KILL:
        child_signal_group(&r->child, SIGKILL);
        break;
    case ROLLOUT_SIGNAL:
        failures_begin_trial(r->options, &r->state, &r->trial);
        child_signal(&r->child, r->options->signal);
        break;
    case ROLLOUT_START:
        return start(r);
    case ROLLOUT_EXIT:
        r->exits = true;
        break;
    case ROLLOUT_WAIT:
        break;
    }
    return (struct rollout_event){.kind = ROLLOUT_TICK};
}

void actions_run(struct reload *r, struct rollout_event event)
{
    struct rollout_event cause = event;
    struct host_status status;
    enum rollout_action action;
    struct err why;

    if (r->exits) {
        return;
    }
    do {
        cause = event.kind != ROLLOUT_TICK ? event : cause;
        event.now_ms = clock_ms();
        event.unread = intake_unread(r->intake);
        action = rollout_step(&r->state, &event);
        event = perform(r, action, &cause, &why);
    } while (action != ROLLOUT_WAIT && !r->exits);
    intake_answer(r->intake, ROLLOUT_WAIT, &r->state);
    if (r->exits && r->state.shutdown.exit_code == EXIT_OK) {
        return; /* not a failure: the record of the stop keeps the previous report */
    }
    if (rollout_status(&r->state, &status)) {
        hosts_report_set(r->report, &status);
    }
}
