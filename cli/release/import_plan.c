/* Reads the directory and the current release, compares them and chooses an ID. A
 * difference in modes alone also makes a new release. */
#include "cli/release/import_plan.h"

#include <stdlib.h>

#include "cli/errors.h"
#include "cli/files/copy_mark.h"
#include "cli/print/quote.h"
#include "cli/release/hosts.h"

#define MANIFEST_MAX (1 * MIB) /* bytes; a file must fit into the same request */

/* ---- the current release ---- */

/* Checks whether the release has the directory's files and modes. */
static int has_same(struct import_plan *plan, const struct release_info *info, bool *same,
                    struct err *err)
{
    struct slice sum;
    int rc;

    *same = false;
    if (!catalog_is_complete(info) || info->files != plan->contents.files ||
        !slice_eq(info->manifest.modes, plan->contents.modes)) {
        return 0;
    }
    rc = catalog_sum(plan->import->client, &plan->pointers, info,
                     &plan->import->session->arena, &sum, err);
    *same = rc == 0 && slice_eq(sum, plan->contents.sum);
    return rc;
}

static int read_live(struct import_plan *plan, struct err *err)
{
    const struct release_pointer *own = release_pointers_find(&plan->pointers, plan->who);
    const struct release_pointer *all =
        release_pointers_find(&plan->pointers, slice_of(NULL, 0));
    const struct release_pointer *live = own != NULL ? own : all;

    return live == NULL || live->release.len == 0
               ? 0
               : catalog_read_one(plan->import->client, &plan->pointers, live->name.id,
                                  &plan->import->session->arena, &plan->live, err);
}

/* --onto may abbreviate the live ID, but v1 does not stand for v10 if there was a v1. */
static bool abbreviates_live(const struct import_plan *plan, struct slice onto)
{
    const struct release_pointers *pointers = &plan->pointers;
    struct release_info info;

    if (plan->import->options->onto == NULL || !slice_starts_with(plan->live.id, onto)) {
        return false;
    }
    for (size_t i = 0; i < pointers->n_log; i++) {
        for (size_t j = 0; j < pointers->log[i].n_steps; j++) {
            if (slice_eq(pointers->log[i].steps[j].from, onto)) {
                return false;
            }
        }
    }
    return catalog_read_one(plan->import->client, pointers, onto,
                            &plan->import->session->arena, &info, NULL) == 0 &&
           info.files == 0;
}

/* Importing an old copy must not revert later changes. A copy of a deleted release may
 * restore it. */
static int check_onto(const struct import_plan *plan, struct err *err)
{
    const struct import_options *options = plan->import->options;
    struct slice live = plan->live.id;
    struct slice onto = options->onto != NULL ? slice_str(options->onto) : plan->copied;
    char *id, *old;
    int rc;

    if (options->onto == NULL && !options->staged &&
        copy_mark_is_filtered(plan->import->tree->name)) {
        return err_set(
            err, ERR_UNSAFE,
            "the directory was exported with --render or --pipe, so it may hold "
            "decrypted secrets. Export to a new directory without those options; "
            "to import anyway, pass --onto current");
    }
    if (onto.len == 0 || slice_eq(onto, slice_str(LAYOUT_CURRENT)) ||
        slice_eq(live, onto) ||
        (live.len > 0 ? abbreviates_live(plan, onto) : options->onto == NULL)) {
        return 0;
    }
    id = switching_id_text(live);
    old = quote_unless_plain(onto);
    rc = err_set(err, ERR_UNMET,
                 "the current release is %s, %s %s; to compare them: kvctl release "
                 "diff %s %s %s%s",
                 id, options->onto != NULL ? "not" : "but the directory is a copy of",
                 old, options->prefix, old, id,
                 options->onto != NULL ? "" : "; to import anyway, pass --onto current");
    free(id);
    free(old);
    return rc;
}

/* ---- rolled-back releases ---- */

/* Returns the checksum of the release that a step switched to. */
static struct slice sum_after(const struct release_switch *done,
                              const struct release_step *step)
{
    for (size_t i = 0; i < done->n_after; i++) {
        if (slice_eq(done->after[i].who, step->who)) {
            return done->after[i].name.sum;
        }
    }
    return slice_of(NULL, 0);
}

/* The modes of a deleted release are unknown. */
static bool may_have_same_modes(const struct import_plan *plan,
                                const struct release_info *info)
{
    return info->manifest.revision == 0 ||
           slice_eq(info->manifest.modes, plan->contents.modes);
}

static int refuse_rolled_back(const struct import_plan *plan,
                              const struct release_switch *done, bool stored,
                              struct err *err)
{
    char *id = switching_id_text(done->back.id);
    char *message = quote_unless_plain(done->message);
    int rc = err_set(err, ERR_UNSAFE,
                     "these files were rolled back as %s%s%s; change them, or restore "
                     "that release manually: %skvctl release switch %s %s%s%s",
                     id, *message != '\0' ? ": " : "", message,
                     stored ? "" : "import it with --to none and the same ID, then ",
                     plan->import->options->prefix, id, plan->who.len > 0 ? " --to " : "",
                     plan->who.len > 0 ? plan->import->options->to : "");

    free(id);
    free(message);
    return rc;
}

/* Checks whether these files have been current, under any ID. */
static int were_current(struct import_plan *plan, bool *found, struct err *err)
{
    const struct release_pointers *pointers = &plan->pointers;
    int rc = 0;

    *found = false;
    for (size_t i = 0; i < pointers->n_log; i++) {
        const struct release_switch *done = &pointers->log[i];

        for (size_t j = 0; rc == 0 && !*found && j < done->n_steps; j++) {
            const struct release_step *step = &done->steps[j];
            struct release_info info;

            if (step->who.len == 0 &&
                slice_eq(sum_after(done, step), plan->contents.sum)) {
                rc = catalog_read_one(plan->import->client, pointers, step->to,
                                      &plan->import->session->arena, &info, err);
                *found = rc == 0 && may_have_same_modes(plan, &info);
            }
        }
    }
    return rc;
}

/* Refuses files that were rolled back, under any ID, by the rules of
 * catalog_find_rollback. */
static int check_rolled_back(struct import_plan *plan, struct err *err)
{
    const struct release_pointers *pointers = &plan->pointers;
    struct slice sum = plan->contents.sum;

    for (size_t i = 0; i < pointers->n_log; i++) {
        const struct release_switch *done = &pointers->log[i];
        struct release_info info;
        bool spared = false;

        for (size_t j = 0; j < done->n_steps && done->back.id.len == 0; j++) {
            if (slice_eq(sum_after(done, &done->steps[j]), sum) &&
                catalog_reinstates(pointers, &done->steps[j])) {
                return 0;
            }
        }
        /* A rollback at a full quota records no sum; the manifest has it. */
        if (done->back.id.len > 0 &&
            (done->back.sum.len == 0 || slice_eq(done->back.sum, sum))) {
            int rc = catalog_read_one(plan->import->client, pointers, done->back.id,
                                      &plan->import->session->arena, &info, err);

            if (rc == 0 && catalog_is_for_canaries(done)) {
                rc = were_current(plan, &spared, err);
            }
            if (rc != 0) {
                return rc;
            }
            if (!spared && (done->back.sum.len > 0 || slice_eq(info.manifest.sum, sum)) &&
                may_have_same_modes(plan, &info)) {
                return refuse_rolled_back(plan, done, info.files > 0, err);
            }
        }
    }
    return 0;
}

/* ---- the new release ---- */

static int use_id(struct import_plan *plan, const struct release_info *info,
                  struct err *err)
{
    bool same;
    int rc = has_same(plan, info, &same, err);

    if (rc != 0) {
        return rc;
    }
    plan->stored = same;
    plan->begun = !same && !catalog_is_complete(info) && info->manifest.revision > 0 &&
                  slice_eq(info->manifest.sum, plan->contents.sum) &&
                  slice_eq(info->manifest.modes, plan->contents.modes);
    return same || plan->begun || (info->files == 0 && info->manifest.revision == 0)
               ? 0
               : err_set(err, ERR_EXISTS,
                         "release %s already exists with different files; choose "
                         "another --release-id",
                         plan->import->options->release_id);
}

/* Reuses a stored release with these files, so that repeated imports with --to none do
 * not fill the store. */
static int find_stored(struct import_plan *plan, struct err *err)
{
    struct import *import = plan->import;
    struct catalog catalog;
    int rc = catalog_read(&catalog, import->client, import->options->prefix,
                          plan->pointers.revision, &import->session->arena, err);

    for (size_t i = 0; rc == 0 && !plan->stored && i < catalog.n; i++) {
        if (slice_eq(catalog.items[i].manifest.sum, plan->contents.sum)) {
            rc = has_same(plan, &catalog.items[i], &plan->stored, err);
            plan->id = catalog.items[i].id;
        }
    }
    return rc;
}

/* Reuses a release with these files that other hosts already run. */
static int find_running(struct import_plan *plan, struct err *err)
{
    const struct release_pointers *pointers = &plan->pointers;
    int rc = 0;

    for (size_t i = 0; rc == 0 && !plan->stored && i < pointers->n; i++) {
        struct slice id = pointers->items[i].name.id;
        struct release_info info;

        if (slice_eq(pointers->items[i].name.sum, plan->contents.sum)) {
            rc = catalog_read_one(plan->import->client, pointers, id,
                                  &plan->import->session->arena, &info, err);
            rc = rc == 0 ? has_same(plan, &info, &plan->stored, err) : rc;
            plan->id = id;
        }
    }
    return rc;
}

static int choose_id(struct import_plan *plan, struct err *err)
{
    const char *given = plan->import->options->release_id;
    struct arena *arena = &plan->import->session->arena;
    struct release_info info;
    int rc = 0;

    if (given != NULL) {
        plan->id = slice_str(given);
        rc = catalog_read_one(plan->import->client, &plan->pointers, plan->id, arena,
                              &info, err);
        rc = rc == 0 ? use_id(plan, &info, err) : rc;
    } else {
        rc = plan->to_none ? find_stored(plan, err) : find_running(plan, err);
    }
    if (given == NULL && !plan->stored) {
        plan->id = switching_name(arena);
    }
    plan->release = layout_release(&plan->pointers.layout, plan->id, arena);
    plan->revision = plan->pointers.revision;
    return rc;
}

static struct slice message_of(const struct import *import)
{
    return slice_str(import->options->message != NULL ? import->options->message : "");
}

static int encode_manifest(struct import_plan *plan, struct err *err)
{
    struct release_manifest manifest = {.files = (int64_t)plan->contents.files,
                                        .bytes = (int64_t)plan->contents.bytes,
                                        .message = message_of(plan->import),
                                        .from = plan->live.id,
                                        .sum = plan->contents.sum,
                                        .modes = plan->contents.modes};

    plan->manifest = release_manifest_text(&manifest, &plan->import->session->arena);
    return plan->manifest.len <= MANIFEST_MAX
               ? 0
               : err_set(err, ERR_TOO_BIG,
                         "%s has too many executable or private files to list in one "
                         "request; use chmod to reduce their number",
                         plan->import->tree->name);
}

/* Makes all checks that can refuse the import. */
int import_plan(struct import *import, struct import_plan *plan, struct err *err)
{
    const struct import_options *options = import->options;
    struct arena *arena = &import->session->arena;
    int rc;

    *plan = (struct import_plan){.import = import};
    rc = release_pointers_read(&plan->pointers, import->client, options->prefix, 0, arena,
                               err);
    plan->to_none = options->to != NULL && strcmp(options->to, IMPORT_TO_NONE) == 0;
    plan->who = options->to != NULL && !plan->to_none ? slice_str(options->to)
                                                      : slice_of(NULL, 0);
    if (!options->staged) {
        plan->copied = copy_mark_read(import->tree->name, options->prefix, arena);
    }
    rc = rc == 0 ? contents_of_folder(import->tree, arena, &plan->contents, err) : rc;
    rc = rc == 0 ? read_live(plan, err) : rc;
    rc = rc == 0 && plan->live.id.len > 0 ? has_same(plan, &plan->live, &plan->same, err)
                                          : rc;
    if (rc != 0 || plan->same) {
        return rc;
    }
    rc = check_onto(plan, err);
    rc = rc == 0 && !plan->to_none ? check_rolled_back(plan, err) : rc;
    rc = rc == 0 ? choose_id(plan, err) : rc;
    if (rc == 0 && !plan->to_none) {
        struct release_name name = {plan->id, plan->contents.sum};

        rc = switching_plan(&plan->switching, &plan->pointers, plan->who, name,
                            message_of(import), arena, err);
        if (rc == 0) {
            plan->switching.record.outcomes =
                hosts_read_outcomes(import->client, &plan->pointers, arena);
        }
    }
    rc = rc == 0 ? encode_manifest(plan, err) : rc;
    return rc == 0 ? import_room(plan, err) : rc;
}
