/* The inputs of a configuration are its releases, its layers of plain keys, and each key
 * that its templates read. They are named by hashes, because the keys of an encrypted
 * template are secret. */
#include "cli/reload/halts.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/reload/halt_marker.h"
#include "cli/reload/rollout_parts.h"

/* A change with the hashes of its version. Zeroed: there is none. */
struct described {
    struct rollout_inputs version;
    struct halt_change change;
};

struct halts {
    struct halt_marker marker;
    struct described offered;  /* last */
    struct described assigned; /* the last one offered with its layers */
    struct described installed;
    struct halt_ids proven_keys; /* of the last one that has settled */
    struct described failed[2];  /* in a check and in a trial; not published yet */
    char why[2][ERR_TEXT_MAX];
    struct rollout_failure early; /* of a trial that began before any offer of it */
    bool succeeded;               /* `assigned` has settled */
    bool listed;                  /* the marker may name this host */
};

static void forget(struct described *field)
{
    free(field->change.cause);
    *field = (struct described){0};
}

static void keep(struct described *field, const struct described *described)
{
    free(field->change.cause);
    *field = *described;
    field->change.cause = mem_strdup(described->change.cause);
}

static bool has_inputs(const struct described *described, const char *switches,
                       const char *content)
{
    return described->change.cause != NULL &&
           strcmp(described->version.switches, switches) == 0 &&
           strcmp(described->version.content, content) == 0;
}

/* ---- describing a change ---- */

static struct halt_id finish_id(struct release_sum *sum)
{
    char text[RELEASE_SUM_TEXT];
    struct halt_id id = {""};

    release_sum_end(sum, text);
    memcpy(id.text, text, HALT_ID_CHARS);
    return id;
}

static struct halt_id id_of(struct slice name, int64_t rev, size_t n)
{
    char numbers[48];
    struct release_sum sum;

    snprintf(numbers, sizeof(numbers), "%lld %zu", (long long)rev, n);
    release_sum_begin(&sum);
    release_sum_add(&sum, name, slice_str(numbers));
    return finish_id(&sum);
}

static void add_input(struct halt_change *change, enum halt_kind kind, struct halt_id id,
                      bool is_new)
{
    halt_ids_add(&change->inputs[kind], id);
    if (is_new) {
        halt_ids_add(&change->new_inputs[kind], id);
    }
}

static void add_key(const struct halts *halts, struct halt_change *change,
                    struct halt_id id)
{
    add_input(change, HALT_KEYS, id, !halt_ids_have(&halts->proven_keys, id));
}

static void add_layer(const struct halts *halts, struct halt_change *change,
                      const struct export *ex, const struct config_version *proven)
{
    char base[sizeof(proven->layers[0].base)];

    if (!ex->release) {
        add_key(halts, change, id_of(ex->base, ex->newest, ex->n));
        return;
    }
    snprintf(base, sizeof(base), "%.*s", (int)ex->base.len, (const char *)ex->base.ptr);
    halt_pointers_add(&change->pointers, id_of(ex->layout.base, 0, 0), ex->switch_rev);
    add_input(change, HALT_RELEASES, id_of(ex->base, 0, 0),
              config_layer_of(proven, base) == NULL);
}

static void add_values(const struct halts *halts, struct halt_change *change,
                       const struct filter *filter)
{
    size_t n;
    const struct values_read *reads = filter_reads(filter, &n);

    for (const struct values_read *read = reads; n > 0; read++, n--) {
        struct release_sum sum;

        release_sum_begin(&sum);
        release_sum_add(&sum, read->key, slice_str(read->prefix ? "*" : "="));
        for (size_t i = 0; i < read->n; i++) {
            release_sum_add(&sum, read->values[i].key, read->values[i].value);
        }
        add_key(halts, change, finish_id(&sum));
    }
}

/* Returns the allocated text by which kvctl 0.5.0 identifies a candidate. */
static char *cause_of(const struct layers *layers, const struct filter *filter)
{
    char *switches = layers != NULL ? config_switches(layers) : NULL;
    char values[RELEASE_SUM_TEXT];
    char *cause;

    if (switches == NULL || filter == NULL) {
        return switches != NULL ? switches : mem_strdup("");
    }
    filter_sum_values(filter, values);
    cause = mem_printf("%svalues %s\n", switches, values);
    free(switches);
    return cause;
}

/* ---- outcomes ---- */

struct halts *halts_open(struct kvd_client *client, const char *key, const char *host)
{
    struct halts *halts = mem_zero(sizeof(*halts));

    halts->marker = (struct halt_marker){.client = client, .key = key, .host = host};
    halts->listed = true; /* by an earlier run */
    return halts;
}

void halts_offer(struct halts *halts, const struct config_version *version,
                 const struct layers *layers, const struct filter *filter,
                 const struct config_version *proven)
{
    struct halt_change *change = &halts->offered.change;

    forget(&halts->offered);
    halts->offered.version = inputs_of(version);
    change->cause = cause_of(layers, filter);
    change->revision = version->revision;
    for (size_t i = 0; layers != NULL && i < layers->n; i++) {
        add_layer(halts, change, &layers->items[i], proven);
    }
    if (filter != NULL) {
        add_values(halts, change, filter);
    }
    if (layers != NULL) {
        keep(&halts->assigned, &halts->offered);
        halts->succeeded = false;
    } else { /* a switch ends this halt like any other */
        change->pointers = halts->assigned.change.pointers;
    }
    if (has_inputs(&halts->offered, halts->early.inputs.switches,
                   halts->early.inputs.content)) {
        halts_fail(halts, &halts->early);
        halts->early = (struct rollout_failure){0};
    }
}

void halts_observe(struct halts *halts, const struct config_version *now, bool settled)
{
    if (has_inputs(&halts->offered, now->switches, now->content)) {
        keep(&halts->installed, &halts->offered);
    }
    if (settled && has_inputs(&halts->installed, now->switches, now->content)) {
        halts->proven_keys = halts->installed.change.inputs[HALT_KEYS];
    }
    halts->succeeded =
        settled && has_inputs(&halts->assigned, now->switches, now->content);
}

void halts_fail(struct halts *halts, const struct rollout_failure *failure)
{
    const struct described *recent[] = {&halts->offered, &halts->assigned,
                                        &halts->installed};

    for (size_t i = 0; i < ARRAY_LEN(recent) && failure->why[0] != '\0'; i++) {
        if (has_inputs(recent[i], failure->inputs.switches, failure->inputs.content)) {
            keep(&halts->failed[failure->trial], recent[i]);
            memcpy(halts->why[failure->trial], failure->why, ERR_TEXT_MAX);
            return;
        }
    }
    if (failure->trial) {
        halts->early = *failure;
    }
}

/* Without a release, no report would show the halt, and no switch could end it. If the
 * cluster refuses the write, no host can take a slot either. */
static int publish_failures(struct halts *halts, struct err *err)
{
    for (size_t i = 0; i < ARRAY_LEN(halts->failed); i++) {
        if (halts->failed[i].change.pointers.n == 0) {
            continue;
        }
        halts->listed = true;
        if (halt_marker_add(&halts->marker, &halts->failed[i].change, i == 1,
                            halts->why[i], err) == ERR_NETWORK) {
            return ERR_NETWORK;
        }
        forget(&halts->failed[i]);
    }
    return 0;
}

int halts_publish(struct halts *halts, struct err *err)
{
    struct err why;
    int rc = publish_failures(halts, &why);

    if (rc == 0 && halts->succeeded && halts->listed) {
        rc = halt_marker_remove(&halts->marker, &halts->assigned.change, &why);
        halts->listed = rc != 0;
    }
    if (rc != ERR_NETWORK) {
        return 0;
    }
    *err = why;
    return rc;
}

int halts_admit(struct halts *halts, struct err *err)
{
    halts->listed = true;
    return halt_marker_admit(&halts->marker, &halts->offered.change, err);
}

void halts_close(struct halts *halts)
{
    struct err ignored;

    publish_failures(halts, &ignored);
    forget(&halts->offered);
    forget(&halts->assigned);
    forget(&halts->installed);
    forget(&halts->failed[0]);
    forget(&halts->failed[1]);
    free(halts);
}
