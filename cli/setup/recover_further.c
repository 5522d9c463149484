/* Compares a survivor with what kvd init --from would restore on its machine. A shared
 * backup directory can have writes that the survivor missed. Only the names of the files
 * and the history file are read. */
#include <inttypes.h>
#include <unistd.h>

#include "base/minmax.h"
#include "cli/setup/member_config.h"
#include "cli/setup/recover.h"
#include "node/backup/backup_plan.h"

static bool is_of_cluster(const struct backup_plan *plan, uint64_t cluster_id)
{
    struct backup_folder folder;
    bool is_same = backup_folder_read(&folder, plan->folder, &(struct err){0}) == 0 &&
                   folder.cluster == cluster_id;

    backup_folder_close(&folder);
    return is_same;
}

static bool is_readable(const struct backup_plan *plan)
{
    for (size_t i = 0; i <= plan->n_archives; i++) {
        const char *path = i < plan->n_archives ? plan->archives[i] : plan->state;

        if (backup_name_is_piped(path) || eaccess(path, R_OK) != 0) {
            return false;
        }
    }
    return true;
}

/* Backups that lack the survivor's timeline are older, or of an abandoned history. A
 * deposed leader's log can go beyond the end of its timeline, but only with writes that
 * were never acknowledged. */
static bool continues(const struct backup_plan *plan, const struct survivor_end *end)
{
    const struct timelines *history = &plan->history;
    size_t at = timelines_find(history, end->timeline->id);
    int64_t shared = at + 1 < history->n
                         ? i64_min(end->revision, history->items[at + 1].revision)
                         : end->revision;

    return at < history->n && plan->reach.revision > shared;
}

/* Under another cluster ID, a recovery may have advanced the revision without a write. */
static int compare(struct recovery *r, const struct survivor_end *end, const char *dir,
                   const struct backup_plan *plan, struct err *err)
{
    struct installation *in = r->in;
    const char *reach = recovery_moment(r, plan->reach.revision, plan->reach.at_ms);
    const char *path = installation_quote(in, dir);
    bool is_same = is_of_cluster(plan, end->cluster_id);

    if (end->timeline != NULL ? !continues(plan, end)
                              : !is_same || plan->reach.revision <= end->revision) {
        return 0;
    }
    if (in->options.force || end->timeline == NULL || !is_same || !is_readable(plan)) {
        r->summary = installation_printf(
            in, "%sThe backups reach %s, and may have such writes; see --from %s.\n",
            r->summary, reach, path);
        return 0;
    }
    return err_set(err, ERR_REFUSED,
                   "the backups reach %s, with writes that this member lacks (it has "
                   "revision %" PRId64 "); nothing was changed. Run kvd init --from %s "
                   "here or, to lose those writes, add --force",
                   reach, end->revision, path);
}

int recover_check_further(struct recovery *r, const struct survivor_end *end,
                          struct err *err)
{
    struct installation *in = r->in;
    const char *dir =
        in->container != NULL ? in->backup_dir : member_config_backup_dir(in);
    struct backup_plan *plan = arena_zero(&in->arena, sizeof(*plan));
    const struct backup_goal goal = {.allow_gap = true};
    int rc = 0;

    if (backup_plan_make(plan, dir, &goal, &(struct err){0}) == 0) {
        rc = compare(r, end, dir, plan, err);
        backup_plan_close(plan);
    }
    return rc;
}
