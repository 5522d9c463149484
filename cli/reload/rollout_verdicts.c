/* What a host holds against a configuration, and when it tries one again. */
#include <stdio.h>

#include "base/mem.h"
#include "cli/reload/rollout_parts.h"

/* Does the verdict apply to the candidate? Only a switch asks for another attempt with
 * the same content. */
bool verdicts_apply(const struct rollout *r, const struct rollout_verdict *verdict)
{
    return r->now.known && verdict->state != HOST_RUNS &&
           strcmp(verdict->version.content, r->candidate.version.content) == 0 &&
           (is_refresh(r) || same_switches(&verdict->version, &r->candidate.version));
}

void verdicts_set(struct rollout *r, struct rollout_verdict *verdict,
                  const struct config_version *version, enum host_state state,
                  const char *why)
{
    if (state == HOST_FAILED || verdict->state == HOST_FAILED) {
        request(r, ROLLOUT_REMEMBER);
    }
    r->verdicts.recheck = r->verdicts.recheck && verdict != &r->verdicts.wanted;
    verdict->version = *version;
    verdict->state = state;
    snprintf(verdict->why, sizeof(verdict->why), "%s", why);
}

/* The candidate is the version that this host should have. */
void verdicts_want(struct rollout *r)
{
    if (!same_switches(&r->candidate.version, &r->verdicts.wanted.version)) {
        r->retry.at_ms = r->retry.pause_ms = 0;
    }
    if (!same_source(&r->candidate.version, &r->verdicts.wanted.version)) {
        r->keys.crashes = 0;
    }
    if (!verdicts_apply(r, &r->verdicts.wanted)) {
        verdicts_set(r, &r->verdicts.wanted, &r->candidate.version,
                     verdicts_apply(r, &r->verdicts.other) ? r->verdicts.other.state
                                                           : HOST_RUNS,
                     r->verdicts.other.why);
    }
    r->verdicts.wanted.version =
        r->candidate.version; /* a saved verdict lacks the names of the releases */
}

/* A trial that is resumed before the cluster responds counts as the wanted version. */
void verdicts_condemn(struct rollout *r, const struct config_version *version,
                      enum host_state state, const char *why)
{
    bool wanted = r->verdicts.wanted.version.content[0] == '\0'
                      ? state == HOST_FAILED
                      : same_inputs(version, &r->verdicts.wanted.version);

    verdicts_set(r, wanted ? &r->verdicts.wanted : &r->verdicts.other, version, state,
                 why);
}

/* Withdraws the verdicts of one kind on the candidate. */
void verdicts_acquit(struct rollout *r, enum host_state state)
{
    struct rollout_verdict *verdicts[] = {&r->verdicts.wanted, &r->verdicts.other};

    for (size_t i = 0; i < ARRAY_LEN(verdicts); i++) {
        if (verdicts[i]->state == state && verdicts_apply(r, verdicts[i])) {
            verdicts_set(r, verdicts[i], &verdicts[i]->version, HOST_RUNS, "");
        }
    }
}

/* For a new release, other key values do not renew the pardon. */
static bool was_pardoned(const struct rollout *r, const struct config_version *version)
{
    for (size_t i = 0; i < ARRAY_LEN(r->verdicts.pardoned); i++) {
        if (strcmp(r->verdicts.pardoned[i].switches, version->switches) == 0 &&
            (strcmp(r->verdicts.pardoned[i].content, version->content) == 0 ||
             config_differs(version, &r->now))) {
            return true;
        }
    }
    return false;
}

/* The program failed with the previous configuration too, so the new one may not be to
 * blame. It gets only one more attempt, because it may have caused both failures. */
void verdicts_pardon(struct rollout *r)
{
    struct rollout_verdict *verdicts[] = {&r->verdicts.wanted, &r->verdicts.other};

    for (size_t i = 0; i < ARRAY_LEN(verdicts); i++) {
        if (verdicts[i]->state == HOST_FAILED &&
            !was_pardoned(r, &verdicts[i]->version)) {
            r->verdicts.pardoned[i] = inputs_of(&verdicts[i]->version);
            verdicts_set(r, verdicts[i], &verdicts[i]->version, HOST_RUNS, "");
        }
    }
}

void verdicts_retry(struct rollout *r)
{
    request(r, ROLLOUT_REREAD);
    r->verdicts.recheck = is_temporary(&r->verdicts.wanted);
    if (is_temporary(&r->verdicts.other)) {
        r->verdicts.other.state =
            HOST_RUNS; /* it is not reported, so it need not be kept */
    }
}

void verdicts_set_latest(struct rollout *r, const struct config_version *version,
                         bool trial, const char *why)
{
    struct rollout_failure failure = {.inputs = inputs_of(version), .trial = trial};

    snprintf(failure.why, sizeof(failure.why), "%s", why); /* why may be the old one */
    r->verdicts.latest = failure;
}
