/* After a history is lost, nothing records its last revision. A revision clock ticks
 * faster than a cluster writes, so the revision never exceeds it, even if it once
 * advanced to that clock. Advancing to the clock therefore passes every lost history,
 * however often the same backup is restored. A margin added on top would break that
 * bound, so one is used only if the clock is evidently wrong. The time is the entry's, so
 * all members compute the same revision.
 *
 * The clock of cluster version 7 stays below 10^14 until 2046, because Lua's cjson writes
 * only 14 digits. That of version 6 is the Unix time in microseconds. */
#include "kv/lineage.h"

#include <stdlib.h>
#include <string.h>

#include "api/bytes.h"
#include "api/cluster_version.h"
#include "base/check.h"
#include "base/log.h"
#include "kv/kv_private.h"
#include "kv/sqlite/hash.h"
#include "kv/trust/trust_apply.h"

#define MICROSECONDS_PER_MS 1000

/* ---- the row ---- */

bool lineage_load(struct kv *kv, struct slice bytes)
{
    Kvd__Command__Lineage *row =
        kvd__command__lineage__unpack(NULL, bytes.len, bytes.ptr);
    struct lineage *lineage = &kv->lineage;
    bool good = row != NULL && timelines_decode(&lineage->timelines, row->timelines) &&
                recoveries_load(&lineage->recoveries, api_slice(row->recoveries));

    if (good) {
        lineage->restored = row->restored;
        lineage->advances = row->advances;
        lineage->hash = hash_member(LINEAGE_ID, bytes);
    }
    if (row != NULL) {
        kvd__command__lineage__free_unpacked(row, NULL);
    }
    return good;
}

static void store(struct kv *kv)
{
    struct lineage *lineage = &kv->lineage;
    Kvd__Command__Lineage row = KVD__COMMAND__LINEAGE__INIT;
    struct arena arena = {.max = MIB};
    Kvd__V1__Timelines timelines;

    timelines_encode(&lineage->timelines, &arena, &timelines);
    row.timelines = &timelines;
    row.restored = lineage->restored;
    row.advances = lineage->advances;
    row.recoveries =
        api_bytes(slice_of(lineage->recoveries.bytes, lineage->recoveries.len));
    lineage->hash = members_write(kv, LINEAGE_ID, &row.base, lineage->hash);
    arena_close(&arena);
}

/* ---- timelines ---- */

static uint64_t new_id(const struct kv *kv)
{
    uint64_t state = hash_state(&kv->meta);

    return (state ^ (uint64_t)kv->wall_ms * UINT64_C(0x9e3779b97f4a7c15)) | 1;
}

static void begin_timeline(struct kv *kv, int64_t revision)
{
    struct timelines *list = &kv->lineage.timelines;
    const struct timeline line = {.id = new_id(kv),
                                  .index = kv->meta.applied_index,
                                  .term = kv->meta.applied_term,
                                  .cluster_ms = kv->meta.cluster_ms,
                                  .wall_ms = kv->wall_ms,
                                  .revision = revision};

    if (list->n == TIMELINES_MAX) {
        list->n--;
        memmove(list->items, list->items + 1, list->n * sizeof(line));
    }
    list->origin = list->n == 0 ? line.id : list->origin;
    list->items[list->n++] = line;
    store(kv);
}

static bool continues(const struct kv *kv, const struct timeline *line)
{
    int64_t expected_ms =
        line->wall_ms + (int64_t)(kv->meta.cluster_ms - line->cluster_ms);

    return line->term == kv->meta.applied_term &&
           llabs(kv->wall_ms - expected_ms) <= TIMELINE_STEP_MS;
}

/* ---- advancing the revision ---- */

/* Returns the revision clock for a history that reached `known`, or 0 if the clock is
 * behind that or absurdly far ahead. */
static int64_t read_clock(const struct kv *kv, int64_t known)
{
    int64_t ticks;

    if (kv->wall_ms <= 0 || kv->wall_ms >= KV_REVISION_EXACT / MICROSECONDS_PER_MS) {
        return 0;
    }
    if (kv->meta.version < CLUSTER_VERSION_7 || known >= REVISION_MICROSECONDS) {
        return kv->wall_ms > known / MICROSECONDS_PER_MS
                   ? kv->wall_ms * MICROSECONDS_PER_MS
                   : 0;
    }
    ticks = revision_clock(kv->wall_ms);
    return ticks >= known ? ticks : 0;
}

/* Returns the highest revision that a history which reached `known` can have issued. */
static int64_t past_lost_history(const struct kv *kv, int64_t known)
{
    int64_t clock = read_clock(kv, known);

    if (clock != 0) {
        return clock;
    }
    log_warn("revision-clock-unusable",
             "the leader's clock is wrong or the revision is ahead of it; advancing by a "
             "fixed margin, which a second recovery from the same state would repeat",
             LOG_INT("revision", known), LOG_INT("wall_ms", kv->wall_ms));
    return known + KV_REVISION_MARGIN;
}

/* Compaction tells every watcher, connected or not, that it must read the keys again. */
static void advance(struct kv *kv, int64_t revision, bool compact)
{
    int64_t before = kv->meta.revision;

    kv->meta.revision = revision;
    if (compact) {
        CHECK(compact_apply(kv, revision) == API_OK);
        watches_replaced(kv, before);
    }
    log_info("revision-advanced", "advanced the revision", LOG_INT("from", before),
             LOG_INT("to", revision));
}

enum api_status lineage_advance(struct kv *kv, const Kvd__Command__Command *command,
                                struct reply *reply, ProtobufCMessage **out)
{
    const Kvd__V1__AdvanceRevisionRequest *req = command->advance_revision;
    int64_t revision =
        req->revision > kv->meta.revision ? req->revision : kv->meta.revision;
    Kvd__V1__AdvanceRevisionResponse *res;

    if (kv->meta.version < CLUSTER_VERSION_6) {
        return API_NEEDS_VERSION_6;
    }
    if (req->revision < 0 || req->revision >= KV_REVISION_EXACT - KV_REVISION_MARGIN ||
        revision > KV_REVISION_MAX - KV_REVISION_MARGIN) {
        return API_REVISION_RANGE;
    }
    if (req->lost_history) {
        revision = past_lost_history(kv, revision);
        requests_expire_before(kv, kv->meta.applied_index);
    }
    if (req->lost_history && command->internal) { /* --force-new-cluster */
        trust_history_lost(kv);
        if (kv->meta.version >= CLUSTER_VERSION_8) {
            recoveries_add_forced(kv, command->clones);
            store(kv);
        }
    }
    if (revision > kv->meta.revision) {
        begin_timeline(kv, kv->meta.revision);
        advance(kv, revision, req->compact);
    }
    res = reply_message(reply, &kvd__v1__advance_revision_response__descriptor);
    if (res != NULL) {
        res->header = reply_header(reply, kv->meta.revision);
    }
    *out = (ProtobufCMessage *)res;
    return API_OK;
}

/* ---- events of the store ---- */

void lineage_note(struct kv *kv)
{
    struct lineage *lineage = &kv->lineage;
    const struct timeline *last = timelines_last(&lineage->timelines);
    int64_t restored = lineage->restored;
    bool advances = lineage->advances;

    if (kv->meta.version < CLUSTER_VERSION_6 ||
        (restored == 0 && last != NULL && continues(kv, last))) {
        return;
    }
    lineage->restored = 0;
    lineage->advances = false;
    if (restored != 0) {
        recoveries_set_time(kv);
    }
    begin_timeline(kv, restored != 0 ? restored : kv->meta.revision);
    if (advances) {
        advance(kv, past_lost_history(kv, kv->meta.revision), true);
    }
}

void lineage_restored(struct kv *kv, bool advances)
{
    struct lineage *lineage = &kv->lineage;

    lineage->restored = lineage->restored != 0 ? lineage->restored : kv->meta.revision;
    lineage->advances |= advances;
    store(kv);
}

const struct timelines *kv_timelines(const struct kv *kv)
{
    return &kv->lineage.timelines;
}

bool kv_is_just_restored(const struct kv *kv)
{
    return kv->lineage.restored != 0;
}

int64_t kv_restored_revision(const struct kv *kv)
{
    return kv->lineage.restored;
}
