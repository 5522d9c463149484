/* A member that wants to rewrite announces it, listens for two heartbeats, and starts
 * unless another member is running or has announced with a lower ID. Announcements are
 * repeated every second and lapse, so a failed member blocks nobody. Neither does one
 * that reports disk trouble or has used up its turn. Taking turns only protects latency:
 * overlapping rewrites are safe.
 *
 * A rewrite that lacks disk space or fails leaves the old database in use. It is logged,
 * reported to waiting clients and, if it was automatic, tried again later. */
#include "node/maintenance/defrag.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/minmax.h"
#include "base/rare_path.h"
#include "kv/rewrite.h"
#include "node/node_parts.h"
#include "peer.pb-c.h"

#define WASTE_MIN   ((int64_t)(4 * MIB))
#define WASTE_SHARE 4 /* of the file */
#define SPARE_FILES 4 /* free space for a backup, a rewrite and growth */
#define SLICE_BYTES ((int64_t)(256 * KIB))

#define LISTEN_HEARTBEATS 2
#define TELL_MS           1000
#define LAPSE_MS          3000
#define TURN_MS           30000 /* the longest wait for one other member */
#define COMPACTION_MS     60000 /* a rewrite waits this long for compaction to finish */
#define COPY_MS           20000 /* a snapshot copy waits this long for a rewrite */
#define REST_FACTOR       4     /* times the duration of the last rewrite */
#define REST_MS           1000
#define RETRY_MS          5000 /* after a failure; doubles with each further one */
#define RETRY_DOUBLINGS   7
#define WARN_MS           600000

void defrag_init(struct defrag *defrag)
{
    *defrag = (struct defrag){.waste_min = WASTE_MIN, .slice_bytes = SLICE_BYTES};
}

/* ---- taking turns ---- */

static void tell(struct node *node, uint64_t now_ms)
{
    Kvd__Peer__Fitness frame = KVD__PEER__FITNESS__INIT;

    frame.lacks = node->disk_health.lacks;
    frame.defrag_phase = node->defrag.phase;
    node->defrag.must_tell = false;
    node->defrag.tell_ms = now_ms + TELL_MS;
    peers_send_all(node->peers, LINK_FITNESS, &frame.base);
}

static void move_to(struct node *node, enum defrag_phase phase, uint64_t now_ms)
{
    if (node->defrag.phase != phase) {
        node->defrag.phase = phase;
        node->defrag.phase_ms = now_ms;
        node->defrag.must_tell = true;
    }
}

void defrag_heard(struct node *node, uint64_t member, uint32_t phase)
{
    const struct member *from = membership_find(&node->members, member);
    uint64_t now_ms = env_mono_ms(node->env);
    struct defrag_peer *peer;

    if (from == NULL) {
        return;
    }
    peer = &node->defrag.peers[from->place];
    if (phase != peer->phase) {
        peer->since_ms = now_ms;
    }
    peer->phase = phase;
    peer->lapses_ms = now_ms + LAPSE_MS;
}

static bool another_goes_first(const struct node *node, uint64_t now_ms)
{
    for (size_t i = 0; i < node->members.n; i++) {
        const struct member *member = &node->members.items[i];
        const struct defrag_peer *peer = &node->defrag.peers[member->place];

        if (peer->phase != DEFRAG_IDLE && now_ms < peer->lapses_ms &&
            now_ms < peer->since_ms + TURN_MS &&
            !disk_health_declines(node, member->id) &&
            (peer->phase != DEFRAG_ANNOUNCED || node->defrag.phase == DEFRAG_IDLE ||
             member->id < node->members.self)) {
            return true;
        }
    }
    return false;
}

static uint64_t start_ms(const struct node *node)
{
    uint64_t listen_ms = LISTEN_HEARTBEATS * (uint64_t)node->config->heartbeat_ms;

    return node->defrag.phase_ms + (node->members.n > 1 ? listen_ms : 0);
}

/* ---- whether to rewrite ---- */

static bool exceeds_rows(const struct defrag *defrag, const struct kv_footprint *size)
{
    return size->file_bytes >= 2 * size->row_bytes + defrag->waste_min;
}

static bool is_bloated(const struct defrag *defrag, const struct kv_footprint *size)
{
    int64_t waste = size->file_bytes - size->packed_bytes;

    return waste >= defrag->waste_min &&
           (waste >= size->file_bytes / WASTE_SHARE || exceeds_rows(defrag, size));
}

static int64_t reserve_bytes(const struct node *node)
{
    return (int64_t)(STATE_SPACE_RESERVE + node->status.segment_bytes) +
           i64_max(node->upkeep.stats.db_bytes_due, 0) + node->upkeep.stats.refused_bytes;
}

int64_t defrag_ample_file_bytes(const struct node *node, int64_t free_bytes)
{
    return (i64_max(free_bytes, 0) - reserve_bytes(node)) / SPARE_FILES;
}

/* Keeps the free space above the level at which the disk counts as full. */
static int check_space(const struct node *node, int64_t bytes, struct err *err)
{
    int64_t reserve = reserve_bytes(node);
    int64_t need = node->defrag.phase == DEFRAG_RUNNING
                       ? reserve - (int64_t)DISK_RESERVE / 2
                       : reserve + bytes;

    if (node->disk_health.space >= need) {
        return 0;
    }
    return err_set(err, ERR_FULL,
                   "%s: %" PRId64 " MiB are free, but rewriting the database needs "
                   "%" PRId64 " MiB; free some disk space",
                   node->dir.path, node->disk_health.space / (int64_t)MIB,
                   (reserve + bytes) / (int64_t)MIB + 1);
}

/* Later writes reuse the pages that a compaction has freed, so an early rewrite is often
 * wasted. The file may stay up to half unused, but only within the quota, which bounds
 * its documented size, and while the disk has ample space. */
static bool can_postpone(const struct node *node, const struct kv_footprint *size)
{
    int64_t quota = node->config->quota_bytes;

    return size->file_bytes < 2 * size->packed_bytes &&
           !exceeds_rows(&node->defrag, size) &&
           (quota == 0 || size->file_bytes < quota) &&
           size->file_bytes <= defrag_ample_file_bytes(node, node->disk_health.space);
}

static bool is_due(const struct node *node, const struct kv_footprint *size)
{
    return is_bloated(&node->defrag, size) &&
           (node->defrag.phase == DEFRAG_RUNNING || !can_postpone(node, size));
}

static int check_member(const struct node *node, struct err *err)
{
    if (node->state == NODE_STOPPING) {
        return err_set(err, ERR_REFUSED, "this member is stopping");
    }
    if (snapshot_install_needed(node) || state_check_stops(&node->state_check)) {
        return err_set(err, ERR_REFUSED,
                       "this member's database is outdated or damaged and must be "
                       "replaced");
    }
    return 0;
}

/* ---- one attempt ---- */

static void note_failure(struct node *node, const struct err *why)
{
    node->defrag.failure = *why;
    metrics_add(&node->metrics, METRIC_REWRITES_FAILED, 1);
    log_warn("rewrite-failed",
             "could not rewrite the database to reclaim disk space; the old file remains "
             "in use",
             LOG_TEXT("why", why->text));
}

/* On the storage thread. Nothing that it reads changes during a rewrite. */
static int activate(void *owner, struct err *err)
{
    const struct node *node = owner;

    return current_replace(&node->defrag.next, node->env->disk, node->dir.path, err);
}

static void on_done(void *owner, const struct err *result)
{
    struct node *node = owner;
    struct defrag *defrag = &node->defrag;
    uint64_t now_ms = env_mono_ms(node->env);
    uint64_t took_ms = now_ms - defrag->phase_ms;
    uint64_t retry_ms = (uint64_t)RETRY_MS
                        << u64_min(defrag->n_ended - defrag->succeeded, RETRY_DOUBLINGS);

    defrag->n_ended = defrag->n_begun;
    defrag->wanted_ms = 0;
    defrag->rests_ms =
        now_ms + REST_FACTOR * took_ms + (result->code == 0 ? REST_MS : retry_ms);
    move_to(node, DEFRAG_IDLE, now_ms);
    if (result->code != 0) {
        RARE_PATH("a rewrite is abandoned");
        note_failure(node, result);
        if (result->code == ERR_CORRUPT) {
            state_check_set_corrupt(&node->state_check);
        }
        return;
    }
    defrag->succeeded = defrag->n_ended;
    datadir_adopt(&node->dir, &defrag->next);
    kv_get_stats(node->kv, &node->upkeep.stats);
    snapshot_source_outdate(&node->snapshot_install.copy);
    metrics_add(&node->metrics, METRIC_REWRITES, 1);
    log_info("rewrite-finished", "rewrote the database",
             LOG_TEXT("database", node->dir.state_path),
             LOG_INT("old_bytes", defrag->old_bytes),
             LOG_INT("bytes", kv_footprint(node->kv).file_bytes),
             LOG_UINT("ms", took_ms));
}

static void begin(struct node *node, const struct kv_footprint *size, uint64_t now_ms)
{
    struct defrag *defrag = &node->defrag;
    unsigned number = datadir_next_state(&node->dir);
    char *path = datadir_state_path(&node->dir, number);
    const struct kv_rewrite how = {
        .path = path,
        .activate = activate,
        .remove = discard_files,
        .done = on_done,
        .owner = node,
        .slice_bytes = defrag->slice_bytes,
    };

    defrag->next = node->dir.current; /* with the seed, which the Raft log may need */
    defrag->next.number = number;
    defrag->old_bytes = size->file_bytes;
    defrag->n_begun++;
    move_to(node, DEFRAG_RUNNING, now_ms);
    log_info("rewrite-started", "rewriting the database to reclaim disk space",
             LOG_TEXT("reason",
                      defrag->requested >= defrag->n_begun ? "request" : "automatic"),
             LOG_INT("bytes", size->file_bytes),
             LOG_INT("expected_bytes", size->packed_bytes));
    kv_rewrite_begin(node->kv, &how);
    free(path);
}

/* A requested rewrite fails immediately. An automatic one waits and logs warnings. */
static void decline(struct node *node, const struct err *why, uint64_t now_ms)
{
    struct defrag *defrag = &node->defrag;

    if (defrag->requested > defrag->n_begun) {
        defrag->n_ended = ++defrag->n_begun;
        note_failure(node, why);
        node->env->ops->wake(node->env);
    } else if (why->code == ERR_FULL && now_ms >= defrag->warn_ms) {
        defrag->warn_ms = now_ms + WARN_MS;
        note_failure(node, why);
    }
}

/* Returns whether a rewrite is wanted and possible. */
static bool try_to_begin(struct node *node, const struct kv_footprint *size,
                         bool is_urgent, uint64_t now_ms)
{
    struct defrag *defrag = &node->defrag;
    bool rests =
        now_ms < defrag->rests_ms && (!is_urgent || defrag->succeeded != defrag->n_ended);
    bool wanted = defrag->requested > defrag->n_begun ||
                  (node->state == NODE_SERVING && !rests && is_due(node, size));
    struct err why;

    if (wanted && (check_member(node, &why) != 0 ||
                   check_space(node, size->packed_bytes, &why) != 0)) {
        decline(node, &why, now_ms);
        wanted = false;
    }
    if (!wanted || defrag->wanted_ms == 0) {
        defrag->wanted_ms = wanted ? now_ms : 0;
    }
    if (!wanted || another_goes_first(node, now_ms) ||
        (!kv_compaction_done(node->kv) && now_ms < defrag->wanted_ms + COMPACTION_MS)) {
        RARE_PATH_IF(wanted && another_goes_first(node, now_ms),
                     "a rewrite waits for that of another member");
        move_to(node, DEFRAG_IDLE, now_ms);
        return wanted;
    }
    move_to(node, DEFRAG_ANNOUNCED, now_ms);
    if (now_ms >= start_ms(node)) {
        begin(node, size, now_ms);
    }
    return true;
}

/* How much a compaction frees is known only when it has finished. */
static bool may_shrink_soon(const struct node *node, const struct kv_footprint *size)
{
    return !kv_compaction_done(node->kv) && size->file_bytes > node->defrag.waste_min &&
           (node->disk_health.lacks & DISK_FULL) == 0;
}

/* ---- public ---- */

void defrag_turn(struct node *node, uint64_t now_ms)
{
    struct defrag *defrag = &node->defrag;
    struct snapshot_source *copy = &node->snapshot_install.copy;
    const struct kv_footprint size = kv_footprint(node->kv);
    bool bloated = is_due(node, &size);
    bool compacts = may_shrink_soon(node, &size);
    bool copy_waits = (bloated || compacts) && copy->state == COPY_ASKED;
    bool is_coming = true;
    struct err why;

    if (bloated) {
        snapshot_source_outdate(copy);
    }
    if (defrag->phase != DEFRAG_RUNNING) {
        is_coming = try_to_begin(node, &size, copy_waits, now_ms);
    } else if (check_member(node, &why) != 0 ||
               check_space(node, size.packed_bytes, &why) != 0) {
        kv_rewrite_cancel(node->kv, &why);
    } else if (copy_waits) {
        kv_rewrite_hurry(node->kv);
    }
    /* Backups and snapshots copy the file, so they let it shrink first. */
    if (!copy_waits || defrag->copy_ms == 0) {
        defrag->copy_ms = copy_waits ? now_ms : 0;
    }
    copy->is_deferred =
        copy_waits && (is_coming || compacts) && now_ms < defrag->copy_ms + COPY_MS;
    if (defrag->must_tell ||
        (defrag->phase != DEFRAG_IDLE && now_ms >= defrag->tell_ms)) {
        tell(node, now_ms);
        node->env->ops->wake(node->env);
    }
}

uint64_t defrag_deadline_ms(const struct node *node)
{
    return node->defrag.phase == DEFRAG_ANNOUNCED ? start_ms(node) : UINT64_MAX;
}

uint64_t defrag_request(struct defrag *defrag)
{
    defrag->requested = defrag->n_begun + 1;
    return defrag->requested;
}

const struct err *defrag_result(const struct defrag *defrag, uint64_t ticket)
{
    static const struct err success;

    if (defrag->n_ended < ticket) {
        return NULL;
    }
    return defrag->succeeded >= ticket ? &success : &defrag->failure;
}
