/* A data directory is compared like a backup directory that has no files: by its
 * timelines, and by the entry at which it ends. */
#include "cli/history/restore_sources.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/local_time.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "cli/print/quote.h"
#include "node/backup/backup_branch.h"
#include "node/backup/backup_folders.h"
#include "node/backup/backup_rivals.h"
#include "node/backup/backup_test_copy.h"

struct choice {
    const struct restore_files *how;
    const struct backup_goal *goal;
    const struct backup_plan *plan;
    struct backup_tree tree; /* the usable data directories are appended to its folders */
    size_t n_backups;
    bool *is_test_copy; /* for each of those folders */
    bool has_original_backups;
    bool has_original_data;
    struct err failure; /* of the last unusable data directory */
    struct err skipped; /* of the damaged one that reaches furthest */
    uint64_t skipped_index;
    struct restore_choice *out;
};

/* ---- the list ---- */

static void print_source(FILE *out, const char *path, const char *what, int64_t revision,
                         int64_t at_ms)
{
    char *name = quote_unless_plain(slice_str(path));
    char when[LOCAL_TIME_TEXT];

    local_time_zoned(at_ms, when);
    fprintf(out, "Source %s: %s revision %" PRId64 "%s%s\n", name, what, revision,
            at_ms != 0 ? " and " : "", at_ms != 0 ? when : "");
    (void)fflush(out);
    free(name);
}

static void print_backups(const struct choice *c)
{
    for (size_t i = 0; i < c->n_backups; i++) {
        const struct backup_folder *folder = &c->tree.folders[i];
        struct backup_reach reach = backup_folder_restorable(folder);

        print_source(c->how->sources, folder->path,
                     folder->n_states == 0 ? "no full backup; log archive up to"
                     : c->is_test_copy[i]  ? "a test copy's backups up to"
                                           : "backups up to",
                     reach.revision, reach.at_ms);
    }
    if (c->tree.warnings != NULL) {
        quote_write_lines(stderr, slice_str(c->tree.warnings));
    }
}

/* ---- data directories ---- */

/* Frees the text. */
static void add_warning(struct restore_choice *choice, char *text)
{
    char *before = choice->notes;

    choice->notes = mem_printf("%sWarning: %s.\n", before != NULL ? before : "", text);
    free(before);
    free(text);
}

int restore_sources_load(const struct restore_files *how, const char *dir,
                         struct restore_choice *choice, struct restore *restore,
                         struct data_copy *out, struct err *err)
{
    int rc = restore_files_check_space(how, data_copy_bytes(dir), err);

    if (rc == 0) {
        rc = data_copy_make(out, dir,
                            how->allow_gap ? DATA_COPY_READABLE : DATA_COPY_STORED,
                            how->stop, restore_path(restore), err);
    }
    if (rc == 0 && !out->is_member) {
        rc = err_set(err, ERR_INVALID,
                     "the member in %s had not received the cluster's data yet; specify "
                     "its earlier data in a replaced-* subdirectory, another member's "
                     "data, or backups",
                     dir);
    }
    if (rc == 0 && choice != NULL) {
        print_source(how->sources, dir, "data directory up to", out->about.revision,
                     out->about.taken_ms);
    }
    if (rc == 0 && choice != NULL && how->stop.entry != 0) {
        add_warning(choice,
                    mem_printf("the restore omits position %" PRIu64 " of entry %" PRIu64
                               " and all that follows. If the failed command is "
                               "repeated, it can stop the new cluster too",
                               how->stop.position, how->stop.entry));
    }
    if (rc == 0 && choice != NULL && out->doubt.code != 0) {
        add_warning(choice, mem_strdup(out->doubt.text));
    }
    return rc;
}

static void add_data(struct choice *c, const char *dir, const struct data_copy *copy)
{
    struct backup_tree *tree = &c->tree;
    struct backup_folder folder = {.path = mem_strdup(dir),
                                   .cluster = copy->about.cluster,
                                   .history = mem_zero(sizeof(*folder.history)),
                                   .until = copy->about.index,
                                   .until_ms = copy->about.taken_ms,
                                   .data_revision = copy->about.revision};

    folder.history->timelines = copy->timelines;
    tree->folders = mem_grow(tree->folders, (tree->n + 1) * sizeof(folder));
    c->is_test_copy[tree->n] = copy->is_test_copy;
    tree->folders[tree->n++] = folder;
}

/* A trial restore to an earlier time looks like a recovery that replaced the backups. */
static void add_unless_diverged(struct choice *c, const char *dir,
                                const struct data_copy *copy)
{
    const struct backup_plan *plan = c->plan;
    const struct timeline *line =
        plan != NULL ? timelines_of_index(&plan->history, plan->reach.index) : NULL;

    if (plan == NULL || (line != NULL && timelines_have_index(&copy->timelines, line->id,
                                                              plan->reach.index))) {
        add_data(c, dir, copy);
    } else if (!backup_history_contains(&plan->history, &copy->timelines,
                                        copy->about.index)) {
        char *name = quote_unless_plain(slice_str(dir));

        add_warning(
            c->out,
            mem_printf("the data directory %s is not restored, because it does not "
                       "continue the backups. To restore it instead, specify it",
                       name));
        free(name);
    }
}

static int probe(struct choice *c, const char *dir, struct err *err)
{
    struct data_copy copy = {0};
    struct restore *restore;
    int rc = restore_begin(&restore, &c->how->restore, err);

    if (rc != 0) {
        return rc;
    }
    rc = restore_sources_load(c->how, dir, c->out, restore, &copy, &c->failure);
    restore_close(restore);
    if (rc == 0) {
        c->has_original_data |= !copy.is_test_copy;
        if (copy.is_test_copy == c->has_original_backups) {
            add_data(c, dir, &copy); /* drop_test_copies drops it, or the backups */
        } else {
            add_unless_diverged(c, dir, &copy);
        }
        return 0;
    }
    if (rc == ERR_IO || rc == ERR_FULL) {
        return err_set(err, rc,
                       "cannot examine a data directory that may be newer (to do without "
                       "it, specify a subdirectory that excludes it): %s",
                       c->failure.text);
    }
    add_warning(c->out, mem_printf("a data directory that may be newer is skipped: %s",
                                   c->failure.text));
    if (!copy.is_in_use && copy.about.index > c->skipped_index) {
        c->skipped_index = copy.about.index;
        c->skipped = c->failure;
    }
    return 0;
}

/* ---- the choice ---- */

/* Refuses only if skipping the copy certainly loses writes, and the user has not chosen
 * already. An unusable data directory may end later than the other sources. */
static int check_outlived(const struct choice *c, const char *path, struct err *err)
{
    const char *command =
        c->goal->short_options ? "kvd init --from" : "kvctl snapshot restore";
    struct backup_outlived found;
    char copy_end[LOCAL_TIME_TEXT];
    char original_end[LOCAL_TIME_TEXT];
    char *copy;
    char *original;
    int rc = 0;

    if (c->goal->revision != 0 || c->goal->at_ms != 0 ||
        (c->plan != NULL && c->plan->joins != 0) ||
        !backup_test_copy_find_outlived(c->tree.folders, c->is_test_copy, c->tree.n,
                                        c->how->pipe, &found)) {
        return 0;
    }
    copy = quote_unless_plain(slice_str(found.copy->path));
    original = quote_unless_plain(slice_str(found.original->path));
    local_time_zoned(found.copy_ms, copy_end);
    local_time_zoned(found.original_ms, original_end);
    add_warning(c->out, mem_printf("the test copy in %s reaches %s, but its original "
                                   "ends at %s",
                                   copy, copy_end, original_end));
    if (found.has_writes && !c->how->is_scratch && c->failure.code == 0 &&
        strcmp(found.original->path, path) != 0) {
        rc = err_set(err, ERR_INVALID,
                     "clients wrote to a test copy after its original ended. With the "
                     "same options, run %s %s for the copy, or %s %s for the original",
                     command, copy, command, original);
    }
    free(copy);
    free(original);
    return rc;
}

/* A test copy replaces nothing, so it counts only if there is no other source. */
static void drop_test_copies(struct choice *c)
{
    struct backup_tree *tree = &c->tree;
    size_t n_backups = c->n_backups;
    size_t n = tree->n;

    tree->n = c->n_backups = 0;
    for (size_t i = 0; i < n; i++) {
        if (!c->is_test_copy[i]) {
            c->n_backups += i < n_backups;
            tree->folders[tree->n++] = tree->folders[i];
            continue;
        }
        if (i >= n_backups || !c->has_original_backups) { /* or the plan reports it */
            char *name = quote_unless_plain(slice_str(tree->folders[i].path));

            add_warning(c->out, mem_printf("%s is skipped, because it belongs to a test "
                                           "copy. To restore it instead, specify it",
                                           name));
            free(name);
        }
        backup_folder_close(&tree->folders[i]);
    }
    c->plan = c->has_original_backups ? c->plan : NULL;
}

static bool has_direct_backups(const struct choice *c)
{
    for (size_t i = 0; c->plan != NULL && i < c->n_backups; i++) {
        if (!c->tree.folders[i].is_nested) {
            return true;
        }
    }
    return false;
}

static void warn_of_gap(struct restore_choice *choice, uint64_t reached)
{
    if (reached < choice->end_index) {
        add_warning(choice, mem_printf("Raft entries %" PRIu64 " to %" PRIu64
                                       " are lost because of a gap in the log archive",
                                       reached + 1, choice->end_index));
    }
}

/* *out stays NULL if the backups reach as far, or know of later writes. */
static int find_newest(const struct choice *c, const char *path,
                       const struct backup_folder **out, struct err *err)
{
    const struct backup_tree *tree = &c->tree;
    const struct backup_folder *rival;
    const struct backup_folder *other;
    const struct backup_folder *newest =
        backup_branch_newest(tree->folders, tree->n, &rival, &other);
    const struct backup_folder *data = NULL;
    uint64_t reached = c->plan != NULL ? c->plan->reach.index : 0;
    uint64_t end = 0;

    if (newest == NULL && has_direct_backups(c)) {
        add_warning(c->out,
                    mem_strdup("the data directories are skipped, because they do "
                               "not all belong to the history of the backups"));
        return 0;
    }
    if (newest == NULL) {
        return backup_rivals_explain(tree->folders, tree->n, other, rival, path, err);
    }
    for (size_t i = 0; i < tree->n; i++) {
        const struct backup_folder *folder = &tree->folders[i];

        if (backup_branch_contains(newest, folder)) {
            end = u64_max(end, backup_folder_end(folder).index);
            if (i >= c->n_backups && (data == NULL || folder->until > data->until)) {
                data = folder;
            }
        }
    }
    c->out->end_index = end;
    if (data != NULL && data->until > reached &&
        (data->until >= end || c->goal->allow_gap)) {
        warn_of_gap(c->out, data->until);
        *out = data;
    } else if (data != NULL) {
        c->out->spare_dir = mem_strdup(data->path);
        c->out->spare_index = data->until;
    }
    return 0;
}

bool restore_sources_fall_back(struct restore_choice *choice, uint64_t reached,
                               bool allow_gap)
{
    if (choice->spare_index <= reached ||
        (choice->spare_index < choice->end_index && !allow_gap)) {
        return false;
    }
    warn_of_gap(choice, choice->spare_index);
    choice->data_dir = mem_strdup(choice->spare_dir);
    choice->is_printed = true;
    return true;
}

static int check_skipped(const struct choice *c, uint64_t reached, struct err *err)
{
    if (c->skipped_index <= reached || c->goal->allow_gap || c->goal->revision != 0) {
        return 0;
    }
    err_set(err, ERR_NOT_FOUND,
            "a damaged data directory reached Raft index %" PRIu64
            ", but the other sources end at %" PRIu64
            ". Repair it, or accept the loss with --allow-gap: %s",
            c->skipped_index, reached, c->skipped.text);
    return backup_mark_gap(err, ERR_NOT_FOUND);
}

static int choose(struct choice *c, const char *path, struct err *err)
{
    struct restore_choice *out = c->out;
    const struct backup_folder *best = NULL;
    int rc = 0;

    if (c->n_backups == 0 && c->goal->at_ms != 0) {
        return err_set(err, ERR_INVALID,
                       "%s has no backups, and a data directory holds only its last "
                       "state; omit %s, or specify backups",
                       path, BACKUP_TIME_OPTION(c->goal));
    }
    if (c->n_backups == 0 && c->tree.n_data_dirs == 1) {
        out->data_dir = mem_strdup(c->tree.data_dirs[0]);
        return 0;
    }
    /* A member that joins a restored cluster needs the state that the others got. */
    if (c->goal->at_ms != 0 ||
        (c->plan != NULL && (c->goal->revision != 0 || c->plan->joins != 0))) {
        return 0;
    }
    for (size_t i = 0; rc == 0 && i < c->tree.n_data_dirs; i++) {
        rc = probe(c, c->tree.data_dirs[i], err);
    }
    rc = rc == 0 ? check_outlived(c, path, err) : rc;
    if (c->has_original_backups || c->has_original_data) {
        drop_test_copies(c);
    }
    if (rc == 0 && c->tree.n == 0) {
        *err = c->failure;
        return err->code;
    }
    if (rc == 0 && c->tree.n > c->n_backups) {
        rc = find_newest(c, path, &best, err);
    }
    if (best != NULL && (c->n_backups == 0 || c->goal->revision == 0 ||
                         c->goal->revision == best->data_revision)) {
        out->data_dir = mem_strdup(best->path);
        out->is_printed = true;
    }
    if (rc == 0 && (best != NULL || c->plan != NULL)) {
        rc = check_skipped(c, best != NULL ? best->until : c->plan->reach.index, err);
    }
    return rc;
}

int restore_sources_choose(const struct restore_files *how, const char *path,
                           const struct backup_goal *goal, const struct backup_plan *plan,
                           struct restore_choice *out, struct err *err)
{
    struct choice c = {.how = how, .goal = goal, .plan = plan, .out = out};
    int rc = backup_tree_read(&c.tree, path, true, err);

    *out = (struct restore_choice){0};
    c.n_backups = c.tree.n;
    c.is_test_copy = mem_zero((c.tree.n + c.tree.n_data_dirs + 1) * sizeof(bool));
    for (size_t i = 0; i < c.n_backups; i++) {
        c.is_test_copy[i] = backup_test_copy_is_marked(c.tree.folders[i].path);
        c.has_original_backups |= !c.is_test_copy[i];
        backup_branch_drop_abandoned(&c.tree.folders[i]);
    }
    print_backups(&c);
    if (rc == 0) {
        rc = c.tree.n_data_dirs > 0 ? choose(&c, path, err)
                                    : check_outlived(&c, path, err);
    }
    free(c.is_test_copy);
    backup_tree_close(&c.tree);
    return rc;
}
