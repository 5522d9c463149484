#include "node/startup.h"

#include "base/check.h"
#include "base/log.h"
#include "node/config/config_check.h"
#include "node/inspect/inspection.h"
#include "node/node_parts.h"
#include "node/rejoin.h"

static enum goal goal_of(const struct config *config)
{
    if (config->force_new_cluster) {
        return GOAL_FORCE;
    }
    return config->rejoin ? GOAL_REJOIN : GOAL_START;
}

static int join(struct node *node, struct err *err)
{
    node->joins = true;
    return rejoin_check_config(node, err);
}

static int create(struct node *node, struct err *err)
{
    int rc;

    if (!node->config->cluster_new || node->trust.peers != NULL) {
        return join(node, err);
    }
    rc = config_check_cluster(node->config, err);
    return rc == 0 ? membership_init(&node->members, node->config, err) : rc;
}

/* --initial-cluster and the like count only at the first start. */
static void take_members(struct node *node, struct inspection *found)
{
    const struct config *config = node->config;
    struct membership saved = {0};
    struct err err;

    CHECK(found->members.n > 0);
    node->members = found->members;
    found->members.n = 0;
    if (roster_read(&saved, node->env->disk, config->data_dir, &err) == ERR_CORRUPT) {
        log_warn("members-damaged", "the MEMBERS file is damaged; recreating it",
                 LOG_TEXT("damage", err.text));
    }
    membership_close(&saved);
    if (node->members.n == 1 && config->n_peers > 1) {
        log_warn("initial-cluster-ignored",
                 "the data directory belongs to a single-member cluster, but "
                 "--initial-cluster lists several members; to restore those as one "
                 "cluster, pass the same list to every snapshot restore",
                 LOG_TEXT("data_dir", config->data_dir));
    }
}

static void warn_of_short_log(const struct inspection *found, const char *dir)
{
    if (found->missing_mark != 0) {
        log_warn("log-ends-early",
                 "the Raft log ends before the last committed entry, as in a copy of a "
                 "running member; later writes are lost unless another member has them; "
                 "if none has, stop the programs that use locks until you have run kvctl "
                 "revision advance",
                 LOG_TEXT("data_dir", dir), LOG_UINT("last_index", found->log.last),
                 LOG_UINT("committed_index", found->missing_mark));
    }
}

static int refuse(enum condition condition, enum goal goal, struct err *err)
{
    if (goal == GOAL_FORCE) {
        return err_prefix(err, err->code, "--force-new-cluster");
    }
    if (goal == GOAL_REJOIN && condition == CONDITION_LOST) {
        return err_prefix(err, err->code, REJOIN_CANNOT_HELP);
    }
    return err->code;
}

static int act(struct node *node, struct inspection *found, struct err *err)
{
    enum goal goal = goal_of(node->config);
    enum condition condition = inspection_condition(found, node->config->data_dir, err);

    switch (decision_for(condition, goal)) {
    case ACTION_REFUSE:
        return refuse(condition, goal, err);
    case ACTION_CREATE:
        return create(node, err);
    case ACTION_SET_ASIDE:
        node->retired = true;
        return join(node, err);
    case ACTION_JOIN:
        return join(node, err);
    case ACTION_REPLACE:
        node->damaged = true;
        return rejoin_after_damage(node, err) ? 0 : err->code;
    case ACTION_OPEN:
    case ACTION_CONVERT:
        node->put_back = found->is_put_back ? found->current.number : 0;
        warn_of_short_log(found, node->config->data_dir);
        take_members(node, found);
        return 0;
    case ACTION_PASS:
    case ACTION_ADVISE_START:
    case ACTION_ADVISE_REJOIN:
    case ACTION_ADVISE_RESTORE:
        break;
    }
    UNREACHABLE();
}

int startup_decide(struct node *node, struct err *err)
{
    struct disk *disk = node->env->disk;
    const char *dir = node->config->data_dir;
    struct inspection *found;
    struct disk_file *lock;
    int rc = inspection_lock(disk, dir, &lock, err);

    if (rc != 0) {
        return rc;
    }
    found = inspection_new(disk, dir,
                           (struct inspection_hints){node->config, node->trust.peers});
    if (lock != NULL) {
        disk->ops->close(lock);
    }
    rc = act(node, found, err);
    inspection_free(found);
    return rc;
}
