/* One loop waits for signals, for news of the thread that follows the configuration, for
 * the check, and for the moments at which something is due. The thread waits until its
 * news was dealt with, so there is never more than one new configuration at a time.
 *
 * What can fail: there is no configuration at the start, nor one of an earlier run; the
 * check refuses; the program cannot be run, or ends: then so do we, with its exit code,
 * unless it is the new configuration that it could not live with. */
#include "cli/reload/reload.h"

#include <poll.h>
#include <sys/stat.h>

#include "base/minmax.h"
#include "cli/lib/socket.h"
#include "cli/reload/reload_parts.h"

#define EDITED_EVERY_MS 60000

/* The program has exited and left processes behind. They must not run beside the next
 * instance or outlive kvctl; only a program run with --each may leave some on purpose. */
static bool drain(struct reload *r, enum exit_code *code, struct err *err)
{
    if (r->options->each && r->ended_by == 0) {
        child_abandon(&r->child);
        return program_ended(r, code, err);
    }
    if (r->kill_at_ms == 0 && r->ended_by != SIGTERM) { /* else they have had SIGTERM */
        program_stop(r);
    }
    return false;
}

static bool hear_signals(struct reload *r, enum exit_code *code, struct err *err)
{
    int number;

    while ((number = signals_next(&r->signals)) != 0) {
        bool end = signals_ends(number) && number != SIGHUP;

        if (number == SIGCHLD) {
            continue;
        }
        r->ended_by = end ? number : r->ended_by;
        if (r->child.pid != 0) {
            child_pass_on(&r->child, number);
        } else if (signals_ends(number)) {
            *code = (enum exit_code)(128 + number);
            return true;
        }
        if (end) {
            r->fresh = false; /* whoever ends us does not want it started again */
        }
    }
    if (r->child.pid == 0) {
        return false;
    }
    switch (child_check(&r->child)) {
    case CHILD_ENDED:
        return program_ended(r, code, err);
    case CHILD_DRAINING:
        return drain(r, code, err);
    case CHILD_STOPPED:
        child_stop_with(&r->child);
        return false;
    case CHILD_RUNS:
        return false;
    }
    return false;
}

/* A trial does not end in success while the job of a program that has exited drains. */
static int64_t trial_end_ms(const struct reload *r)
{
    return r->child.draining ? 0 : r->proof_at_ms;
}

/* The time until something is due; -1: nothing is. */
static int wait_ms(const struct reload *r)
{
    const int64_t due[] = {trial_end_ms(r), r->child.pid != 0 ? r->kill_at_ms : 0,
                           r->checks ? r->check.until_ms : 0};
    int64_t now = clock_ms();
    int64_t left = r->child.draining ? JOB_POLL_MS : -1;

    for (size_t i = 0; i < ARRAY_LEN(due); i++) {
        int64_t this = due[i] > now ? due[i] - now : 0;

        if (due[i] != 0 && (left < 0 || this < left)) {
            left = this;
        }
    }
    return (int)left;
}

static bool is_due(int64_t at_ms)
{
    return at_ms != 0 && clock_ms() >= at_ms;
}

static void do_what_is_due(struct reload *r)
{
    if (r->child.pid != 0 && is_due(r->kill_at_ms)) {
        child_signal_group(&r->child, SIGKILL);
        r->kill_at_ms = clock_ms() + r->options->grace_ms;
    }
    if (is_due(trial_end_ms(r))) {
        program_end_trial(r);
    }
    news_end_turn(r);
}

static enum exit_code run_loop(struct reload *r, struct err *err)
{
    enum exit_code code = EXIT_OK;

    for (;;) {
        struct pollfd wait[] = {
            {.fd = r->signals.fd, .events = POLLIN},
            {.fd = intake_fd(r->intake), .events = POLLIN},
            {.fd = r->checks ? r->check.complaint.fd : -1, .events = POLLIN},
            {.fd = edited_fd(r->edited), .events = POLLIN}};

        poll(wait, ARRAY_LEN(wait), wait_ms(r));
        if (hear_signals(r, &code, err)) {
            return code;
        }
        if (r->checks) {
            code = news_hear_check(r, err);
        }
        if (code == EXIT_OK && wait[1].revents != 0) {
            code = news_hear(r, err);
        }
        if (code != EXIT_OK) {
            return code;
        }
        if (wait[3].revents != 0) {
            say_edited(r);
        }
        do_what_is_due(r);
    }
}

/* We end for a reason of our own while the program runs. */
static void stop_programs(struct reload *r)
{
    if (r->checks) {
        check_stop(&r->check);
    }
    if (r->child.pid != 0) {
        child_signal_group(&r->child, SIGTERM);
        child_wait(&r->child);
    }
}

/* Reading means setting it: before there are other threads. */
static mode_t own_umask(void)
{
    mode_t mask = umask(0);

    umask(mask);
    return mask;
}

static void say(void *owner, const char *text)
{
    (void)owner;
    fprintf(stderr, "%s\n", text);
}

static enum exit_code open_report(struct session *session, struct reload *r,
                                  struct err *err)
{
    const struct reload_options *options = r->options;
    struct kvd_client *client = NULL;
    struct kvd_error error = {0};
    int rc = session_begin_with(session, host_percentile(options->host.name), err);
    enum exit_code code = rc == 0 ? session_kvd(session, &client, err) : exit_code_of(rc);

    if (code == EXIT_OK &&
        hosts_report_open(client, options->prefixes, options->n_prefixes, &options->host,
                          say, NULL, &r->report, &error) != 0) {
        err_set(err, error.code, "%s", error.text);
        code = EXIT_ERROR;
    }
    return code;
}

static enum exit_code run_followed(struct session *session, struct reload *r,
                                   struct err *err)
{
    enum exit_code code = open_report(session, r, err);

    code = code == EXIT_OK ? intake_open(session, r->options, &r->place, &r->signals.old,
                                         own_umask(), &r->intake, err)
                           : code;
    if (code == EXIT_OK) {
        r->edited = edited_open(r->place.swap.folder, EDITED_EVERY_MS);
        code = run_loop(r, err);
        stop_programs(r);
    }
    hosts_report_close(r->report, r->in_order || r->ended_by != 0);
    intake_close(r->intake);
    edited_close(r->edited);
    return code;
}

enum exit_code reload_run(struct session *session, const struct reload_options *options,
                          struct err *err)
{
    struct reload r = {.options = options, .command = session->child};
    enum exit_code code;
    int rc = config_place_open(&r.place, options->into, options->yes, err);

    if (rc != 0) {
        return exit_code_of(rc);
    }
    rc = signals_open(&r.signals, err);
    code = rc == 0 ? run_followed(session, &r, err) : exit_code_of(rc);
    if (rc == 0) {
        signals_close(&r.signals);
    }
    config_place_close(&r.place);
    return code;
}
