#include "node/rpc/renewal_cover.h"

#include "base/injected.h"
#include "base/minmax.h"
#include "base/rare_path.h"
#include "node/node_parts.h"
#include "node/peer/peer_timeouts.h"
#include "node/rpc/renewals_private.h"
#include "raftlog/lease_bugs.h"

#define SLOW_MS     500 /* a command that takes longer starts the reads */
#define READ_MS     50  /* between the starts of two reads */
#define ROUNDING_MS 2   /* this member's clock and the leader's both drop fractions */

static bool has_bug(const struct node *node, enum lease_bug bug)
{
    return INJECTED(node->cover.bugs, bug);
}

/* ---- the rule ---- */

static uint64_t left_ms_of(const struct node *node, const struct renewal *item)
{
    return kv_lease_left_ms(node->kv, renewal_id(item), node->cover.cluster_ms);
}

static bool lasts(const struct node *node, const struct renewal *item, uint64_t left_ms)
{
    uint64_t promised_ms = item->heard_ms + (uint64_t)item->ttl * 1000 + ROUNDING_MS;

    return left_ms > 0 && (node->cover.read_ms + left_ms >= promised_ms ||
                           has_bug(node, LEASE_BUG_HASTY_COVER));
}

/* Whether the answer is known. Only a read that began after the arrival reflects every
 * earlier grant and revocation. Permissions can be costly to check, so that happens at
 * the first read, and again just before the answer. */
static bool cover(const struct node *node, struct renewal *item)
{
    uint64_t left_ms;

    if (item->is_known || item->heard_ms >= node->cover.read_ms) {
        return item->is_known;
    }
    left_ms = left_ms_of(node, item);
    if (item->ttl > 0 && left_ms > 0 && !lasts(node, item, left_ms)) {
        return false;
    }
    item->ttl = kv_lease_try_renewal(node->kv, renewal_id(item), item->by);
    if (has_bug(node, LEASE_BUG_COVER_IGNORES_REFUSAL) && item->ttl <= 0) {
        item->ttl = (int64_t)left_ms / 1000;
    }
    item->is_known = item->ttl <= 0 || lasts(node, item, left_ms);
    return item->is_known;
}

/* Answers keep their order, so only the front of each line is examined. */
static void answer_covered(const struct node *node, const struct list *batches)
{
    LIST_FOREACH (pos, batches) {
        struct renew_batch *batch = container_of(pos, struct renew_batch, place);

        for (size_t i = 0; i < batch->n && batch->left > 1; i++) {
            struct renewal *item = &batch->items[i];
            struct renewal_line *line = item->line;

            if (line == NULL || line->first != item || !cover(node, item)) {
                continue;
            }
            RARE_PATH("a renewal is answered before its command commits");
            while (item != NULL && cover(node, item)) {
                item = item->next;
            }
            line->events->known(line->owner);
        }
    }
}

/* ---- commands that have timed out ---- */

/* How long the renewal must wait in all while cluster time is paused. */
static uint64_t wait_ms_of(const struct node *node, const struct renewal *item)
{
    uint64_t ttl_ms = (uint64_t)i64_max(item->ttl, 0) * 1000;

    return ttl_ms - u64_min(left_ms_of(node, item), ttl_ms);
}

/* A repeated renewal waits from the start. This one must keep waiting if the repeat would
 * leave its holder less than the two timeouts that put a lease at risk (rpc_lease.c). The
 * holder does not see that cluster time is paused, so the stall counts against it. An
 * answer after the lease's remaining time would come too late in any case. */
static bool must_wait(const struct node *node, const struct renewal *item,
                      uint64_t now_ms)
{
    uint64_t left_ms = left_ms_of(node, item);
    uint64_t wait_ms = wait_ms_of(node, item);
    uint64_t stalled_ms = now_ms - node->availability.uncommitted_since_ms;

    return item->ttl > 0 && wait_ms < left_ms &&
           left_ms < stalled_ms + wait_ms + 2 * proposals_timeout_ms(node->proposals) &&
           !has_bug(node, LEASE_BUG_OVERDUE_FAILS);
}

/* A failure ends the whole stream, so renewals that need no more time than one that
 * must keep waiting do so too. */
static void spare_shorter_waits(const struct node *node, struct renewal_line *line,
                                uint64_t now_ms)
{
    uint64_t longest_ms = 0;

    for (struct renewal *item = line->first; item != NULL; item = item->next) {
        (void)cover(node, item); /* learns its TTL */
        if (must_wait(node, item, now_ms)) {
            longest_ms = u64_max(longest_ms, wait_ms_of(node, item));
        }
    }
    for (struct renewal *item = line->first; item != NULL; item = item->next) {
        item->is_spared |=
            item->ttl > 0 && longest_ms > 0 && wait_ms_of(node, item) <= longest_ms;
    }
}

static void end_lines_that_need_not_wait(const struct node *node,
                                         struct renew_batch *batch, uint64_t now_ms)
{
    for (size_t i = 0; i < batch->n; i++) {
        struct renewal *item = &batch->items[i];

        if (item->line == NULL || cover(node, item)) {
            continue;
        }
        item->is_spared |= must_wait(node, item, now_ms);
        if (!item->is_spared) {
            spare_shorter_waits(node, item->line, now_ms);
        }
        RARE_PATH_IF(item->is_spared, "a renewal outlasts the timeout of its command");
        if (!item->is_spared) {
            item->line->events->failed(item->line->owner, API_TIMEOUT);
        }
    }
}

/* The wait ends if the reads fail, or after another timeout of cluster time: the command
 * was then lost, and no pause will cover the renewal. */
static void judge_overdue(struct node *node, bool is_readable, uint64_t now_ms)
{
    const struct renewal_cover *cover = &node->cover;
    uint64_t silence_ms = peer_silence_limit_ms(node->config->election_ms);
    bool has_reads = cover->cluster_ms != 0 && now_ms < cover->read_ms + silence_ms;

    LIST_FOREACH_SAFE (pos, &node->renewals.overdue) {
        struct renew_batch *batch = container_of(pos, struct renew_batch, place);

        if (batch->limit_cluster_ms == 0 && has_reads && is_readable) {
            batch->limit_cluster_ms =
                cover->cluster_ms + proposals_timeout_ms(node->proposals);
            end_lines_that_need_not_wait(node, batch, now_ms);
        }
        if (batch->left == 1 || !has_reads ||
            cover->cluster_ms >= batch->limit_cluster_ms) {
            renew_batch_fail(batch, API_TIMEOUT);
        }
    }
}

/* ---- the reads ---- */

static void on_read(struct raftlog_read *read, int rc)
{
    struct renewal_cover *cover = container_of(read, struct renewal_cover, read);

    cover->is_reading = false;
    if (rc == 0 && read->cluster_ms != 0) {
        cover->read_ms = cover->asked_ms;
        cover->cluster_ms = read->cluster_ms;
        cover->is_unused = true;
    }
}

static uint64_t next_read_ms(const struct node *node)
{
    const struct renewals *renewals = &node->renewals;
    uint64_t slow_ms = UINT64_MAX;

    if (!list_empty(&renewals->overdue)) {
        slow_ms = 0;
    } else if (!list_empty(&renewals->submitted)) {
        slow_ms = container_of(renewals->submitted.next, struct renew_batch, place)
                      ->op.submitted_ms +
                  SLOW_MS;
    }
    return node->cover.is_reading || has_bug(node, LEASE_BUG_NO_COVER)
               ? UINT64_MAX
               : u64_max(slow_ms, node->cover.asked_ms + READ_MS);
}

uint64_t renewal_cover_deadline_ms(const struct node *node)
{
    uint64_t silent_ms =
        node->cover.read_ms + peer_silence_limit_ms(node->config->election_ms);

    return u64_min(next_read_ms(node),
                   list_empty(&node->renewals.overdue) ? UINT64_MAX : silent_ms);
}

/* A half-applied command, or a state that differs from the majority's, proves nothing. */
static bool is_readable(const struct node *node)
{
    return kv_is_whole(node->kv) && !state_check_stops(&node->state_check);
}

void renewal_cover_turn(struct node *node, uint64_t now_ms)
{
    struct renewal_cover *cover = &node->cover;

    if (cover->is_unused && is_readable(node)) {
        cover->is_unused = false;
        answer_covered(node, &node->renewals.overdue);
        answer_covered(node, &node->renewals.submitted);
    }
    if (!list_empty(&node->renewals.overdue)) {
        judge_overdue(node, is_readable(node), now_ms);
    }
    if (now_ms >= next_read_ms(node)) {
        cover->read = (struct raftlog_read){.done = on_read};
        cover->asked_ms = now_ms;
        cover->is_reading = true;
        raftlog_read(node->log, &cover->read);
    }
}
