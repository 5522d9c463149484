/* What the state of a host (rollout.h) means for its report, and when it changes without
 * an event. */
#include "base/mem.h"
#include "cli/reload/rollout_parts.h"

static const struct config_version nothing;

static bool is_late(const struct rollout *r)
{
    return r->reading.behind_ms != 0 &&
           r->step_ms >= r->reading.behind_ms + ROLLOUT_LAG_MS;
}

/* Returns when a run of --each counts as slow; 0: there is none. */
static int64_t slow_ms(const struct rollout *r)
{
    return r->rules.each && r->program.state != PROGRAM_DOWN
               ? r->program.notified_ms + ROLLOUT_SLOW_MS
               : 0;
}

int64_t rollout_deadline_ms(const struct rollout *r)
{
    const int64_t due[] = {
        is_settling(r) ? r->program.notified_ms + r->rules.settle_ms : 0,
        slow_ms(r) > r->step_ms ? slow_ms(r) : 0,
        may_resume(r) ? r->shutdown.resume_ms : 0,
        r->program.kill_ms,
        exits_expiry_ms(r),
        r->reading.behind_ms != 0 && !is_late(r) ? r->reading.behind_ms + ROLLOUT_LAG_MS
                                                 : 0,
        r->retry.at_ms};
    int64_t first = 0;

    for (size_t i = 0; i < ARRAY_LEN(due); i++) {
        if (due[i] != 0 && (first == 0 || due[i] < first)) {
            first = due[i];
        }
    }
    return first;
}

/* Does the running release lack key values that were offered for it? */
static bool lacks_refresh(const struct rollout *r)
{
    return r->keys.refreshed.revision > r->now.revision &&
           strcmp(r->keys.refreshed.stored, r->now.stored) == 0 &&
           strcmp(r->keys.refreshed.content, r->now.content) != 0;
}

/* What differs although nothing has failed; it follows "runs v1, but". */
static const char *difference(const struct rollout *r, bool behind)
{
    bool is_slow = slow_ms(r) != 0 && r->step_ms >= slow_ms(r);

    if (behind && r->reading.state == READING_UNREACHABLE) {
        return "it cannot read its configuration from the cluster";
    }
    if (behind) {
        return is_slow ? "it has not applied the latest change yet, and " HOST_WHY_SLOW
                       : "it has not applied the latest change yet";
    }
    return r->directory.edited ? r->directory.edit : is_slow ? HOST_WHY_SLOW : "";
}

bool rollout_status(const struct rollout *r, struct host_status *status)
{
    const struct rollout_verdict *verdict =
        r->reading.state == READING_FAILED ? &r->reading.unreadable : &r->verdicts.wanted;
    bool broken = r->trial.phase == PHASE_BROKEN || r->trial.phase == PHASE_RECOVERY;

    *status = (struct host_status){.now = broken || !is_started(r) ? &nothing : &r->now,
                                   .wanted = &r->now,
                                   .why = difference(r, is_late(r)),
                                   .failures = exits_of_installed(r)};
    if (verdict->state != HOST_RUNS) {
        status->state = verdict->state;
        status->wanted = &verdict->version;
        status->why = verdict->why;
    } else if (broken) {
        status->state = HOST_FAILED;
        status->wanted = !r->rules.each && r->verdicts.wanted.version.n > 0
                             ? &r->verdicts.wanted.version
                             : &r->now;
        status->why = r->trial.why;
    } else if (r->trial.phase == PHASE_TRIAL) {
        status->now = r->good.known && r->trial.good_proven ? &r->good : &nothing;
        status->wanted = status->now;
        status->trying = &r->now;
    }
    status->revision = status->state != HOST_RUNS ? status->wanted->revision
                       : r->directory.edited      ? 0
                                                  : r->reading.applied_rev;
    status->now_why = difference(r, lacks_refresh(r));
    status->now_revision =
        *status->now_why == '\0' && r->trial.phase != PHASE_TRIAL ? status->revision : 0;
    return r->reading.state != READING_NONE &&
           (is_started(r) || verdict->state == HOST_REFUSED);
}
