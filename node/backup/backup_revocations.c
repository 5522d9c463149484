/* The directories of one cluster and history are merged, so one member's files replace
 * another's missing or damaged ones. In the restored history, "later" is decided by the
 * Raft index. In the others of the same origin, such as that of an earlier recovery,
 * indexes repeat, so the time decides.
 *
 * A member proposes a revocation only for an administrator or for the key's owner, so a
 * command counts without the checks of the state machine. */
#include "node/backup/backup_revocations.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/local_time.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "node/backup/backup_branch.h"
#include "node/backup/backup_entries.h"
#include "node/backup/backup_folders.h"
#include "node/backup/backup_test_copy.h"

/* One pass through one history. */
struct scan {
    const struct backup_revocations *search;
    int64_t after_ms; /* only later entries count */
    uint64_t next;    /* the first entry that is still to be read */
    uint64_t checked; /* the last entry that was read or restored */
    int64_t checked_ms;
    /* From the first to the last entry that could not be read. */
    bool has_hole;
    int64_t hole_from_ms;
    int64_t hole_to_ms;
    struct err failure; /* of the last unreadable file since an entry was read */
    struct err cause;   /* of the first hole */
};

/* ---- entries ---- */

/* Notes a hole unless all entries up to this one were read. */
static void expect_checked(struct scan *scan, uint64_t index, int64_t at_ms)
{
    if (index <= scan->checked) {
        return;
    }
    if (!scan->has_hole) {
        scan->has_hole = true;
        scan->hole_from_ms = scan->checked_ms;
        scan->cause = scan->failure;
    }
    scan->hole_to_ms = at_ms;
}

static void find_keys(const struct scan *scan, const Kvd__Command__Batch *batch)
{
    for (size_t i = 0; i < batch->n_commands; i++) {
        const Kvd__Command__Command *command = batch->commands[i];

        if (command->request_case == KVD__COMMAND__COMMAND__REQUEST_TRUST_REVOKE ||
            (command->request_case == KVD__COMMAND__COMMAND__REQUEST_TRUST_ENROLL &&
             command->trust_enroll->invitation.len == 0)) {
            scan->search->found(scan->search->owner, command);
        }
    }
}

static void visit(void *owner, const struct raftlog_entry *entry,
                  const Kvd__Command__Batch *batch)
{
    struct scan *scan = owner;

    if (entry->index < scan->next) {
        return;
    }
    if (entry->wall_ms > scan->after_ms) {
        find_keys(scan, batch);
        expect_checked(scan, entry->index - 1, entry->wall_ms);
    }
    scan->next = entry->index + 1;
    scan->checked = u64_max(scan->checked, entry->index);
    scan->checked_ms = i64_max(entry->wall_ms, scan->after_ms);
    scan->failure = (struct err){0};
}

/* ---- files ---- */

/* Returns false if the file no longer exists. */
static bool read_file(struct scan *scan, const struct backup_file *file)
{
    char *path = mem_printf("%s/%s", file->folder, file->text);
    struct err err;
    bool exists = true;

    if (backup_entries_read(file, scan->search->pipe, visit, scan, &err) != 0) {
        scan->failure = err;
        exists = access(path, F_OK) == 0;
    }
    free(path);
    return exists;
}

/* A running member merges its last files. */
static void read_merged_file(struct scan *scan, const struct backup_file *gone)
{
    struct backup_folder now;
    const struct backup_file *file;

    (void)backup_folder_read(&now, gone->folder, &(struct err){0});
    file = backup_folder_next(&now, gone->name.index - 1, &(size_t){0});
    if (file != NULL) {
        read_file(scan, file);
    }
    backup_folder_close(&now);
}

static void expect_end(struct scan *scan, const struct backup_file *files, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (files[i].name.at_ms > scan->after_ms) {
            expect_checked(scan, files[i].name.index,
                           i64_max(files[i].name.at_ms, scan->hole_to_ms));
        }
    }
}

/* ---- histories ---- */

static uint64_t last_index_until(const struct backup_file *files, size_t n, int64_t at_ms)
{
    uint64_t last = 0;

    for (size_t i = 0; i < n; i++) {
        last = files[i].name.at_ms <= at_ms ? u64_max(last, files[i].name.index) : last;
    }
    return last;
}

/* The last entry that the branch shares with the restored state, or with a directory
 * whose archive begins earlier. The scan of that directory reports its own holes. */
static uint64_t last_covered(const struct backup_revocations *search,
                             const struct backup_tree *all,
                             const struct backup_folder *branch, uint64_t first)
{
    const struct timelines *own = &branch->history->timelines;
    uint64_t last =
        u64_min(backup_branch_shared_index(own, search->timelines), search->index);

    for (size_t i = 0; i < all->n; i++) {
        const struct backup_folder *other = &all->folders[i];

        if (other->cluster != branch->cluster && other->n_archives > 0 &&
            other->archives[0].name.first < first) {
            uint64_t shared = backup_branch_shared_index(own, &other->history->timelines);
            uint64_t end =
                last_index_until(other->archives, other->n_archives, INT64_MAX);

            last = u64_max(last, u64_min(shared, end));
        }
    }
    return last;
}

/* A target revision can lie inside an entry, so the state's last entry is read too. A
 * renamed directory has no cluster ID. */
static void find_start(struct scan *scan, const struct backup_tree *all,
                       const struct backup_folder *branch,
                       const struct backup_folder *files)
{
    const struct backup_revocations *search = scan->search;
    const struct timeline *line;
    uint64_t first = files->n_archives > 0 ? files->archives[0].name.first : UINT64_MAX;

    if ((branch->cluster == search->cluster || branch->cluster == 0) &&
        (branch->history->timelines.n == 0 ||
         backup_history_contains(&branch->history->timelines, search->timelines,
                                 search->index))) {
        scan->next = scan->checked = search->index;
        return;
    }
    scan->after_ms = search->at_ms;
    scan->next = last_index_until(files->archives, files->n_archives, search->at_ms) + 1;
    scan->checked = u64_max(
        scan->next - 1, last_index_until(files->states, files->n_states, search->at_ms));
    scan->checked = u64_max(scan->checked, last_covered(search, all, branch, first));
    line = timelines_of_index(&branch->history->timelines, scan->checked + 1);
    scan->checked_ms = i64_max(scan->checked_ms, line != NULL ? line->wall_ms : 0);
}

static void add_warning(const struct scan *scan, char **warnings)
{
    char *before = *warnings;
    char from[LOCAL_TIME_TEXT];
    char to[LOCAL_TIME_TEXT];

    local_time_zoned(scan->hole_from_ms, from);
    local_time_zoned(scan->hole_to_ms, to);
    *warnings = mem_printf(
        "%sWarning: repeat any kvctl cert revoke from %s to %s, because that period "
        "could not be searched for revocations: %s.\n",
        before, from, to,
        scan->cause.code != 0 ? scan->cause.text : "the log archive has a gap");
    free(before);
}

static void scan_history(const struct backup_revocations *search,
                         const struct backup_tree *all,
                         const struct backup_folder *branch,
                         const struct backup_folder *files, char **warnings)
{
    struct scan scan = {.search = search, .checked_ms = search->at_ms};

    find_start(&scan, all, branch, files);
    for (size_t i = 0; i < files->n_archives; i++) {
        const struct backup_file *file = &files->archives[i];

        if (file->name.index >= scan.next && !read_file(&scan, file)) {
            read_merged_file(&scan, file);
        }
    }
    expect_end(&scan, files->archives, files->n_archives);
    expect_end(&scan, files->states, files->n_states);
    if (files->until_ms > scan.after_ms) {
        expect_checked(&scan, files->until, i64_max(files->until_ms, scan.hole_to_ms));
    }
    if (scan.has_hole) {
        add_warning(&scan, warnings);
    }
}

static bool includes(const struct backup_folder *whole, const struct backup_folder *part)
{
    return whole->cluster == part->cluster && backup_branch_contains(whole, part);
}

/* Of directories that include each other, the first stands for their history. */
static bool is_branch(const struct backup_folder *folders, size_t n, size_t i)
{
    for (size_t k = 0; k < n; k++) {
        if (includes(&folders[k], &folders[i]) &&
            (k < i || !includes(&folders[i], &folders[k]))) {
            return false;
        }
    }
    return true;
}

/* A test copy's administrator revokes nothing in the original. */
static bool is_related(const struct backup_revocations *search,
                       const struct backup_folder *folder)
{
    return folder->cluster == search->cluster ||
           (folder->history->timelines.origin == search->timelines->origin &&
            !backup_test_copy_is_marked(folder->path));
}

/* Both paths may lead to the same directory. */
static void warn_of_tree(const struct backup_revocations *search, const char *details,
                         char **warnings)
{
    char *before = *warnings;
    char from[LOCAL_TIME_TEXT];

    if (strstr(before, details) != NULL) {
        return;
    }
    local_time_zoned(search->at_ms, from);
    *warnings = mem_printf("%s%sWarning: repeat any kvctl cert revoke after %s, because "
                           "that directory could not be searched for revocations.\n",
                           before, details, from);
    free(before);
}

static void add_folders(const struct backup_revocations *search, const char *path,
                        struct backup_tree *all, char **warnings)
{
    struct backup_tree tree;
    struct stat file;
    struct err err;

    if (stat(path, &file) == 0 ? !S_ISDIR(file.st_mode) : errno == ENOENT) {
        return;
    }
    if (backup_tree_read(&tree, path, true, &err) != 0) {
        char *line = mem_printf("Warning: %s.\n", err.text);

        warn_of_tree(search, line, warnings);
        free(line);
    }
    if (tree.warnings != NULL) {
        warn_of_tree(search, tree.warnings, warnings);
    }
    for (size_t i = 0; i < tree.n; i++) {
        struct backup_folder *folder = &tree.folders[i];

        if (is_related(search, folder)) {
            backup_branch_drop_abandoned(folder);
            all->folders = mem_grow(all->folders, (all->n + 1) * sizeof(*folder));
            all->folders[all->n++] = *folder;
            *folder = (struct backup_folder){0};
        }
    }
    backup_tree_close(&tree);
}

char *backup_revocations_find(const struct backup_revocations *search)
{
    struct backup_tree all = {0};
    char *warnings = mem_strdup("");

    for (size_t i = 0; i < search->n_paths; i++) {
        add_folders(search, search->paths[i], &all, &warnings);
    }
    for (size_t i = 0; i < all.n; i++) {
        struct backup_folder files = {0};

        if (!is_branch(all.folders, all.n, i)) {
            continue;
        }
        for (size_t k = 0; k < all.n; k++) {
            if (includes(&all.folders[i], &all.folders[k])) {
                backup_folder_merge(&files, &all.folders[k], NULL, 0);
            }
        }
        scan_history(search, &all, &all.folders[i], &files, &warnings);
        backup_folder_close(&files);
    }
    backup_tree_close(&all);
    return warnings;
}
