/* Counts the failures that a host could not revert. A service manager restarts kvctl
 * after each of them, and the new trial alone would look healthy. */
#include <limits.h>

#include "cli/reload/rollout_parts.h"

/* Other key values do not make it another release. */
static const char *files_of(const struct config_version *version)
{
    return version->stored[0] != '\0' ? version->stored : version->content;
}

int exits_of_installed(const struct rollout *r)
{
    bool applies = strcmp(r->exits.files, files_of(&r->now)) == 0 ||
                   strcmp(r->exits.reverted, r->now.content) == 0;

    return applies ? r->exits.n : 0;
}

void exits_add(struct rollout *r)
{
    const struct rollout_verdict *wanted = &r->verdicts.wanted;
    int n = exits_of_installed(r);
    struct rollout_exits exits = {.n = n < INT_MAX ? n + 1 : n};

    memcpy(exits.files, files_of(&r->now), RELEASE_SUM_TEXT);
    if (wanted->state == HOST_FAILED) {
        memcpy(exits.reverted, wanted->version.content, RELEASE_SUM_TEXT);
    }
    r->exits = exits;
    request(r, ROLLOUT_COUNT);
}

void exits_clear(struct rollout *r)
{
    if (r->exits.n > 0) {
        r->exits = (struct rollout_exits){0};
        request(r, ROLLOUT_COUNT);
    }
}

int64_t exits_expiry_ms(const struct rollout *r)
{
    if (r->exits.n == 0 || r->trial.phase != PHASE_SETTLED) {
        return 0;
    }
    if (r->rules.each) {
        return r->step_ms; /* the command has succeeded */
    }
    return r->program.state == PROGRAM_RUNS ? r->program.up_ms + ROLLOUT_STABLE_MS : 0;
}

void exits_expire(struct rollout *r)
{
    int64_t expiry_ms = exits_expiry_ms(r);

    if (expiry_ms != 0 && r->step_ms >= expiry_ms) {
        exits_clear(r);
    }
}
