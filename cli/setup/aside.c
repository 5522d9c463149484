#include "cli/setup/aside.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/comma_list.h"
#include "base/minmax.h"
#include "cli/setup/admin.h"
#include "node/offline/state_facts.h"
#include "node/os/apply_failure.h"

/* ---- comparing ---- */

static int64_t end_of(const struct aside_history *history, size_t i)
{
    return i + 1 < history->timelines.n ? history->timelines.items[i + 1].revision
                                        : history->revision;
}

/* Raft's log matching holds only within one history, so the timeline must be shared. */
static bool has_last_entry(const struct aside_data *old,
                           const struct aside_history *cluster)
{
    const struct timelines *own = &old->state.timelines;
    const struct timeline *line =
        timelines_of_index(&cluster->timelines, old->last.index);

    return line != NULL && line->term == old->last.term &&
           timelines_find(own, line->id) < own->n &&
           (line != timelines_last(&cluster->timelines) ||
            old->last.at_ms <= cluster->at_ms);
}

enum aside_verdict aside_compare(const struct aside_data *old,
                                 const struct aside_history *cluster, int64_t *shared)
{
    const struct timelines *own = &old->state.timelines;

    if (own->n == 0 || cluster->timelines.n == 0) {
        return ASIDE_UNKNOWN;
    }
    if (own->origin != cluster->timelines.origin) {
        return ASIDE_UNRELATED;
    }
    for (size_t i = own->n; i-- > 0;) {
        size_t at = timelines_find(&cluster->timelines, own->items[i].id);

        if (at == cluster->timelines.n) {
            continue;
        }
        *shared = i64_min(end_of(&old->state, i), end_of(cluster, at));
        if (old->state.revision > *shared) {
            return ASIDE_LATER;
        }
        return old->last.index <= old->applied_index || has_last_entry(old, cluster)
                   ? ASIDE_CONTAINED
                   : ASIDE_LOGGED;
    }
    return ASIDE_UNKNOWN;
}

/* ---- describing ---- */

static int is_database_or_log(const struct dirent *entry)
{
    return member_dir_is_data(entry) &&
           (strcmp(entry->d_name, "log") == 0 || strstr(entry->d_name, ".db") != NULL);
}

static bool may_have_writes(const char *dir)
{
    struct dirent **entries = NULL;
    int n = scandir(dir, &entries, is_database_or_log, NULL);

    for (int i = 0; i < n; i++) {
        free(entries[i]);
    }
    free((void *)entries);
    return n > 0;
}

static bool read_data(const char *dir, struct aside_data *out)
{
    struct state_position position = {.timelines = &out->state.timelines};
    char *database = NULL;
    struct err err;
    bool is_read = member_dir_database(dir, &database, &err) == 0 &&
                   state_position_read(&position, database, &err) == 0 &&
                   member_dir_last_entry(dir, &out->last, &err) == 0;

    out->state.revision = position.revision;
    out->applied_index = position.applied_index;
    free(database);
    return is_read;
}

static const char *state_verdict(struct installation *in, const struct aside_data *old,
                                 enum aside_verdict verdict, int64_t shared)
{
    switch (verdict) {
    case ASIDE_UNKNOWN:
        return "could not be compared with this cluster, and may have later writes";
    case ASIDE_UNRELATED:
        return installation_printf(in,
                                   "is another cluster's: this cluster lacks all its "
                                   "writes, up to revision %" PRId64,
                                   old->state.revision);
    case ASIDE_LATER:
        return installation_printf(in,
                                   "has later writes, which this cluster lacks: "
                                   "revisions %" PRId64 " to %" PRId64,
                                   shared + 1, old->state.revision);
    case ASIDE_LOGGED:
        return installation_printf(in,
                                   "may have later writes than revision %" PRId64
                                   ", the last that it shares with this cluster",
                                   shared);
    case ASIDE_CONTAINED:
        break;
    }
    return "has no write to a key that this cluster lacks; delete it when you no longer "
           "need it";
}

/* A command that stopped the member would stop the reader too. */
static const char *advise_reading(struct installation *in, const struct aside_data *old,
                                  const char *dir, const char *path)
{
    struct apply_point failed = apply_failure_read(dir);
    bool stops = failed.entry > old->applied_index && failed.entry <= old->last.index;
    const char *text = installation_printf(
        in,
        "To compare its keys, except those that it deleted, or without --dry-run to "
        "recover the missing ones:\n\n"
        "  kvctl recover \"\" --from %s%s --dry-run\n\n",
        path,
        stops ? installation_printf(in, " --stop-before %" PRIu64 ":%" PRIu64,
                                    failed.entry, failed.position)
              : "");

    if (stops || old->last.index <= old->applied_index) {
        return text;
    }
    return installation_printf(
        in,
        "%sThat reads only its database, and its Raft log has %" PRIu64
        " further entries. To read them too, make a test copy and start it:\n\n"
        "  kvd init --from %s --test\n\n",
        text, old->last.index - old->applied_index, path);
}

const char *aside_describe(struct installation *in, const char *dir, const char *shown,
                           const struct aside_history *cluster, bool is_test_copy)
{
    struct aside_data *old = arena_zero(&in->arena, sizeof(*old));
    const char *path = installation_quote(in, shown);
    enum aside_verdict verdict = ASIDE_UNKNOWN;
    bool has_identity = installation_has(in, dir, "IDENTITY");
    const char *text;
    int64_t shared = 0;

    if (!has_identity && !may_have_writes(dir)) {
        return "";
    }
    if (has_identity && !installation_has(in, dir, "STARTS") &&
        !installation_has(in, dir, "log")) {
        return "No member has run on the old data, so it has no writes of its own.\n";
    }
    if (!has_identity || !read_data(dir, old)) {
        return installation_printf(in,
                                   "The old data is incomplete or damaged, and may have "
                                   "later writes; see kvd verify --data-dir %s\n",
                                   path);
    }
    if (cluster != NULL) {
        verdict = aside_compare(old, cluster, &shared);
    }
    text = installation_printf(in, "The old data %s.\n",
                               state_verdict(in, old, verdict, shared));
    if (verdict == ASIDE_CONTAINED) {
        return text;
    }
    /* A test copy has advanced its revision, even if no client wrote to it. Recovering
     * its keys would revive those that the original has deleted since. */
    if (is_test_copy) {
        return "The old data is an earlier test copy's. Anything that clients wrote to "
               "that copy is only there; delete it when you no longer need it.\n";
    }
    /* A restore advances the revision itself. */
    if (verdict == ASIDE_LATER && in->goal == GOAL_JOIN &&
        old->state.revision > cluster->revision) {
        text = installation_printf(in,
                                   "%sIts fencing tokens are higher than this cluster's. "
                                   "If clients took locks there, run:\n\n"
                                   "  kvctl revision advance --yes\n\n",
                                   text);
    }
    return installation_printf(in, "%s%s", text, advise_reading(in, old, dir, path));
}

/* ---- the result ---- */

/* The member's revision may lag, but then only understates what the cluster has. */
static const struct aside_history *find_history(struct installation *in)
{
    struct aside_history *history = arena_zero(&in->arena, sizeof(*history));
    const Kvd__V1__ListTimelinesResponse *response = admin_list_timelines(in);

    if (response == NULL || !timelines_decode(&history->timelines, response->timelines)) {
        return NULL;
    }
    history->revision = response->header->revision;
    history->at_ms = INT64_MAX;
    return history;
}

/* The record was set aside with the keys. */
static bool was_test_copy(struct installation *in, const char *aside)
{
    const char *dir = installation_printf(in, "%s/%s", in->trust_dir, aside);
    struct setup_record record;

    return installation_has(in, dir, RECORD_FILE) &&
           installation_read_record(in, dir, &record, &(struct err){0}) == 0 &&
           record.recovery == RECOVERY_TEST_COPY;
}

static void explain_directory(struct installation *in, const char *aside, bool compares)
{
    const char *data = installation_printf(in, "%s/%s", in->data_dir, aside);

    if (installation_has(in, in->data_dir, aside)) {
        printf("The old data is in %s.\n", data);
    }
    if (compares) {
        bool has_identity = installation_has(in, data, "IDENTITY");

        fputs(aside_describe(in, data, data, has_identity ? find_history(in) : NULL,
                             was_test_copy(in, aside)),
              stdout);
    }
    if (installation_has(in, in->trust_dir, aside)) {
        printf("The old keys are in %s/%s.\n", in->trust_dir, aside);
    }
}

void aside_explain(struct installation *in)
{
    const char *rest = in->record.abandoned;

    if (in->record.aside[0] != '\0') {
        explain_directory(in, in->record.aside, in->goal == GOAL_JOIN);
    }
    for (const char *aside; (aside = comma_list_next(&rest, &in->arena)) != NULL;) {
        if (installation_has(in, in->data_dir, aside)) {
            puts("An earlier command also set data aside, and was interrupted.");
            explain_directory(in, aside, true);
        }
    }
}
