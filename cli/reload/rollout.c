/* An event updates the state and may make actions due. When none is due, the state alone
 * determines the next one: end the trial, notify the program, install the candidate, or
 * retry what does not match yet. */
#include "cli/reload/rollout.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "cli/run/child.h"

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

static bool is_started(const struct rollout *r)
{
    return r->phase != PHASE_IDLE;
}

static bool is_on_trial(const struct rollout *r)
{
    return r->phase == PHASE_TRIAL || r->phase == PHASE_FALLBACK ||
           r->phase == PHASE_RECOVERY;
}

/* Is the wanted version known, and installed? */
static bool matches(const struct rollout *r)
{
    return r->reading == READING_OK && r->now.verified &&
           strcmp(r->wanted.version.content, r->now.content) == 0;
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
static bool applies(const struct rollout *r, const struct rollout_verdict *verdict)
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
    r->recheck = r->recheck && verdict != &r->wanted;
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

/* Withdraws the verdicts of one kind: all of them, or those on the candidate. */
static void acquit(struct rollout *r, enum host_state state, bool all)
{
    struct rollout_verdict *verdicts[] = {&r->wanted, &r->other};

    for (size_t i = 0; i < ARRAY_LEN(verdicts); i++) {
        if (verdicts[i]->state == state && (all || applies(r, verdicts[i]))) {
            set_verdict(r, verdicts[i], &verdicts[i]->version, HOST_RUNS, "");
        }
    }
}

/* ---- trials ---- */

/* The program must see `now` and keep running with it. */
static void begin_trial(struct rollout *r, enum rollout_phase phase, int64_t now_ms)
{
    r->hold_ms = is_on_trial(r) ? r->hold_ms : now_ms + r->rules.settle_ms;
    r->phase = phase;
    r->stale = true;
}

static void finish(struct rollout *r, enum rollout_action answer)
{
    r->candidate = CANDIDATE_NONE;
    request(r, answer);
}

/* A command that failed with the previous configuration too, and works again, does not
 * speak against the new one. */
static void settle(struct rollout *r)
{
    if (r->phase == PHASE_RECOVERY) {
        acquit(r, HOST_FAILED, true);
        request(r, ROLLOUT_REREAD);
    }
    r->phase = PHASE_SETTLED;
    r->unsaved = false;
    r->now.settled = r->good_proven = true;
    r->good.known = false;
    request(r, ROLLOUT_SETTLE);
    if (r->candidate == CANDIDATE_ON_TRIAL) {
        finish(r, ROLLOUT_FINISH);
    }
}

/* If the host could not even create a process, the configuration is not to blame. */
static void revert(struct rollout *r, const struct rollout_event *event)
{
    bool blamed = event->kind != ROLLOUT_UNSTARTABLE || event->code >= CHILD_CANNOT_RUN;

    condemn(r, &r->now, blamed ? HOST_FAILED : HOST_REFUSED, event->why);
    r->now = r->good;
    r->good.known = r->edited = false;
    begin_trial(r, PHASE_FALLBACK, event->now_ms);
    request(r, ROLLOUT_REVERT);
    request(r, ROLLOUT_VERIFY);
    request(r, ROLLOUT_REREAD); /* its templates may be out of date */
}

/* Nothing new can be started. Without a local copy, kvctl exits. */
static void fall_back(struct rollout *r, const struct rollout_event *event)
{
    if (is_started(r)) {
        return;
    }
    if (!r->now.known) {
        request_exit(r, event->code);
        return;
    }
    request(r, ROLLOUT_FALL_BACK);
    begin_trial(r, PHASE_TRIAL, event->now_ms);
}

/* ---- candidates ---- */

/* Is the candidate the assigned configuration? */
static bool is_assigned(const struct rollout *r)
{
    return !r->refresh || r->damaged;
}

/* Local edits stay until the inputs change. */
static bool is_installed(const struct rollout *r)
{
    if (r->edited) {
        return r->now.verified && same_inputs(&r->next, &r->now);
    }
    return config_same_files(&r->next, &r->now) ||
           (r->now.verified && strcmp(r->next.content, r->now.content) == 0);
}

/* The candidate has the same files as `now`, so the program is not disturbed. */
static void adopt(struct rollout *r, int64_t now_ms)
{
    acquit(r, HOST_REFUSED, false);
    if (!is_started(r) ||
        (r->phase == PHASE_BROKEN && !same_switches(&r->next, &r->now))) {
        begin_trial(r, PHASE_TRIAL, now_ms);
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
    if (!is_on_trial(r) ||
        !(r->rules.each || (same_switches(&r->next, &r->now) && now_ms >= r->hold_ms))) {
        return false;
    }
    if (r->candidate != CANDIDATE_ADMITTED) {
        r->deferred = true;
        finish(r, ROLLOUT_FINISH);
    }
    return true;
}

/* The candidate is the version that this host should have. */
static void want(struct rollout *r)
{
    if (!same_switches(&r->next, &r->wanted.version)) {
        r->retry_ms = r->pause_ms = 0;
    }
    if (!applies(r, &r->wanted)) {
        set_verdict(r, &r->wanted, &r->next,
                    applies(r, &r->other) ? r->other.state : HOST_RUNS, r->other.why);
    }
    r->wanted.version = r->next; /* a saved verdict lacks the names of the releases */
}

/* With a busy key, refreshes of the running release could keep a trial going whenever an
 * untried assigned version is offered, so the two take turns. */
static bool yield(struct rollout *r)
{
    if (is_assigned(r) || !r->yields || r->wanted.state != HOST_RUNS || matches(r)) {
        return false;
    }
    r->deferred = true;
    finish(r, ROLLOUT_FINISH);
    return true;
}

static void on_found(struct rollout *r, const struct rollout_event *event)
{
    r->next = *event->version;
    r->refresh = event->kind == ROLLOUT_REFRESHED;
    r->damaged = r->damaged && r->refresh;
    r->retry = !r->refresh && r->wanted.state != HOST_RUNS &&
               same_switches(&r->next, &r->wanted.version);
    if (is_assigned(r)) {
        want(r);
    }
    if ((applies(r, &r->wanted) && !r->recheck) || applies(r, &r->other)) {
        fall_back(r, event);
        finish(r, ROLLOUT_FINISH);
    } else if (is_installed(r)) {
        adopt(r, event->now_ms);
    } else if (!yield(r) && !defer(r, event->now_ms)) {
        r->candidate = CANDIDATE_PENDING;
        r->yields = !is_assigned(r);
        request(r, ROLLOUT_STAGE);
    }
    if (is_assigned(r) &&
        (r->reading != READING_FAILED || r->candidate == CANDIDATE_NONE ||
         !same_switches(&r->next, &r->unreadable.version))) {
        r->reading = READING_OK;
    }
}

static void on_unreadable(struct rollout *r, const struct rollout_event *event)
{
    r->damaged = event->kind == ROLLOUT_DAMAGED;
    r->yields = false;
    if (event->kind == ROLLOUT_UNREADABLE) {
        r->reading = READING_FAILED;
        set_verdict(r, &r->unreadable, event->version, HOST_REFUSED, event->why);
    } else if (event->kind == ROLLOUT_UNREACHABLE && r->reading == READING_OK) {
        r->reading = READING_UNREACHABLE;
    }
    fall_back(r, event);
    finish(r, ROLLOUT_FINISH);
}

static void on_staged(struct rollout *r, const struct rollout_event *event)
{
    r->next = *event->version;
    r->reading = is_assigned(r) ? READING_OK : r->reading;
    if (is_installed(r)) {
        adopt(r, event->now_ms);
    } else {
        request(r, ROLLOUT_CHECK);
    }
}

static void on_rejected(struct rollout *r, const struct rollout_event *event)
{
    if (r->candidate != CANDIDATE_PENDING && r->rules.files && r->now.known) {
        request(r, ROLLOUT_VERIFY); /* the installation may have stopped halfway */
    }
    r->reading = is_assigned(r) ? READING_OK : r->reading;
    condemn(r, &r->next, event->kind == ROLLOUT_HALTED ? HOST_WAITS : HOST_REFUSED,
            event->why);
    fall_back(r, event);
    request(r, ROLLOUT_REJECT);
    finish(r, event->kind == ROLLOUT_REFUSED && is_started(r) ? ROLLOUT_HALT
                                                              : ROLLOUT_FINISH);
}

static void on_installed(struct rollout *r, const struct rollout_event *event)
{
    if (!r->good.known && r->rules.files) {
        r->good = r->now;
    }
    r->now = r->next;
    r->now.verified = true;
    r->now.settled = r->edited = false;
    begin_trial(r, PHASE_TRIAL, event->now_ms);
    if (r->candidate == CANDIDATE_ADMITTED) {
        r->candidate = CANDIDATE_ON_TRIAL;
    } else {
        finish(r, ROLLOUT_FINISH);
    }
}

static void on_verified(struct rollout *r, const struct rollout_event *event)
{
    if (event->kind == ROLLOUT_MODIFIED && !r->edited) {
        snprintf(r->edit, sizeof(r->edit), "%s", event->why);
    }
    r->edited = event->kind == ROLLOUT_MODIFIED;
}

/* A failure must be attributed to the configuration that caused it. */
static bool must_hold(const struct rollout *r)
{
    return r->program == PROGRAM_DRAINING || (is_on_trial(r) && r->retry);
}

static void advance_candidate(struct rollout *r, int64_t now_ms)
{
    bool needs_slot = r->candidate == CANDIDATE_READY && r->rules.slots && is_started(r);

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
    bool exits = !r->rules.each || event->kind == ROLLOUT_UNSTARTABLE;

    if (exits && is_on_trial(r)) {
        acquit(r, HOST_FAILED, true);
    }
    r->phase = PHASE_BROKEN;
    snprintf(r->why, sizeof(r->why), "%s", event->why);
    if (exits) {
        request_exit(r, event->code);
    }
}

static void on_ended(struct rollout *r, const struct rollout_event *event)
{
    bool failed = is_on_trial(r) && is_failure(r, event->code);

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
    if (is_on_trial(r) && event->code == 0 && r->good.known) {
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
    return is_on_trial(r) && !r->stale && !r->rules.each && r->program == PROGRAM_RUNS &&
           r->shutdown_signal == 0;
}

/* ---- reconciling ---- */

/* Could another round bring the files closer to what is wanted? It cannot after the
 * program has failed with a version, here or on another host. */
static bool needs_round(const struct rollout *r)
{
    bool lost = r->reading == READING_OK && r->wanted.state == HOST_RUNS && !matches(r) &&
                r->candidate == CANDIDATE_NONE;

    return lost || r->wanted.state == HOST_REFUSED || r->other.state == HOST_REFUSED ||
           (r->unsaved && r->phase == PHASE_SETTLED);
}

static bool needs_retry(const struct rollout *r)
{
    return is_started(r) && r->shutdown_signal == 0 &&
           (needs_round(r) || r->edited || r->phase == PHASE_BROKEN);
}

static void retry(struct rollout *r, int64_t now_ms)
{
    if (needs_round(r)) {
        request(r, ROLLOUT_REREAD);
    }
    r->recheck = r->wanted.state == HOST_REFUSED;
    if (r->other.state == HOST_REFUSED) {
        r->other.state = HOST_RUNS; /* it is not reported, so it need not be kept */
    }
    if (r->edited) {
        request(r, ROLLOUT_VERIFY);
    }
    if (r->unsaved && r->phase == PHASE_SETTLED) {
        r->unsaved = false;
        request(r, ROLLOUT_SAVE);
    }
    if (r->phase == PHASE_BROKEN) {
        begin_trial(r, PHASE_RECOVERY, now_ms);
        notify_program(r, now_ms);
    }
}

/* Depends only on the state, so no path that leads to a difference can omit the retry. */
static void reconcile(struct rollout *r, int64_t now_ms)
{
    int64_t pause_ms =
        i64_max(i64_min(2 * r->pause_ms, ROLLOUT_RETRY_MAX_MS), ROLLOUT_RETRY_MS);

    r->behind_ms = matches(r) ? 0 : r->behind_ms != 0 ? r->behind_ms : now_ms;
    if (!needs_retry(r)) {
        r->retry_ms = 0;
        r->pause_ms = matches(r) && r->phase == PHASE_SETTLED ? 0 : r->pause_ms;
    } else if (r->retry_ms == 0) {
        r->retry_ms = now_ms + pause_ms;
    } else if (now_ms >= r->retry_ms) {
        r->pause_ms = pause_ms;
        r->retry_ms = 0;
        retry(r, now_ms);
    }
}

/* ---- steps ---- */

static void check_invariants(const struct rollout *r)
{
    CHECK(!r->stale || is_on_trial(r));
    CHECK(is_started(r) ? r->now.known : r->program == PROGRAM_DOWN);
    CHECK(!r->good.known || r->phase == PHASE_IDLE || r->phase == PHASE_TRIAL ||
          r->phase == PHASE_BROKEN);
    CHECK(r->phase != PHASE_BROKEN || r->program == PROGRAM_DOWN);
    CHECK(r->phase != PHASE_RECOVERY || r->rules.each);
    CHECK(r->candidate != CANDIDATE_ON_TRIAL || r->phase == PHASE_TRIAL ||
          r->phase == PHASE_BROKEN);
    CHECK(!r->recheck || r->wanted.state == HOST_REFUSED);
    CHECK(r->due != 0 || !needs_retry(r) || r->retry_ms != 0);
}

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
    case ROLLOUT_DAMAGED:
    case ROLLOUT_UNREACHABLE:
        on_unreadable(r, event);
        break;
    case ROLLOUT_STAGED:
        on_staged(r, event);
        break;
    case ROLLOUT_PASSED:
    case ROLLOUT_ADMITTED:
        CHECK(r->candidate == CANDIDATE_PENDING);
        acquit(r, HOST_REFUSED, false);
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
    case ROLLOUT_MODIFIED:
    case ROLLOUT_INTACT:
        on_verified(r, event);
        break;
    case ROLLOUT_UNSAVED:
        r->unsaved = true;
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
    } else if (r->deferred && !is_on_trial(r)) {
        r->deferred = false;
        request(r, ROLLOUT_REREAD);
    }
    if (r->due == 0 && r->shutdown_signal == 0) {
        advance_candidate(r, now_ms);
    }
    if (r->due == 0) {
        reconcile(r, now_ms);
    }
}

enum rollout_action rollout_step(struct rollout *r, const struct rollout_event *event)
{
    enum rollout_action action = ROLLOUT_WAIT;

    r->step_ms = event->now_ms;
    apply(r, event);
    if (r->due == 0) {
        decide(r, event->now_ms);
    }
    check_invariants(r);
    if (r->due != 0) {
        action = (enum rollout_action)__builtin_ctz(r->due);
        r->due &= ~(1u << action);
    }
    return action;
}

void rollout_abandon(struct rollout *r, const char *why, int code)
{
    r->phase = PHASE_BROKEN;
    r->stale = false;
    r->due = 0;
    snprintf(r->why, sizeof(r->why), "%s", why);
    request_exit(r, code);
}

static bool is_late(const struct rollout *r)
{
    return r->behind_ms != 0 && r->step_ms >= r->behind_ms + ROLLOUT_LAG_MS;
}

int64_t rollout_deadline_ms(const struct rollout *r)
{
    const int64_t due[] = {
        is_settling(r) ? r->settles_ms : 0, may_resume(r) ? r->resume_ms : 0, r->kill_ms,
        r->behind_ms != 0 && !is_late(r) ? r->behind_ms + ROLLOUT_LAG_MS : 0,
        r->retry_ms};
    int64_t first = 0;

    for (size_t i = 0; i < ARRAY_LEN(due); i++) {
        if (due[i] != 0 && (first == 0 || due[i] < first)) {
            first = due[i];
        }
    }
    return first;
}

/* What differs although nothing has failed; it follows "runs v1, but". */
static const char *difference(const struct rollout *r)
{
    if (is_late(r)) {
        return r->reading == READING_UNREACHABLE
                   ? "it cannot read its configuration from the cluster"
                   : "it has not applied the latest change yet";
    }
    return r->edited ? r->edit : "";
}

bool rollout_status(const struct rollout *r, struct host_status *status)
{
    const struct rollout_verdict *verdict =
        r->reading == READING_FAILED ? &r->unreadable : &r->wanted;
    bool broken = r->phase == PHASE_BROKEN || r->phase == PHASE_RECOVERY;

    *status = (struct host_status){
        .now = broken ? &nothing : &r->now, .wanted = &r->now, .why = difference(r)};
    if (verdict->state != HOST_RUNS) {
        status->state = verdict->state;
        status->wanted = &verdict->version;
        status->why = verdict->why;
    } else if (broken) {
        status->state = HOST_FAILED;
        status->wanted =
            !r->rules.each && r->wanted.version.n > 0 ? &r->wanted.version : &r->now;
        status->why = r->why;
    } else if (r->phase == PHASE_TRIAL) {
        status->now = r->good.known && r->good_proven ? &r->good : &nothing;
        status->wanted = status->now;
        status->trying = &r->now;
    }
    return r->reading != READING_NONE && is_started(r);
}
