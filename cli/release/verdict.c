#include "cli/release/verdict.h"

#include <string.h>

#include "base/minmax.h"
#include "cli/files/hosts_stop.h"
#include "cli/files/json_text.h"

#define CONNECTED_MS 60000

/* The columns are status, wait, after_wait and doctor. A host that differs passes a wait
 * only if it has confirmed all changes up to the start of that wait. */
const struct verdict_rule verdict_rules[VERDICT_COUNT] = {
    [VERDICT_APPLIED] = {"applied", EFFECT_PASS, EFFECT_PASS, EFFECT_PASS, EFFECT_PASS},
    [VERDICT_RESTARTED] = {"restarted", EFFECT_PASS, EFFECT_PASS, EFFECT_PASS,
                           EFFECT_PASS},
    [VERDICT_SLOW] = {"slow", EFFECT_PASS, EFFECT_PASS, EFFECT_PASS, EFFECT_PASS},
    [VERDICT_DIFFERS] = {"differs", EFFECT_FAIL, EFFECT_PASS, EFFECT_PASS, EFFECT_PASS},
    [VERDICT_TRYING] = {"trying", EFFECT_PASS, EFFECT_WAIT, EFFECT_PASS, EFFECT_PASS},
    [VERDICT_PENDING] = {"pending", EFFECT_FAIL, EFFECT_WAIT, EFFECT_PASS, EFFECT_PASS},
    [VERDICT_HALTED] = {"halted", EFFECT_FAIL, EFFECT_WAIT, EFFECT_PASS, EFFECT_FAIL},
    [VERDICT_REJECTED] = {"rejected", EFFECT_FAIL, EFFECT_FAIL, EFFECT_FAIL, EFFECT_FAIL},
    [VERDICT_CRASHING] = {"crashing", EFFECT_FAIL, EFFECT_WAIT, EFFECT_FAIL, EFFECT_FAIL},
    [VERDICT_CONFLICT] = {"conflict", EFFECT_FAIL, EFFECT_WAIT, EFFECT_FAIL, EFFECT_PASS},
    [VERDICT_AWAY] = {"away", EFFECT_SKIP, EFFECT_SKIP, EFFECT_SKIP, EFFECT_SKIP},
    [VERDICT_AWAY_FAILED] = {"away-failed", EFFECT_SKIP, EFFECT_SKIP, EFFECT_FAIL,
                             EFFECT_SKIP},
    [VERDICT_STOPPED] = {"stopped", EFFECT_SKIP, EFFECT_SKIP, EFFECT_SKIP, EFFECT_SKIP},
};

static enum host_state state_of(struct slice name)
{
    enum host_state state = 0;

    while (state < HOST_UNKNOWN && !slice_eq(name, slice_str(host_state_names[state]))) {
        state++;
    }
    return state;
}

static void read_labels(struct host *host, const json_t *labels, struct arena *arena)
{
    const char **texts = arena_alloc(arena, HOST_LABELS_MAX * sizeof(*texts));
    const json_t *label;
    size_t i;

    json_array_foreach(labels, i, label)
    {
        const char *text = json_string_value(label);

        if (text != NULL && host->n_labels < HOST_LABELS_MAX) {
            texts[host->n_labels++] = arena_text(arena, text);
        }
    }
    host->labels = texts;
}

struct host_info host_parse(struct slice name, struct slice value,
                            const struct release_pointers *pointers, struct arena *arena)
{
    json_t *stored = json_text_load(value);
    const json_t *last = hosts_stop_last_report(stored);
    const json_t *report = last != NULL ? last : stored;
    const uint8_t *layer = memchr(name.ptr, '/', name.len);
    struct host_info info = {
        .name = slice_text(name, arena),
        .host.name = slice_text(
            layer != NULL ? slice_of(name.ptr, layer - name.ptr) : name, arena),
        .release = json_text_in(report, "release", arena),
        .wanted = json_text_in(report, "wanted", arena),
        .trying = json_text_in(report, "trying", arena),
        .state = state_of(json_text_in(report, "state", arena)),
        .why = json_text_in(report, "why", arena),
        .failures = i64_max(json_integer_value(json_object_get(report, "failures")), 0),
        .conflict = json_is_true(json_object_get(report, "conflict")),
        .stopped = last != NULL,
        .confirms = json_is_integer(json_object_get(report, "revision")),
        .revision = json_integer_value(json_object_get(report, "revision")),
    };

    if (info.conflict && slice_eq(info.why, slice_str(HOST_WHY_CONFLICT))) {
        info.why.len = 0;
    }
    read_labels(&info.host, json_object_get(report, "labels"), arena);
    json_decref(stored);
    info.pointer = host_pointer(&info.host, pointers);
    info.assigned = info.pointer != NULL ? info.pointer->name.id : slice_of("", 0);
    host_set_age(&info, 0);
    return info;
}

void host_set_age(struct host_info *info, int64_t age_ms)
{
    info->age_ms = age_ms;
    info->connected = !info->stopped && age_ms != -1 && age_ms < CONNECTED_MS;
}

enum host_answer host_answer(const struct host_info *info)
{
    if (info->state == HOST_REFUSED && info->wanted.len == 0) {
        return HOST_REJECTED; /* it cannot even read its pointer */
    }
    if (!slice_eq(info->wanted, info->assigned) || info->trying.len > 0) {
        return HOST_PENDING; /* it has not seen or not finished the switch */
    }
    return info->state != HOST_RUNS                  ? HOST_REJECTED
           : slice_eq(info->release, info->assigned) ? HOST_APPLIED
                                                     : HOST_PENDING;
}

enum host_verdict host_last_verdict(const struct host_info *info)
{
    enum host_answer answer = host_answer(info);
    bool on_trial = info->trying.len > 0 && slice_eq(info->trying, info->assigned);
    bool slow = slice_eq(info->why, slice_str(HOST_WHY_SLOW));

    if (answer == HOST_REJECTED) {
        return info->state == HOST_WAITS ? VERDICT_HALTED : VERDICT_REJECTED;
    }
    if (info->conflict) {
        return VERDICT_CONFLICT;
    }
    if (answer == HOST_PENDING && !on_trial) {
        return VERDICT_PENDING;
    }
    if (info->failures > (on_trial ? 0 : 1)) {
        return VERDICT_CRASHING;
    }
    if (info->why.len > 0 && !slow) {
        return on_trial ? VERDICT_PENDING : VERDICT_DIFFERS;
    }
    if (on_trial) {
        return VERDICT_TRYING;
    }
    return slow ? VERDICT_SLOW : info->failures > 0 ? VERDICT_RESTARTED : VERDICT_APPLIED;
}

enum host_verdict host_verdict(const struct host_info *info)
{
    bool failed = (info->state == HOST_REFUSED || info->state == HOST_FAILED) &&
                  info->assigned.len > 0 && slice_eq(info->wanted, info->assigned);

    if (info->connected) {
        return host_last_verdict(info);
    }
    return info->stopped ? VERDICT_STOPPED : failed ? VERDICT_AWAY_FAILED : VERDICT_AWAY;
}

const struct verdict_rule *host_rule(const struct host_info *info)
{
    return &verdict_rules[host_verdict(info)];
}

bool host_has_remark(const struct host_info *info)
{
    return info->why.len > 0 || info->failures > 0 || info->conflict;
}
