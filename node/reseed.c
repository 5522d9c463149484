#include "node/reseed.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/cluster_version.h"
#include "base/check.h"
#include "base/log.h"
#include "base/rare_path.h"
#include "node/node_parts.h"

#define SEARCH_MS 30000
#define ASK_MS    1000
#define DAY_MS    (UINT64_C(24) * 60 * 60 * 1000)

static const unsigned reseed_next[RESEED_NSTATES] = {
    [RESEED_QUIET] = 1u << RESEED_SEARCHING | 1u << RESEED_GIVEN_UP,
    [RESEED_SEARCHING] = 1u << RESEED_FETCHING | 1u << RESEED_QUIET,
    [RESEED_FETCHING] = 1u << RESEED_QUIET,
    [RESEED_GIVEN_UP] = 1u << RESEED_QUIET,
};

static void move_to(struct reseed *reseed, enum reseed_state to)
{
    CHECK(reseed_next[reseed->state] & 1u << to);
    reseed->state = to;
}

/* ---- sums for another member ---- */

static void answer_sums(struct node *node)
{
    struct reseed *reseed = &node->reseed;
    Kvd__Peer__Sums frame = KVD__PEER__SUMS__INIT;
    uint64_t parts[KV_SUMS_PARTS];

    if (reseed->theirs == NULL || !kv_sums_step(reseed->theirs)) {
        return;
    }
    frame.from = reseed->question.from;
    frame.to = reseed->question.to;
    kv_sums_take(reseed->theirs, &frame.compacted, parts);
    reseed->theirs = NULL;
    frame.parts = parts;
    frame.n_parts = KV_SUMS_PARTS;
    frame.applied_index = kv_applied_index(node->kv);
    peers_send_message(node->peers, reseed->asker, LINK_SUMS, &frame.base);
}

/* ---- the search ---- */

static void ask(struct node *node, uint64_t now_ms)
{
    struct reseed *reseed = &node->reseed;
    unsigned places;

    state_check_outvoted(&node->state_check, &places);
    reseed->ask_ms = now_ms + ASK_MS;
    for (size_t i = 0; i < node->members.n; i++) {
        const struct member *member = &node->members.items[i];

        if (places & 1u << member->place &&
            peers_speak(node->peers, member->id, CLUSTER_VERSION_5) &&
            peers_send_message(node->peers, member->id, LINK_SUMS, &reseed->asked.base)) {
            return;
        }
    }
}

static void ask_range(struct node *node, int64_t from, int64_t to, int64_t compacted,
                      uint64_t now_ms)
{
    struct reseed *reseed = &node->reseed;

    kvd__peer__sums__init(&reseed->asked);
    reseed->asked.from = from;
    reseed->asked.to = to;
    reseed->asked.compacted = compacted;
    ask(node, now_ms);
}

static void end_search(struct node *node)
{
    struct reseed *reseed = &node->reseed;
    const struct difference *found = &reseed->difference;
    char revisions[24 * RESEED_REVISIONS + 1] = "";

    for (size_t i = 0, len = 0; i < found->n; i++) {
        len += (size_t)snprintf(revisions + len, sizeof(revisions) - len, "%s%" PRId64,
                                i > 0 ? " " : "", found->revisions[i]);
    }
    log_error("state-outvoted",
              "this member's state differs from the majority's; requesting a snapshot "
              "and keeping the local database as differs-<n>.db for diagnosis",
              LOG_UINT("index", found->index), LOG_TEXT("first_revisions", revisions),
              LOG_TEXT("database", node->dir.state_path));
    move_to(reseed, RESEED_FETCHING);
    kv_sums_close(reseed->own);
    reseed->own = NULL;
}

/* Both have sums of the same range: on with the first part that differs. None may: then
 * it is leases, users or members that do, or what was compacted. */
static void compare(struct node *node, uint64_t now_ms)
{
    struct reseed *reseed = &node->reseed;
    struct difference *found = &reseed->difference;
    int64_t from = reseed->asked.from;
    int64_t to = reseed->asked.to;
    int64_t width = kv_sums_width(from, to);
    int64_t compacted;
    uint64_t own[KV_SUMS_PARTS];

    kv_sums_take(reseed->own, &compacted, own);
    reseed->own = NULL;
    if (compacted != reseed->asked.compacted) {
        ask_range(node, from, to, compacted, now_ms);
        return;
    }
    for (int64_t i = 0; i < KV_SUMS_PARTS; i++) {
        int64_t first = from + i * width;

        if (own[i] == reseed->parts[i]) {
            continue;
        }
        if (width > 1) {
            ask_range(node, first, first + width - 1 < to ? first + width - 1 : to,
                      compacted, now_ms);
            return;
        }
        if (found->n < RESEED_REVISIONS) {
            found->revisions[found->n++] = first;
        }
    }
    end_search(node);
}

/* One that lacks entries that this member has lacks revisions, too: it is asked again. */
static void take_answer(struct node *node, const Kvd__Peer__Sums *frame)
{
    struct reseed *reseed = &node->reseed;

    if (reseed->state != RESEED_SEARCHING || reseed->own != NULL ||
        frame->from != reseed->asked.from || frame->to != reseed->asked.to ||
        frame->n_parts != KV_SUMS_PARTS ||
        frame->applied_index < kv_applied_index(node->kv)) {
        return;
    }
    memcpy(reseed->parts, frame->parts, sizeof(reseed->parts));
    reseed->asked.compacted = frame->compacted;
    reseed->own = kv_sums_begin(node->kv, frame->from, frame->to, frame->compacted);
}

/* It asks again and again until it is answered. */
static bool is_under_way(const struct reseed *reseed, uint64_t member,
                         const Kvd__Peer__Sums *frame)
{
    return reseed->theirs != NULL && reseed->asker == member &&
           reseed->question.from == frame->from && reseed->question.to == frame->to &&
           reseed->question.compacted == frame->compacted;
}

void reseed_heard(struct node *node, uint64_t member, const Kvd__Peer__Sums *frame)
{
    struct reseed *reseed = &node->reseed;

    if (frame->n_parts > 0) {
        take_answer(node, frame);
    } else if (frame->from >= 0 && frame->to >= frame->from &&
               !is_under_way(reseed, member, frame)) {
        kv_sums_close(reseed->theirs);
        reseed->asker = member;
        reseed->question = *frame;
        reseed->theirs =
            kv_sums_begin(node->kv, frame->from, frame->to, frame->compacted);
    }
}

static void search(struct node *node, uint64_t now_ms)
{
    struct reseed *reseed = &node->reseed;

    if (now_ms >= reseed->began_ms + SEARCH_MS) {
        end_search(node);
    } else if (reseed->own != NULL && kv_sums_step(reseed->own)) {
        compare(node, now_ms);
    } else if (reseed->own == NULL && now_ms >= reseed->ask_ms) {
        ask(node, now_ms);
    }
}

/* ---- by the turn ---- */

/* Bad memory or a bug would show again and again. */
static bool was_too_often(const struct reseed *reseed, uint64_t now_ms)
{
    return reseed->n_done >= RESEEDS_A_DAY &&
           now_ms < reseed->done_ms[reseed->n_done % RESEEDS_A_DAY] + DAY_MS;
}

static void begin(struct node *node, uint64_t index, uint64_t now_ms)
{
    struct reseed *reseed = &node->reseed;

    reseed->difference = (struct difference){.index = index};
    if (was_too_often(reseed, now_ms)) {
        move_to(reseed, RESEED_GIVEN_UP);
        log_error("state-outvoted-again",
                  "this member's state differs from the majority's again after several "
                  "automatic repairs today; it remains out of service. Check this "
                  "machine's memory and disk, then restart it",
                  LOG_UINT("index", index), LOG_UINT("times", RESEEDS_A_DAY));
        return;
    }
    move_to(reseed, RESEED_SEARCHING);
    reseed->began_ms = now_ms;
    ask_range(node, 0, kv_revision(node->kv), kv_compact_revision(node->kv), now_ms);
}

static bool goes_on(const struct kv_sums *sums)
{
    return sums != NULL && !kv_sums_awaits_disk(sums);
}

bool reseed_turn(struct node *node, uint64_t now_ms)
{
    struct reseed *reseed = &node->reseed;
    unsigned places;
    uint64_t index = state_check_outvoted(&node->state_check, &places);

    answer_sums(node);
    if (reseed->state == RESEED_QUIET && index != 0) {
        begin(node, index, now_ms);
    }
    if (reseed->state == RESEED_SEARCHING) {
        search(node, now_ms);
    }
    return goes_on(reseed->own) || goes_on(reseed->theirs);
}

bool reseed_wants_state(const struct reseed *reseed)
{
    return reseed->state == RESEED_SEARCHING || reseed->state == RESEED_FETCHING;
}

bool reseed_searches(const struct reseed *reseed)
{
    return reseed->state == RESEED_SEARCHING;
}

bool reseed_done(struct node *node)
{
    struct reseed *reseed = &node->reseed;
    bool keeps = reseed_wants_state(reseed);

    reseed_close(reseed); /* what it adds up is of the old state */
    if (keeps) {
        reseed->done_ms[reseed->n_done++ % RESEEDS_A_DAY] = env_mono_ms(node->env);
        RARE_PATH("a diverged member is re-seeded");
        metrics_add(&node->metrics, METRIC_RESEEDS, 1);
    }
    reseed->state = RESEED_QUIET;
    reseed->difference = (struct difference){0};
    return keeps;
}

const struct difference *reseed_difference(const struct reseed *reseed)
{
    return &reseed->difference;
}

void reseed_close(struct reseed *reseed)
{
    kv_sums_close(reseed->own);
    kv_sums_close(reseed->theirs);
    reseed->own = NULL;
    reseed->theirs = NULL;
}
