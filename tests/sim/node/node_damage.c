/* Damage to the state of a simulated member; declared in node_cluster.h. */
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "kv/kv_private.h"
#include "node/node_parts.h"
#include "tests/sim/node/node_cluster.h"
#include "tests/sim/world/sim_rpc.h"

/* Only if all others are whole: then one of them has all that was ever acknowledged. */
static bool may_harm(const struct node_member *member)
{
    const struct node_cluster *cluster = member->cluster;

    if (cluster->changes) {
        return member->expendable && member->node == NULL;
    }
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        const struct node_member *other = &cluster->members[i];

        if (other != member && (other->harmed || other->needs_state)) {
            return false;
        }
    }
    return cluster->n_members > 1 && member->node == NULL;
}

#define NAMES_MAX 4

struct state_files {
    char names[NAMES_MAX][32];
    size_t n;
};

static bool note_name(void *owner, const char *name)
{
    struct state_files *files = owner;

    if (strncmp(name, "state-", 6) == 0 && files->n < NAMES_MAX &&
        strlen(name) < sizeof(files->names[0])) {
        strcpy(files->names[files->n++], name);
    }
    return true;
}

static struct state_files list_files(struct node_member *member)
{
    struct disk *disk = sim_disk_as_disk(member->disk);
    struct state_files files = {.n = 0};

    disk->ops->list(disk, member->config.data_dir, note_name, &files);
    return files;
}

static bool delete_state(struct node_member *member)
{
    struct disk *disk = sim_disk_as_disk(member->disk);
    struct state_files files = list_files(member);

    for (size_t i = 0; i < files.n; i++) {
        char *path = mem_printf("%s/%s", member->config.data_dir, files.names[i]);

        disk->ops->unlink(disk, path);
        free(path);
    }
    disk->ops->sync_dir(disk, member->config.data_dir);
    member->harmed |= files.n > 0;
    return files.n > 0;
}

bool node_member_lose_state(struct node_member *member)
{
    return may_harm(member) && delete_state(member);
}

bool node_member_rot(struct node_member *member, struct sim_rng *rng)
{
    struct state_files files;

    if (!may_harm(member)) {
        return false;
    }
    files = list_files(member);
    for (size_t i = 0; i < files.n; i++) {
        char *path = mem_printf("%s/%s", member->config.data_dir, files.names[i]);
        uint64_t size = sim_disk_file_size(member->disk, path);

        for (uint64_t n = size > 0 ? sim_rng_between(rng, 0, 3) : 0; n > 0; n--) {
            sim_disk_flip(member->disk, path, sim_rng_between(rng, 0, size - 1),
                          (uint8_t)(1u << sim_rng_between(rng, 0, 7)));
            member->harmed = member->rotten = true;
        }
        free(path);
    }
    return member->rotten;
}

bool node_member_diverge(struct node_member *member)
{
    const struct node_cluster *cluster = member->cluster;

    for (uint32_t i = 0; i < cluster->n_members; i++) {
        const struct node_member *other = &cluster->members[i];

        if (other->harmed || other->needs_state || other->diverged) {
            return false;
        }
    }
    if (cluster->changes || cluster->n_members < 3 || !node_member_is_up(member) ||
        !kv_is_whole(member->node->kv)) {
        return false;
    }
    member->node->kv->meta.state_sum ^= 1;
    sim_rpc_expect_corruption(true);
    member->diverged = member->harmed = member->rotten = true;
    return true;
}

/* Some members need a snapshot, and all others have stopped serving and refuse one. */
static bool is_tied(const struct node_cluster *cluster)
{
    bool is_needed = false;

    for (uint32_t i = 0; i < cluster->n_members; i++) {
        const struct node_member *member = &cluster->members[i];

        if (!node_member_is_up(member)) {
            return false;
        }
        if (node_member_needs_snapshot(member)) {
            is_needed = true;
        } else if (!state_check_stops(&member->node->state_check)) {
            return false;
        }
    }
    return is_needed;
}

void node_cluster_break_tie(struct node_cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        struct node_member *member = &cluster->members[i];

        if (member->diverged && member->harmed && is_tied(cluster) &&
            kv_applied_index(member->node->kv) > 0) {
            node_member_kill(member, false, false);
            delete_state(member);
            node_member_start(member);
        }
    }
}
