/* A new configuration is judged, put in place, and told to the program; or it is refused,
 * and all stays as it is. The thread of the intake waits until this is decided. */
#include <stdlib.h>
#include <string.h>

#include "cli/release/hosts.h"
#include "cli/reload/reload_parts.h"

/* ---- a start with what an earlier run left ---- */

/* EXIT_OK: there is none, or it is the one that runs. */
static enum exit_code start_with_copy(struct reload *r, const char *why, struct err *err)
{
    int64_t age_ms;
    char age[HOSTS_AGE_MAX];

    if (r->good || !config_place_has_copy(&r->place, &age_ms)) {
        return EXIT_OK;
    }
    hosts_age_text(age_ms, age);
    fprintf(stderr, "Starting with the files in %s from an earlier run, %s old: %s\n",
            r->place.swap.folder, age, why);
    snprintf(r->said.text, sizeof(r->said.text), "%s", why);
    return program_tell(r, err);
}

/* Nothing runs yet, and what there is cannot be taken, since err. EXIT_OK: the backup is
 * on its way. */
static enum exit_code ask_for_backup(struct reload *r,
                                     const struct config_version *refused,
                                     const struct err *err, enum exit_code otherwise)
{
    if (r->wants_copy || !intake_has_backup(r->intake)) {
        return otherwise;
    }
    r->wants_copy = true;
    r->refused = *refused;
    r->said = *err;
    intake_answer(r->intake, INTAKE_WANTS_COPY);
    return EXIT_OK;
}

static enum exit_code take_backup(struct reload *r, const struct intake_news *news,
                                  struct err *err)
{
    struct err why = r->said;
    char age[HOSTS_AGE_MAX];

    hosts_age_text(news->age_ms, age);
    fprintf(stderr, "Starting with the files in %s, %s old: %s\n", r->options->backup,
            age, why.text);
    if (config_place_take(&r->place, &news->version, false, err) != 0) {
        return EXIT_ERROR;
    }
    intake_in_place(r->intake, &r->place.now);
    if (r->refused.n > 0) {
        say_state(r, HOST_REFUSED, &r->refused, why.text);
    }
    return program_tell(r, err);
}

/* ---- something new ---- */

static enum exit_code take_config(struct reload *r, struct err *err)
{
    bool on_trial =
        (r->good || r->place.now.known) && !r->options->each && r->options->settle_ms > 0;

    if (config_place_take(&r->place, &r->next, on_trial, err) != 0) {
        return EXIT_ERROR;
    }
    say_new_one(r);
    intake_in_place(r->intake, &r->place.now);
    r->proof_at_ms = 0;
    r->reported = HOST_RUNS;
    r->said = (struct err){0};
    if (!r->place.may_go_back) {
        program_end_trial(r);
    }
    return program_tell(r, err);
}

/* What passed its check is taken at once, unless others may have to go first. Those that
 * run nothing yet disturb nobody. */
static enum exit_code accept_config(struct reload *r, struct err *err)
{
    enum exit_code code = EXIT_OK;

    if (r->options->at_most > 0 && r->good) {
        intake_answer(r->intake, INTAKE_WANTS_TURN);
        return EXIT_OK;
    }
    code = take_config(r, err);
    intake_answer(r->intake, INTAKE_DONE);
    return code;
}

static enum exit_code take_turn(struct reload *r, struct err *err)
{
    r->has_turn = true;
    r->outcome = INTAKE_DONE;
    return take_config(r, err);
}

void news_end_turn(struct reload *r)
{
    if (r->has_turn && !r->fresh && r->proof_at_ms == 0) {
        r->has_turn = false;
        intake_answer(r->intake, r->outcome);
    }
}

/* At the start there may be nothing that could stay. others: need not try it. */
static enum exit_code refuse_config(struct reload *r, const struct err *why,
                                    enum intake_answer others, struct err *err)
{
    enum exit_code code = start_with_copy(r, why->text, err);
    char *name;

    if (r->good) {
        say_old_one("Refused %s, keeping %s: %s\n", &r->next, &r->place.now, why->text);
        say_state(r, HOST_REFUSED, &r->next, why->text);
        intake_answer(r->intake, others);
        return code;
    }
    name = config_name(&r->next, &r->place.now);
    err_set(err, ERR_REFUSED, "refused %s: %s", name, why->text);
    free(name);
    return ask_for_backup(r, &r->next, err, EXIT_HOST);
}

static enum exit_code judge_config(struct reload *r, struct err *err)
{
    struct variables env;
    struct err why;
    int rc = program_environment(r, &r->next, r->place.swap.next, &env, &why);

    if (rc == 0 && r->options->check != NULL) {
        rc = check_start(&r->check, r->options->check, (const char *const *)env.items,
                         &r->signals.old, &why);
        r->checks = rc == 0;
    }
    variables_free(&env);
    if (rc != 0) {
        return refuse_config(r, &why, INTAKE_BAD, err);
    }
    return r->checks ? EXIT_OK : accept_config(r, err);
}

/* It has failed on another host, and waits for a new switch. */
static void leave_config(struct reload *r, const struct err *why)
{
    say_old_one("Skipped %s, keeping %s: %s\n", &r->next, &r->place.now, why->text);
    say_state(r, HOST_WAITS, &r->next, why->text);
    intake_answer(r->intake, INTAKE_DONE);
}

/* ---- nothing new ---- */

/* A release that cannot be taken is refused as by a check, unless it is the one that runs
 * and was deleted. Lost contact is no refusal. */
static void say_failure(struct reload *r, const struct intake_news *news)
{
    if (news->err.code != ERR_NETWORK && news->err.code != ERR_TIMEOUT &&
        config_differs(&news->version, &r->place.now)) {
        say_state(r, HOST_REFUSED, &news->version, news->err.text);
    }
}

/* A failure at the start ends us, unless there is a configuration from an earlier run. */
static enum exit_code take_failure(struct reload *r, const struct intake_news *news,
                                   struct err *err)
{
    bool again = strcmp(r->said.text, news->err.text) == 0;
    enum exit_code code = EXIT_OK;

    if (!r->good) {
        code = start_with_copy(r, news->err.text, err);
        if (!r->good) {
            *err = news->err;
            return ask_for_backup(r, &(struct config_version){0}, err,
                                  exit_code_of(news->err.code));
        }
    } else if (!again) {
        fprintf(stderr, "Keeping the current configuration: %s\n", news->err.text);
        say_failure(r, news);
    }
    r->said = news->err;
    intake_answer(r->intake, INTAKE_DONE);
    return code;
}

/* What is wanted is in place, perhaps under another name. */
static enum exit_code take_same(struct reload *r, const struct intake_news *news,
                                struct err *err)
{
    if (r->said.text[0] != '\0') {
        fprintf(stderr,
                "The configuration is readable again and is the same as before.\n");
        r->said = (struct err){0};
    }
    r->place.now = news->version;
    intake_in_place(r->intake, &r->place.now);
    r->reported = HOST_RUNS; /* or will be, once it has proven itself */
    if (r->proof_at_ms == 0) {
        intake_keep(r->intake);
        say_state(r, HOST_RUNS, &r->place.now, "");
    }
    intake_answer(r->intake, INTAKE_DONE);
    if (r->good) {
        return EXIT_OK;
    }
    say_new_one(r);
    return program_tell(r, err);
}

/* ---- who calls ---- */

enum exit_code news_hear(struct reload *r, struct err *err)
{
    struct intake_news news;
    enum exit_code code = EXIT_OK;

    intake_take(r->intake, &news);
    switch (news.kind) {
    case INTAKE_NOTHING:
        return EXIT_OK;
    case INTAKE_NEW:
        r->next = news.version;
        return judge_config(r, err);
    case INTAKE_UNFIT: /* a key may come that is missing, and then it fits */
        r->next = news.version;
        return refuse_config(r, &news.err, INTAKE_DONE, err);
    case INTAKE_TURN:
        return take_turn(r, err);
    case INTAKE_STOPPED:
        leave_config(r, &news.err);
        return EXIT_OK;
    case INTAKE_COPY:
        code = take_backup(r, &news, err);
        intake_answer(r->intake, INTAKE_DONE);
        return code;
    case INTAKE_SAME:
        return take_same(r, &news, err);
    case INTAKE_FAILED:
        return take_failure(r, &news, err);
    }
    return EXIT_OK;
}

enum exit_code news_hear_check(struct reload *r, struct err *err)
{
    struct err why;
    enum check_state state = check_look(&r->check, &why);

    if (state == CHECK_RUNS) {
        return EXIT_OK;
    }
    r->checks = false;
    return state == CHECK_PASSED ? accept_config(r, err)
                                 : refuse_config(r, &why, INTAKE_BAD, err);
}
