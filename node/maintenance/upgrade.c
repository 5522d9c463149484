#include "node/maintenance/upgrade.h"

#include "api/cluster_version.h"
#include "base/log.h"
#include "node/config/config_value.h"
#include "node/node_parts.h"

#define RETRY_MS 1000

/* The highest version that all members support. A member that has not connected is
 * skipped if only_connected is set, and otherwise makes the result 0. */
static uint32_t common_version(const struct node *node, bool only_connected)
{
    uint32_t common = node->versions.max;

    for (size_t i = 0; i < node->members.n; i++) {
        uint64_t id = node->members.items[i].id;
        uint32_t version = peers_cluster_version(node->peers, id);

        if (id == node->members.self || (version == 0 && only_connected)) {
            continue;
        }
        common = version < common ? version : common;
    }
    return common;
}

uint32_t upgrade_version(const struct node *node)
{
    return common_version(node, false);
}

static void on_applied(struct own_command *own, enum api_status status)
{
    struct upgrade *upgrade = container_of(own, struct upgrade, own);

    upgrade->retry_ms = env_mono_ms(upgrade->env) + RETRY_MS;
    if (status != API_OK && status != API_STOPPED) {
        log_warn("cluster-version-raise-failed",
                 "could not raise the cluster version yet; retrying",
                 LOG_UINT("version", upgrade->raise.version),
                 LOG_TEXT("why", api_status_text(status)));
    }
}

void upgrade_init(struct upgrade *upgrade, struct env *env)
{
    *upgrade = (struct upgrade){.env = env};
    /* The command holds a copy of the members' names, which have no limit. */
    own_command_init(&upgrade->own, SIZE_MAX, on_applied);
}

static void fill_member(const struct member *member, struct arena *arena,
                        Kvd__Command__Member *out)
{
    kvd__command__member__init(out);
    out->id = member->id;
    out->name = arena_text(arena, member->name);
    out->n_peer_urls = member->peer_urls.n;
    out->peer_urls = config_urls_texts(&member->peer_urls, arena);
}

void upgrade_fill(const struct node *node, uint32_t version, struct arena *arena,
                  Kvd__Command__Raise *out)
{
    size_t n = node->members.n;
    Kvd__Command__Member *items = arena_alloc(arena, n * sizeof(items[0]));

    kvd__command__raise__init(out);
    out->version = version;
    out->n_members = n;
    out->members = arena_alloc(arena, n * sizeof(out->members[0]));
    for (size_t i = 0; i < n; i++) {
        fill_member(&node->members.items[i], arena, &items[i]);
        out->members[i] = &items[i];
    }
}

static void propose(struct node *node, uint32_t version)
{
    struct upgrade *upgrade = &node->upgrade;

    arena_reset(&upgrade->own.arena);
    upgrade_fill(node, version, &upgrade->own.arena, &upgrade->raise);
    upgrade->raise.founds = upgrade->is_new;
    own_command_submit(&upgrade->own, node->proposals, &upgrade->raise.base);
}

/* A managed cluster that was restored from an older backup serves no client, not even
 * kvctl upgrade finish, until it can list its keys. */
static uint64_t get_hold_ms(const struct node *node)
{
    return node->trust.peers != NULL && node->versions.cluster < CLUSTER_VERSION_8
               ? 0
               : node->config->upgrade_hold_ms;
}

static void track_hold(struct node *node, uint32_t version, uint64_t now_ms)
{
    struct upgrade *upgrade = &node->upgrade;

    if (version <= node->versions.cluster) {
        upgrade->since_ms = 0;
    } else if (upgrade->since_ms == 0) {
        upgrade->since_ms = now_ms;
        log_info("cluster-version-held",
                 "all members support a new cluster version; it will be raised later, "
                 "and a downgrade is possible until then",
                 LOG_UINT("version", version), LOG_UINT("in_ms", get_hold_ms(node)));
    }
}

void upgrade_continue(struct node *node, uint64_t now_ms)
{
    struct upgrade *upgrade = &node->upgrade;
    bool is_new =
        upgrade->is_new || (kv_revision(node->kv) == 1 && !kv_auth_enabled(node->kv));
    uint32_t version;

    node->versions.cluster = kv_cluster_version(node->kv);
    if (node->versions.cluster >= node->versions.max) {
        upgrade->since_ms = 0;
        return;
    }
    version = common_version(node, is_new);
    if (!is_new) {
        track_hold(node, version, now_ms);
    }
    if (node->status.role == RAFTLOG_LEADER && !upgrade->own.under_way &&
        now_ms >= upgrade->retry_ms && version > node->versions.cluster &&
        (is_new || now_ms >= upgrade->since_ms + get_hold_ms(node))) {
        upgrade->is_new = is_new;
        propose(node, version);
    }
}

uint64_t upgrade_deadline_ms(const struct node *node)
{
    const struct upgrade *upgrade = &node->upgrade;
    uint64_t due_ms = upgrade->since_ms + get_hold_ms(node);

    if (upgrade->since_ms == 0 || upgrade->own.under_way ||
        node->status.role != RAFTLOG_LEADER ||
        node->versions.cluster >= node->versions.max) {
        return UINT64_MAX;
    }
    return due_ms > upgrade->retry_ms ? due_ms : upgrade->retry_ms;
}

uint64_t upgrade_hold_ms(const struct node *node, uint64_t now_ms)
{
    uint64_t since_ms = node->upgrade.since_ms;
    uint64_t due_ms = since_ms + get_hold_ms(node);

    return since_ms != 0 && due_ms > now_ms ? due_ms - now_ms : 0;
}

void upgrade_close(struct upgrade *upgrade)
{
    own_command_close(&upgrade->own);
}
