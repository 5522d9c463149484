#include "node/health/quota_notice.h"

#include <stdio.h>

#include "base/log.h"
#include "node/node_parts.h"

/* The usage at which the warning is logged, and below which it is rearmed. */
#define WARN_BYTES(quota)  ((quota) / 5 * 4)
#define REARM_BYTES(quota) ((quota) / 10 * 7)

#define TEXT_MAX (KV_USAGE_PREFIXES * (sizeof(((struct kv_prefix *)0)->name) + 8))

/* "/registry/pods/ 61%, status 20%" */
static void list_prefixes(const struct kv_usage *usage, char text[TEXT_MAX])
{
    struct kv_prefix prefixes[KV_USAGE_PREFIXES];
    size_t n = kv_usage_top(usage, prefixes);
    size_t len = 0;

    text[0] = '\0';
    for (size_t i = 0; i < n; i++) {
        len += (size_t)snprintf(text + len, TEXT_MAX - len, "%s%s %u%%",
                                i > 0 ? ", " : "", prefixes[i].name, prefixes[i].percent);
    }
}

static void warn(const struct node *node)
{
    const struct kv_stats *stats = &node->upkeep.stats;
    char largest[TEXT_MAX];

    list_prefixes(node->quota_notice.usage, largest);
    log_warn("quota-near",
             "the database is approaching its quota, at which puts are rejected. Delete "
             "keys, keep less history, or raise --quota-backend-bytes",
             LOG_TEXT("largest", largest), LOG_INT("used_bytes", stats->db_bytes_in_use),
             LOG_INT("quota_bytes", node->config->quota_bytes),
             LOG_UINT("keys", stats->keys),
             LOG_UINT("old_versions", stats->versions - stats->keys));
}

bool quota_notice_turn(struct node *node)
{
    struct quota_notice *warning = &node->quota_notice;
    int64_t quota = node->config->quota_bytes;
    int64_t used = node->upkeep.stats.db_bytes_in_use;

    if (warning->usage != NULL) {
        if (!kv_usage_step(warning->usage)) {
            return true;
        }
        warn(node);
        quota_notice_close(warning);
    } else if (quota > 0 && !warning->near && used >= WARN_BYTES(quota)) {
        warning->near = true;
        warning->usage = kv_usage_begin(node->kv);
        return true;
    } else if (used < REARM_BYTES(quota)) {
        warning->near = false;
    }
    return false;
}

void quota_notice_close(struct quota_notice *warning)
{
    kv_usage_close(warning->usage);
    warning->usage = NULL;
}
