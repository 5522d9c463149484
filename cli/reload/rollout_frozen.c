/* The rules of the frozen options (docs/stability.md): --signal, and --at-most with keys
 * that change without a switch. Without these options, the functions have no effect. */
#include "cli/reload/rollout_parts.h"

#define SIGNAL_MS 1000 /* for a signal to take effect, if there is no trial */

/* Returns whether the program gets --signal instead of a restart. */
bool frozen_signal_instead(struct rollout *r)
{
    if (r->program.state == PROGRAM_DOWN) {
        r->frozen.signaled = false;
    } else if (r->program.state == PROGRAM_RUNS && r->rules.signal != 0) {
        r->frozen.signaled = true;
        return true;
    }
    return false;
}

void frozen_before_install(struct rollout *r)
{
    /* A host's first configuration has no predecessor to return to. */
    bool cuts_trial = r->good.known || (is_on_trial(r) && !r->now.settled);

    r->frozen.ambiguous |=
        cuts_trial && r->rules.signal != 0 && r->program.state == PROGRAM_RUNS;
}

void frozen_on_settled(struct rollout *r)
{
    r->frozen.ambiguous = false;
}

/* A program that is still starting may have no handler for --signal yet. */
static bool died_of_signal(const struct rollout *r, const struct rollout_event *event)
{
    return r->frozen.signaled && event->code == KILLED_BY(r->rules.signal) &&
           (is_on_trial(r) || event->now_ms < r->program.notified_ms + SIGNAL_MS);
}

/* Returns whether a new process must show if the installed files caused this exit. */
bool frozen_on_ended(struct rollout *r, const struct rollout_event *event, bool failed)
{
    bool unexplained = failed && r->frozen.ambiguous;

    r->frozen.ambiguous = false;
    return unexplained || died_of_signal(r, event);
}

/* Keys are not read during a trial that has a slot. */
void frozen_note_unread_keys(struct rollout *r)
{
    if (r->slot.held && r->reading.unread >= CHANGE_KEYS) {
        r->frozen.outdated = r->reading.deferred = true;
    }
}
