/* An event updates the state and may make actions due. When none is due, the state alone
 * determines the next one: end the trial, install the candidate, or notify the program.
 */
#include "cli/reload/rollout.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

#define KILLED_BY(number) (128 + (number))

static const struct config_version nothing;

static void request(struct rollout *r, enum rollout_action action)
{
    r->due |= 1u << action;
}

static void request_exit(struct rollout *r, int code)
{
    r->exit_code = code;
    request(r, ROLLOUT_EXIT);
}

/* ---- verdicts ---- */

static bool same_switches(const struct config_version *a, const struct config_version *b)
{
    return strcmp(a->switches, b->switches) == 0;
}

static bool same_inputs(const struct config_version *a, const struct config_version *b)
{
    return strcmp(a->content, b->content) == 0 && same_switches(a, b);
}

/* Does the verdict apply to the candidate? Only a switch asks for another attempt with
 * the same content. */
static bool rejects(const struct rollout *r, const struct rollout_verdict *verdict)
{
    return r->now.known && verdict->state != HOST_RUNS &&
           strcmp(verdict->version.content, r->next.content) == 0 &&
           (r->refresh || same_switches(&verdict->version, &r->next));
}

static void set_verdict(struct rollout *r, struct rollout_verdict *verdict,
                        const struct config_version *version, enum host_state state,
                        const char *why)
{
    if (state == HOST_FAILED || verdict->state == HOST_FAILED) {
        request(r, ROLLOUT_REMEMBER);
    }
    verdict->version = *version;
    verdict->state = state;
    snprintf(verdict->why, sizeof(verdict->why), "%s", why);
}

/* A trial that is resumed before the cluster responds counts as the wanted version. */
static void condemn(struct rollout *r, const struct config_version *version,
                    enum host_state state, const char *why)
{
    bool wanted = r->wanted.version.content[0] == '\0'
                      ? state == HOST_FAILED
                      : same_inputs(version, &r->wanted.version);

    set_verdict(r, wanted ? &r->wanted : &r->other, version, state, why);
}

/* ---- trials ---- */

/* The program must see `now` and keep running with it. */
static void begin_trial(struct rollout *r, int64_t now_ms)
{
    r->hold_ms = r->trial ? r->hold_ms : now_ms + r->rules.settle_ms;
    r->started = r->stale = r->trial = true;
    r->broken = r->reverted = false;
}

static void finish(struct rollout *r, enum rollout_action answer)
{
    r->candidate = CANDIDATE_NONE;
    request(r, answer);
}

static void settle(struct rollout *r)
{
    r->trial = false;
    r->now.settled = r->good_proven = true;
    r->good.known = false;
    request(r, ROLLOUT_SETTLE);
    if (r->candidate == CANDIDATE_ON_TRIAL) {
        finish(r, ROLLOUT_FINISH);
    }
}

static void revert(struct rollout *r, const struct rollout_event *event)
{
    condemn(r, &r->now, HOST_FAILED, event->why);
    r->now = r->good;
    r->good.known = false;
    begin_trial(r, event->now_ms);
    r->reverted = true;
    request(r, ROLLOUT_REVERT);
    request(r, ROLLOUT_REREAD); /* its templates may be out of date */
}

/* Nothing new can be started. Without a local copy, kvctl exits. */
static void fall_back(struct rollout *r, const struct rollout_event *event)
{
    if (r->started) {
        return;
    }
    if (!r->now.known) {
        request_exit(r, event->code);
        return;
    }
    request(r, ROLLOUT_FALL_BACK);
    begin_trial(r, event->now_ms);
}

/* ---- candidates ---- */

/* The candidate has the same files as `now`, so the program is not disturbed. */
static void adopt(struct rollout *r, int64_t now_ms)
{
    if (!r->started || (r->broken && !same_switches(&r->next, &r->now))) {
        begin_trial(r, now_ms);
    }
    if (!r->now.verified || !same_inputs(&r->next, &r->now)) {
        request(r, ROLLOUT_ADOPT);
    }
    r->next.digest = r->now.digest;
    r->next.settled = r->now.settled;
    r->now = r->next;
    r->now.known = r->now.verified = true;
    finish(r, ROLLOUT_FINISH);
}

/* A run of --each is not interrupted. And while a new release may replace one on trial,
 * key changes may do so only for a while. A candidate that waited here would hide newer
 * ones, such as its rollback, so it is dropped and read again after the trial. One that
 * has a slot keeps it. */
static bool defer(struct rollout *r, int64_t now_ms)
{
    if (!r->trial ||
        !(r->rules.each || (same_switches(&r->next, &r->now) && now_ms >= r->hold_ms))) {
        return false;
    }
    if (r->candidate != CANDIDATE_ADMITTED) {
        r->deferred = true;
        finish(r, ROLLOUT_FINISH);
    }
    return true;
}

static void on_found(struct rollout *r, const struct rollout_event *event)
{
    const struct config_version *found = event->version;

    r->next = *found;
    r->refresh = event->kind == ROLLOUT_REFRESHED;
    r->retry = !r->refresh && r->wanted.state != HOST_RUNS &&
               same_switches(found, &r->wanted.version);
    if (!r->refresh) {
        r->heard = true;
        r->unreadable.state = HOST_RUNS;
        if (!rejects(r, &r->wanted)) {
            set_verdict(r, &r->wanted, found,
                        rejects(r, &r->other) ? r->other.state : HOST_RUNS, r->other.why);
        }
        r->wanted.version = *found; /* a saved verdict lacks the names of the releases */
    }
    if (rejects(r, &r->wanted) || rejects(r, &r->other)) {
        fall_back(r, event);
        finish(r, ROLLOUT_FINISH);
    } else if (config_same_files(found, &r->now) ||
               (r->now.verified && strcmp(found->content, r->now.content) == 0)) {
        adopt(r, event->now_ms);
    } else if (!defer(r, event->now_ms)) {
        r->candidate = CANDIDATE_PENDING;
        request(r, ROLLOUT_STAGE);
    }
}

/* That the running release was deleted from the cluster is no failure of this host. */
static void on_unreadable(struct rollout *r, const struct rollout_event *event)
{
    if (event->kind == ROLLOUT_UNREADABLE) {
        r->heard = true;
        set_verdict(r, &r->unreadable, event->version,
                    config_same_layers(event->version, &r->now) ? HOST_RUNS
                                                                : HOST_REFUSED,
                    event->why);
    }
    fall_back(r, event);
    finish(r, ROLLOUT_FINISH);
}

static void on_staged(struct rollout *r, const struct rollout_event *event)
{
    r->next = *event->version;
    if (config_same_files(&r->next, &r->now)) {
        adopt(r, event->now_ms);
    } else {
        request(r, ROLLOUT_CHECK);
    }
}

static void on_rejected(struct rollout *r, const struct rollout_event *event)
{
    condemn(r, &r->next, event->kind == ROLLOUT_HALTED ? HOST_WAITS : HOST_REFUSED,
            event->why);
    fall_back(r, event);
    request(r, ROLLOUT_REJECT);
    finish(r,
           event->kind == ROLLOUT_REFUSED && r->started ? ROLLOUT_HALT : ROLLOUT_FINISH);
}

static void on_installed(struct rollout *r, const struct rollout_event *event)
{
    if (!r->good.known && r->rules.files) {
        r->good = r->now;
    }
    r->now = r->next;
    r->now.verified = true;
    r->now.settled = false;
    begin_trial(r, event->now_ms);
    if (r->candidate == CANDIDATE_ADMITTED) {
        r->candidate = CANDIDATE_ON_TRIAL;
    } else {
        finish(r, ROLLOUT_FINISH);
    }
}

/* A failure must be attributed to the configuration that caused it. */
static bool must_hold(const struct rollout *r)
{
    return r->program == PROGRAM_DRAINING || (r->trial && r->retry);
}

static void advance_candidate(struct rollout *r, int64_t now_ms)
{
    bool needs_slot = r->candidate == CANDIDATE_READY && r->rules.slots && r->started;

    if (r->candidate != CANDIDATE_READY && r->candidate != CANDIDATE_ADMITTED) {
        return;
    }
    if (r->refresh && strcmp(r->next.stored, r->now.stored) != 0) {
        finish(r, ROLLOUT_FINISH); /* its release was reverted in the meantime */
    } else if (!must_hold(r) && !defer(r, now_ms)) {
        r->candidate = needs_slot ? CANDIDATE_PENDING : r->candidate;
        request(r, needs_slot ? ROLLOUT_QUEUE : ROLLOUT_INSTALL);
    }
}

/* ---- the program ---- */

static void stop_program(struct rollout *r, int64_t now_ms)
{
    r->kill_ms = now_ms + r->rules.grace_ms;
    request(r, ROLLOUT_STOP);
}

static void on_draining(struct rollout *r, const struct rollout_event *event)
{
    r->program = r->program == PROGRAM_RUNS ? PROGRAM_DRAINING : r->program;
    if (r->kill_ms == 0 && r->shutdown_signal != SIGTERM) {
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
        return r->good_proven;
    }
    return code == 0 ? r->good.settled : code != KILLED_BY(SIGINT);
}

/* If the fallback does not stay up either, the failure may not have been the fault of the
 * new release: the next start of kvctl tries it again. */
static void give_up(struct rollout *r, const struct rollout_event *event)
{
    struct rollout_verdict *verdicts[] = {&r->wanted, &r->other};
    bool exits = !r->rules.each || event->kind == ROLLOUT_UNSTARTABLE;

    for (size_t i = 0; i < ARRAY_LEN(verdicts); i++) {
        if (exits && r->trial && verdicts[i]->state == HOST_FAILED) {
            verdicts[i]->state = HOST_RUNS;
            request(r, ROLLOUT_REMEMBER);
        }
    }
    r->broken = true;
    r->trial = false;
    snprintf(r->why, sizeof(r->why), "%s", event->why);
    if (exits) {
        request_exit(r, event->code);
    }
}

static void on_ended(struct rollout *r, const struct rollout_event *event)
{
    bool failed = r->trial && is_failure(r, event->code);

    r->program = PROGRAM_DOWN;
    r->kill_ms = 0;
    if (r->shutdown_signal != 0) {
        request_exit(r, r->rules.each ? KILLED_BY(r->shutdown_signal) : event->code);
        return;
    }
    if (r->stale) {
        return;
    }
    if (r->rules.each && !failed) {
        settle(r);
        return;
    }
    if (failed && r->candidate == CANDIDATE_ON_TRIAL) {
        finish(r, ROLLOUT_HALT);
    }
    if (failed && r->good.known) {
        revert(r, event);
        return;
    }
    if (r->trial && event->code == 0 && r->good.known) {
        r->good.known = false; /* a job that never stays up has succeeded with `now` */
        request(r, ROLLOUT_SETTLE);
    }
    give_up(r, event);
}

/* Some programs survive SIGQUIT: a JVM only prints its threads. */
static void on_shutdown(struct rollout *r, const struct rollout_event *event)
{
    bool final = event->code != SIGQUIT || (r->shutdown_signal != 0 && r->resume_ms == 0);

    r->shutdown_signal = event->code;
    r->resume_ms = final ? 0 : event->now_ms + r->rules.grace_ms;
    if (r->program == PROGRAM_DOWN) {
        request_exit(r, KILLED_BY(event->code));
    }
}

static bool may_resume(const struct rollout *r)
{
    return r->resume_ms != 0 && r->program == PROGRAM_RUNS;
}

static void notify_program(struct rollout *r, int64_t now_ms)
{
    if (r->program == PROGRAM_DOWN || (r->program == PROGRAM_RUNS && r->rules.signals)) {
        request(r, r->program == PROGRAM_DOWN ? ROLLOUT_START : ROLLOUT_SIGNAL);
        r->program = PROGRAM_RUNS;
        r->stale = false;
        r->settles_ms = now_ms + r->rules.settle_ms;
    } else if (r->program == PROGRAM_RUNS) {
        r->program = PROGRAM_STOPPING;
        stop_program(r, now_ms);
    }
}

static bool is_settling(const struct rollout *r)
{
    return r->trial && !r->stale && !r->rules.each && r->program == PROGRAM_RUNS &&
           r->shutdown_signal == 0;
}

/* ---- steps ---- */

static void apply(struct rollout *r, const struct rollout_event *event)
{
    switch (event->kind) {
    case ROLLOUT_TICK:
        break;
    case ROLLOUT_FOUND:
    case ROLLOUT_REFRESHED:
        on_found(r, event);
        break;
    case ROLLOUT_UNREADABLE:
    case ROLLOUT_UNREACHABLE:
        on_unreadable(r, event);
        break;
    case ROLLOUT_STAGED:
        on_staged(r, event);
        break;
    case ROLLOUT_PASSED:
    case ROLLOUT_ADMITTED:
        CHECK(r->candidate == CANDIDATE_PENDING);
        r->candidate =
            event->kind == ROLLOUT_PASSED ? CANDIDATE_READY : CANDIDATE_ADMITTED;
        break;
    case ROLLOUT_UNFIT:
    case ROLLOUT_REFUSED:
    case ROLLOUT_HALTED:
        on_rejected(r, event);
        break;
    case ROLLOUT_INSTALLED:
        on_installed(r, event);
        break;
    case ROLLOUT_MODIFIED: /* so that no candidate counts as already installed */
        r->now.verified = false;
        r->now.digest = nothing.digest;
        break;
    case ROLLOUT_DRAINING:
        on_draining(r, event);
        break;
    case ROLLOUT_ENDED:
    case ROLLOUT_UNSTARTABLE:
        on_ended(r, event);
        break;
    case ROLLOUT_SHUTDOWN:
        on_shutdown(r, event);
        break;
    }
}

static void decide(struct rollout *r, int64_t now_ms)
{
    if (may_resume(r) && now_ms >= r->resume_ms) {
        r->resume_ms = r->shutdown_signal = 0;
    }
    if (r->kill_ms != 0 && now_ms >= r->kill_ms) {
        r->kill_ms = now_ms + r->rules.grace_ms + 1;
        request(r, ROLLOUT_KILL);
    } else if (is_settling(r) && now_ms >= r->settles_ms) {
        settle(r);
    } else if (r->shutdown_signal == 0 && r->stale) {
        notify_program(r, now_ms);
    } else if (r->deferred && !r->trial) {
        r->deferred = false;
        request(r, ROLLOUT_REREAD);
    }
    if (r->due == 0 && r->shutdown_signal == 0) {
        advance_candidate(r, now_ms);
    }
}

enum rollout_action rollout_step(struct rollout *r, const struct rollout_event *event)
{
    enum rollout_action action = ROLLOUT_WAIT;

    apply(r, event);
    if (r->due == 0) {
        decide(r, event->now_ms);
    }
    if (r->due != 0) {
        action = (enum rollout_action)__builtin_ctz(r->due);
        r->due &= ~(1u << action);
    }
    return action;
}

int64_t rollout_deadline_ms(const struct rollout *r)
{
    return is_settling(r) ? r->settles_ms : may_resume(r) ? r->resume_ms : r->kill_ms;
}

bool rollout_status(const struct rollout *r, struct host_status *status)
{
    const struct rollout_verdict *verdict =
        r->unreadable.state != HOST_RUNS ? &r->unreadable : &r->wanted;

    *status = (struct host_status){
        .now = r->broken ? &nothing : &r->now, .wanted = &r->now, .why = ""};
    if (verdict->state != HOST_RUNS) {
        status->state = verdict->state;
        status->wanted = &verdict->version;
        status->why = verdict->why;
    } else if (r->broken) {
        status->state = HOST_FAILED;
        status->wanted =
            !r->rules.each && r->wanted.version.n > 0 ? &r->wanted.version : &r->now;
        status->why = r->why;
    } else if (r->trial && !r->reverted) {
        status->now = r->good.known && r->good_proven ? &r->good : &nothing;
        status->wanted = status->now;
        status->trying = &r->now;
    }
    return r->heard && r->started;
}
