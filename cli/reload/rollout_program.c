/* When the program is started and stopped, and what its exit means for the trial. */
#include <signal.h>

#include "cli/reload/rollout_parts.h"

static void stop_program(struct rollout *r, int64_t now_ms)
{
    r->program.kill_ms = now_ms + r->rules.grace_ms;
    request(r, ROLLOUT_STOP);
}

void program_notify(struct rollout *r, int64_t now_ms)
{
    if (frozen_signal_instead(r) || r->program.state == PROGRAM_DOWN) {
        request(r, r->program.state == PROGRAM_DOWN ? ROLLOUT_START : ROLLOUT_SIGNAL);
        program_move(r, PROGRAM_RUNS);
        r->program.stale = false;
        r->program.notified_ms = now_ms;
        r->program.up_ms = r->program.up_ms != 0 ? r->program.up_ms : now_ms;
    } else if (r->program.state == PROGRAM_RUNS) {
        program_move(r, PROGRAM_STOPPING);
        stop_program(r, now_ms);
    }
}

void program_on_draining(struct rollout *r, const struct rollout_event *event)
{
    if (r->program.state == PROGRAM_RUNS) {
        program_move(r, PROGRAM_DRAINING);
    }
    if (r->program.kill_ms == 0 && r->shutdown.signal != SIGTERM) {
        stop_program(r, event->now_ms);
    }
}

/* Does this exit of a program on trial speak against its configuration? Exit code 0 does
 * if the program stayed up with the previous one: a start script may hide the real code.
 * Being killed, as by the OOM killer, does if the alternative is known to work. Ctrl-C
 * never does. */
static bool is_failure(const struct rollout *r, int code)
{
    if (r->rules.each) {
        return code != 0;
    }
    if (code == KILLED_BY(SIGKILL) || code == KILLED_BY(SIGTERM)) {
        return r->trial.good_proven;
    }
    return code == 0 ? r->good.settled : code != KILLED_BY(SIGINT);
}

void program_on_ended(struct rollout *r, const struct rollout_event *event)
{
    bool failed = is_on_trial(r) && is_failure(r, event->code);
    bool excused = frozen_on_ended(r, event, failed);

    program_move(r, PROGRAM_DOWN);
    r->program.kill_ms = 0;
    if (r->shutdown.signal != 0) {
        if (event->code == KILLED_BY(SIGKILL) && !r->program.stale) {
            exits_add(r); /* systemd stops the service after an out-of-memory kill */
        }
        request_exit(r, r->rules.each ? KILLED_BY(r->shutdown.signal) : event->code);
        return;
    }
    if (r->program.stale) {
        return;
    }
    r->program.up_ms = 0;
    if (excused) {
        trial_begin(r, is_on_trial(r) ? r->trial.phase : PHASE_TRIAL, event->now_ms);
        return;
    }
    if (r->rules.each && !failed) {
        trial_settle(r);
        return;
    }
    if (failed && (r->slot.held || r->good.known)) {
        verdicts_set_latest(r, &r->now, true, event->why);
        halt_others(r);
    }
    if (failed && r->good.known) {
        trial_revert(r, event);
        return;
    }
    if (is_on_trial(r) && event->code == 0 && r->good.known) {
        r->good.known = false; /* a job that never stays up has succeeded with `now` */
        request(r, ROLLOUT_SETTLE);
    }
    if (event->code == 0) {
        exits_clear(r);
    } else if (event->code != KILLED_BY(SIGINT)) {
        exits_add(r);
    }
    trial_give_up(r, event);
}

/* Some programs survive SIGQUIT: a JVM only prints its threads. */
void program_on_shutdown(struct rollout *r, const struct rollout_event *event)
{
    bool final =
        event->code != SIGQUIT || (r->shutdown.signal != 0 && r->shutdown.resume_ms == 0);

    r->shutdown.signal = event->code;
    r->shutdown.resume_ms = final ? 0 : event->now_ms + r->rules.grace_ms;
    if (r->program.state == PROGRAM_DOWN) {
        request_exit(r, KILLED_BY(event->code));
    }
}
