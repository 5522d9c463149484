/* Chooses a member's directory by how far its backups reach. If the target is reachable,
 * the newest snapshot before it needs the fewest entries replayed. Any member's archives
 * will do, because all members have the same entries. */
#include "node/backup/backup_plan.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/check.h"
#include "base/disk_posix.h"
#include "base/mem.h"

/* ---- folders ---- */

struct names {
    char **items;
    size_t n;
};

static bool add_name(void *owner, const char *name)
{
    struct names *names = owner;

    names->items = mem_grow(names->items, (names->n + 1) * sizeof(*names->items));
    names->items[names->n++] = mem_strdup(name);
    return true;
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

/* What is no folder, or cannot be read, is none of ours. */
static void add_folder(struct backup_folder **out, size_t *n, const char *path)
{
    struct backup_folder folder;
    struct err err;

    if (backup_folder_read(&folder, path, &err) != 0 || folder.n_states == 0) {
        backup_folder_close(&folder);
        return;
    }
    *out = mem_grow(*out, (*n + 1) * sizeof(**out));
    (*out)[(*n)++] = folder;
}

int backup_folders_read(struct backup_folder **out, size_t *n, const char *path,
                        struct err *err)
{
    struct names names = {0};
    struct backup_folder folder;
    int rc = backup_folder_read(&folder, path, err);

    *out = NULL;
    *n = 0;
    backup_folder_close(&folder);
    if (rc != 0) {
        return rc;
    }
    add_folder(out, n, path);
    if (*n == 0) {
        disk_posix()->ops->list(disk_posix(), path, add_name, &names);
        if (names.n > 0) {
            qsort(names.items, names.n, sizeof(*names.items), compare_names);
        }
    }
    for (size_t i = 0; i < names.n; i++) {
        char *inner = mem_printf("%s/%s", path, names.items[i]);

        add_folder(out, n, inner);
        free(inner);
        free(names.items[i]);
    }
    free(names.items);
    return *n > 0 ? 0 : err_set(err, ERR_NOT_FOUND, "%s contains no kvd backup", path);
}

void backup_folders_close(struct backup_folder *folders, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        backup_folder_close(&folders[i]);
    }
    free(folders);
}

/* ---- the choice ---- */

struct choice {
    const struct backup_folder *folder;
    const struct backup_file *state;
    struct backup_reach reach;
};

static bool leads_to(const struct backup_file *state, const struct backup_reach *reach,
                     const struct backup_goal *goal)
{
    return (goal->state == NULL || strcmp(goal->state, state->text) == 0) &&
           (goal->revision == 0 || (state->name.revision <= goal->revision &&
                                    reach->revision >= goal->revision)) &&
           (goal->at_ms == 0 ||
            (state->name.at_ms <= goal->at_ms && reach->at_ms >= goal->at_ms));
}

/* With a goal, what has the least to apply; else what leads the furthest. */
static bool is_better(const struct choice *a, const struct choice *b,
                      const struct backup_goal *goal)
{
    bool any = goal->revision == 0 && goal->at_ms == 0;
    bool a_is_at_goal = a->state->name.revision == goal->revision;

    if (b->state == NULL) {
        return true;
    }
    /* A backup at the target revision may include later entries that changed no key.
     * Replaying up to the target yields the same state from every member's backups. */
    if (a_is_at_goal != (b->state->name.revision == goal->revision)) {
        return !a_is_at_goal;
    }
    if (any && a->reach.at_ms != b->reach.at_ms) {
        return a->reach.at_ms > b->reach.at_ms;
    }
    return a->state->name.at_ms > b->state->name.at_ms;
}

void backup_moment(int64_t at_ms, char out[BACKUP_MOMENT_MAX])
{
    time_t seconds = (time_t)(at_ms / 1000);
    struct tm tm;

    localtime_r(&seconds, &tm);
    strftime(out, BACKUP_MOMENT_MAX, "%Y-%m-%d %H:%M:%S", &tm);
}

/* What can be reached, as few ranges as there are: those of states that lead to the same
 * end are one. The newest come first, as far as there is room. */
static int out_of_reach(const struct backup_folder *folders, size_t n, const char *path,
                        const struct backup_goal *goal, struct err *err)
{
    char ranges[320] = "";
    size_t len = 0;

    for (size_t i = 0; i < n && len < 200; i++) {
        const struct backup_folder *folder = &folders[i];

        for (size_t k = folder->n_states; k > 0 && len < 200; k--) {
            const struct backup_file *state = &folder->states[k - 1];
            struct backup_reach reach = backup_folder_reach(folder, state);
            char from[BACKUP_MOMENT_MAX];
            char to[BACKUP_MOMENT_MAX];

            while (k > 1 && backup_folder_reach(folder, state - 1).index == reach.index) {
                state--;
                k--;
            }
            backup_moment(state->name.at_ms, from);
            backup_moment(reach.at_ms, to);
            len += (size_t)snprintf(ranges + len, sizeof(ranges) - len,
                                    "%srevisions %" PRId64 " to %" PRId64 " (%s to %s)",
                                    len > 0 ? ", " : "", state->name.revision,
                                    reach.revision, from, to);
        }
    }
    if (goal->state != NULL) {
        return err_set(err, ERR_NOT_FOUND,
                       "%s cannot be restored to that point; %s covers %s", goal->state,
                       path, ranges);
    }
    return err_set(err, ERR_NOT_FOUND, "%s does not cover that point; it covers %s", path,
                   ranges);
}

static void fill(struct backup_plan *plan, const struct choice *choice)
{
    const struct backup_folder *folder = choice->folder;
    const struct backup_file *next;
    uint64_t index;
    size_t from = 0;

    CHECK(choice->state != NULL);
    index = choice->state->name.index;
    *plan = (struct backup_plan){
        .state = mem_printf("%s/%s", folder->path, choice->state->text),
        .name = choice->state->name,
        .reach = choice->reach,
    };
    while ((next = backup_folder_next(folder, index, &from)) != NULL) {
        plan->archives =
            mem_grow(plan->archives, (plan->n_archives + 1) * sizeof(*plan->archives));
        plan->archives[plan->n_archives++] =
            mem_printf("%s/%s", folder->path, next->text);
        index = next->name.index;
    }
}

/* The folder of a member is called NAME-CLUSTER-STORE; 0: this one is not. */
static uint64_t cluster_of(const struct backup_folder *folder)
{
    const char *at = folder->path + strlen(folder->path);
    uint64_t cluster = 0;
    uint64_t store;

    for (int dashes = 0; at > folder->path && dashes < 2;) {
        dashes += *--at == '-';
    }
    return sscanf(at, "-%16" SCNx64 "-%16" SCNx64, &cluster, &store) == 2 ? cluster : 0;
}

int backup_plan_make(struct backup_plan *out, const char *path,
                     const struct backup_goal *goal, struct err *err)
{
    struct choice best = {0};
    struct backup_folder *folders;
    size_t n;
    int rc = backup_folders_read(&folders, &n, path, err);

    *out = (struct backup_plan){0};
    for (size_t i = 1; rc == 0 && i < n; i++) {
        if (cluster_of(&folders[0]) != cluster_of(&folders[i])) {
            rc = err_set(err, ERR_INVALID,
                         "%s contains backups of several clusters: specify one member's "
                         "directory, such as %s or %s",
                         path, folders[0].path, folders[i].path);
        }
    }
    for (size_t i = 0; rc == 0 && i < n; i++) {
        for (size_t k = 0; k < folders[i].n_states; k++) {
            const struct backup_file *state = &folders[i].states[k];
            const struct choice choice = {
                .folder = &folders[i],
                .state = state,
                .reach = backup_folder_reach(&folders[i], state),
            };

            if (leads_to(state, &choice.reach, goal) && is_better(&choice, &best, goal)) {
                best = choice;
            }
        }
    }
    if (rc == 0 && best.state == NULL) {
        rc = out_of_reach(folders, n, path, goal, err);
    }
    if (rc == 0) {
        fill(out, &best);
    }
    backup_folders_close(folders, n);
    return rc;
}

void backup_plan_close(struct backup_plan *plan)
{
    for (size_t i = 0; i < plan->n_archives; i++) {
        free(plan->archives[i]);
    }
    free(plan->archives);
    free(plan->state);
    *plan = (struct backup_plan){0};
}

/* ---- what stays, what is due ---- */

void backup_keep(const struct backup_folder *folder, size_t keep, int64_t interval_ms,
                 bool *stays)
{
    int64_t last_ms = INT64_MAX;
    size_t regular = 0;
    size_t more = 0;

    for (size_t i = folder->n_states; i-- > 0;) {
        int64_t at_ms = folder->states[i].name.at_ms;

        stays[i] = false;
        if (regular < keep && (regular == 0 || at_ms <= last_ms - interval_ms / 2)) {
            stays[i] = true;
            regular++;
            last_ms = at_ms;
        } else if (regular < keep && more < keep) {
            stays[i] = true;
            more++;
        }
    }
}

static int64_t slot(int64_t at_ms, uint64_t id, int64_t interval_ms)
{
    return (at_ms + (int64_t)(id % (uint64_t)interval_ms)) / interval_ms;
}

bool backup_is_due(const struct backup_folder *folder, uint64_t id, int64_t interval_ms,
                   int64_t now_ms)
{
    for (size_t i = 0; i < folder->n_states; i++) {
        if (slot(folder->states[i].name.at_ms, id, interval_ms) ==
            slot(now_ms, id, interval_ms)) {
            return false;
        }
    }
    return true;
}
