/* Both files hold cluster IDs in hexadecimal, one per line. `dropped-CLUSTER` has the
 * cluster that this member has yielded to; its name voids it after --force-new-cluster.
 * `outlived` has those that it never yields to. */
#include "node/membership/yield.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/cluster_version.h"
#include "base/injected.h"
#include "base/log.h"
#include "base/mem.h"
#include "node/config/config_trust.h"
#include "node/datadir/atomic_file.h"
#include "node/node_parts.h"

#define OUTLIVED_FILE "outlived"
#define NAME_SIZE     32
#define RETRY_MS      1000
#define LOG_MS        60000

struct yield_job {
    struct env_job job;
    struct node *node;
    char name[NAME_SIZE];
    char text[SMALLFILE_MAX];
    int rc;
    struct err err;
};

/* ---- the files ---- */

static void write_file(struct env_job *job)
{
    struct yield_job *work = container_of(job, struct yield_job, job);
    const struct node *node = work->node;

    work->rc = atomic_file_replace(node->env->disk, node->config->trust_dir, work->name,
                                   work->text, &work->err);
}

static void on_written(struct env_job *job)
{
    struct yield_job *work = container_of(job, struct yield_job, job);
    struct yield *yield = &work->node->yield;

    if (work->rc != 0 && !yield->has_failed) {
        log_error("yield-unwritten",
                  "cannot record whether this member yields to a recovered cluster, so a "
                  "restart would forget that; retrying",
                  LOG_TEXT("error", work->err.text));
    }
    yield->has_failed = work->rc != 0;
    yield->is_unsaved |= yield->has_failed;
    yield->retry_ms = yield->has_failed ? env_mono_ms(work->node->env) + RETRY_MS : 0;
    yield->job = NULL;
    free(work);
}

static void save(struct node *node)
{
    struct yield *yield = &node->yield;
    struct yield_job *work = mem_zero(sizeof(*work));
    size_t len = 0;

    work->job = (struct env_job){.run = write_file, .done = on_written};
    work->node = node;
    if (yield->has_yielded) {
        snprintf(work->name, NAME_SIZE, TRUST_DROPPED_FORMAT, node->members.cluster_id);
        snprintf(work->text, SMALLFILE_MAX, "%016" PRIx64 "\n", yield->successor);
    } else {
        snprintf(work->name, NAME_SIZE, OUTLIVED_FILE);
        for (size_t i = 0; i < yield->n_outlived; i++) {
            len += (size_t)snprintf(work->text + len, SMALLFILE_MAX - len,
                                    "%016" PRIx64 "\n", yield->outlived[i]);
        }
    }
    yield->is_unsaved = false;
    yield->job = work;
    env_submit(node->env, ENV_LANE_WORK, &work->job);
}

static void add_outlived(struct yield *yield, uint64_t cluster_id)
{
    if (yield->n_outlived == YIELD_OUTLIVED_MAX) {
        yield->n_outlived--;
        memmove(yield->outlived, yield->outlived + 1,
                yield->n_outlived * sizeof(yield->outlived[0]));
    }
    yield->outlived[yield->n_outlived++] = cluster_id;
}

static int load_outlived(struct node *node, struct err *err)
{
    char text[SMALLFILE_MAX];
    char *at = text;
    int rc = atomic_file_read(node->env->disk, node->config->trust_dir, OUTLIVED_FILE,
                              text, err);

    for (uint64_t id; rc == 0 && (id = strtoull(at, &at, 16)) != 0;) {
        add_outlived(&node->yield, id);
    }
    return rc == ERR_NOT_FOUND ? 0 : rc;
}

/* ---- the decision ---- */

static void withdraw(struct node *node, uint64_t successor)
{
    node->yield.has_yielded = true;
    node->yield.successor = successor;
    node->yield.log_ms = 0;
    peers_withdraw(node->peers);
}

static bool has_outlived(const struct yield *yield, uint64_t cluster_id)
{
    for (size_t i = 0; i < yield->n_outlived; i++) {
        if (yield->outlived[i] == cluster_id) {
            return true;
        }
    }
    return false;
}

static bool has_majority(const struct node *node)
{
    return peers_voters_here(node->peers) >= membership_quorum(&node->members);
}

/* Raft remembers a leader for an election timeout after the links to it have closed. */
static bool has_leader(const struct node *node)
{
    return node->status.role == RAFTLOG_LEADER
               ? has_majority(node)
               : peers_up_since(node->peers, node->status.leader) != 0;
}

/* Beside a connected majority, an election may only be slow. A lost quorum stays lost
 * until there is a leader, even if a majority has reconnected. */
static void track_leader(struct node *node, uint64_t now_ms)
{
    if (node->status.leader != 0) {
        node->yield.has_had_leader = true;
    } else if (readiness_is_alone(node, now_ms) && !has_majority(node)) {
        node->yield.has_had_leader = false;
    }
}

/* Such a cluster may have outlived the recovery under a kvd that did not record that.
 * No managed cluster is older than version 8: that state is a new member's, or has lost
 * its first entries in a crash. */
static bool predates_yielding(const struct node *node)
{
    uint32_t version = kv_cluster_version(node->kv);

    return version >= CLUSTER_VERSION_8 && version < CLUSTER_VERSION_10;
}

static bool must_yield(const struct node *node)
{
    return !predates_yielding(node) && (!node->yield.has_had_leader ||
                                        INJECTED(node->yield.plants, YIELD_PLANT_HASTY));
}

static void decide(struct node *node, uint64_t cluster_id)
{
    struct yield *yield = &node->yield;

    if (has_leader(node)) {
        add_outlived(yield, cluster_id);
        yield->is_unsaved = !INJECTED(yield->plants, YIELD_PLANT_FORGETS_OUTLIVED);
    } else if (must_yield(node)) {
        withdraw(node, cluster_id);
        yield->is_unsaved = !INJECTED(yield->plants, YIELD_PLANT_FORGETS_YIELD);
    }
}

static void log_decision(struct node *node, uint64_t proof, uint64_t now_ms)
{
    struct yield *yield = &node->yield;

    if (yield->has_yielded) {
        log_error("member-yielded",
                  "a recovery dropped this member, so it no longer takes part in its old "
                  "cluster; its files are kept. Run kvd join here, with a token from "
                  "kvctl invite. If the recovery was a mistake, stop the recovered "
                  "cluster and all old members but one, and run kvd init --from-survivor "
                  "there",
                  LOG_HEX("cluster", node->members.cluster_id),
                  LOG_HEX("recovered_cluster", yield->successor));
    } else if (has_outlived(yield, proof)) {
        log_error("second-cluster",
                  "a recovery dropped this member while its cluster had a leader, so "
                  "both clusters can serve and grant the same locks. Stop the members of "
                  "one, and run kvd join on each",
                  LOG_HEX("cluster", node->members.cluster_id),
                  LOG_HEX("recovered_cluster", proof));
    } else {
        return;
    }
    yield->log_ms = now_ms + LOG_MS;
}

/* ---- public ---- */

int yield_open(struct node *node, struct err *err)
{
    char name[NAME_SIZE];
    char text[SMALLFILE_MAX];
    int rc;

    if (node->trust.peers == NULL) {
        return 0;
    }
    snprintf(name, sizeof(name), TRUST_DROPPED_FORMAT, node->members.cluster_id);
    rc = atomic_file_read(node->env->disk, node->config->trust_dir, name, text, err);
    if (rc == 0) {
        withdraw(node, strtoull(text, NULL, 16));
    }
    return rc == ERR_NOT_FOUND ? load_outlived(node, err) : rc;
}

/* A test copy lists no former members. A new member that has no state yet cannot know
 * whether it belongs to one. */
bool yield_is_demanded(const struct node *node)
{
    struct arena arena = {.max = 4 * MIB};
    const Kvd__Command__Recoveries *list = kv_recoveries(node->kv, &arena);
    bool replaces = list->n_items > 0 && list->items[list->n_items - 1]->n_members > 0;

    arena_close(&arena);
    return replaces || INJECTED(node->yield.plants, YIELD_PLANT_COPY_REPLACES);
}

/* A cluster that it has outlived must not hide another one's proof. */
void yield_note_proof(struct yield *yield, uint64_t cluster_id)
{
    if ((yield->proof == 0 || !has_outlived(yield, cluster_id)) &&
        !INJECTED(yield->plants, YIELD_PLANT_IGNORES_PROOF)) {
        yield->proof = cluster_id;
    }
}

void yield_turn(struct node *node, uint64_t now_ms)
{
    struct yield *yield = &node->yield;
    uint64_t proof = yield->proof;

    yield->proof = 0;
    track_leader(node, now_ms);
    if (proof != 0 && !has_outlived(yield, proof)) {
        decide(node, proof);
    }
    if (now_ms >= yield->log_ms) {
        log_decision(node, proof, now_ms);
    }
    if (yield->is_unsaved && yield->job == NULL && now_ms >= yield->retry_ms) {
        save(node);
    }
}

bool yield_idle(const struct yield *yield)
{
    return yield->job == NULL;
}
