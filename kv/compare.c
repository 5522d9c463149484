/* The compares of a txn. One asks something of every key that lives in its range; where
 * none lives, a compare of values fails and any other sees zeros. Only values need
 * SQLite, and a value that several ranges contain is read once for all of them: while a
 * write transaction is judged, no lease renewal is answered. */
#include "kv/compare.h"

#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/minmax.h"
#include "kv/kv_private.h"
#include "kv/scan.h"
#include "kv/span.h"
#include "kv/sqlite/history.h"

#define GROUP 128 /* compares that share their reads; bounds the work per key */

/* The targets that are numbers: where a compare and a key keep theirs. */
static const struct target {
    int union_case;
    size_t offset; /* in struct version */
} targets[] = {
    [ETCDSERVERPB__COMPARE__COMPARE_TARGET__VERSION] =
        {ETCDSERVERPB__COMPARE__TARGET_UNION_VERSION, offsetof(struct version, number)},
    [ETCDSERVERPB__COMPARE__COMPARE_TARGET__CREATE] =
        {ETCDSERVERPB__COMPARE__TARGET_UNION_CREATE_REVISION,
         offsetof(struct version, created)},
    [ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD] =
        {ETCDSERVERPB__COMPARE__TARGET_UNION_MOD_REVISION, offsetof(struct version, rev)},
    [ETCDSERVERPB__COMPARE__COMPARE_TARGET__LEASE] =
        {ETCDSERVERPB__COMPARE__TARGET_UNION_LEASE, offsetof(struct version, lease)},
};

/* Stored against given; where no key lives, the version is zeros. What is given for
 * another target than the compare's counts as zero; an unknown target is equal to
 * anything. */
static int order_of(const Etcdserverpb__Compare *compare, const struct version *version,
                    struct slice value)
{
    size_t which = (size_t)compare->target;
    const struct target *target;
    int64_t stored = 0;
    int64_t given = 0;

    if (which == ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE) {
        bool is_given =
            compare->target_union_case == ETCDSERVERPB__COMPARE__TARGET_UNION_VALUE;

        return slice_cmp(value, is_given ? api_slice(compare->value) : (struct slice){0});
    }
    if (which >= ARRAY_LEN(targets)) {
        return 0;
    }
    target = &targets[which];
    if ((int)compare->target_union_case == target->union_case) {
        given = compare->version; /* the numbers of the union share their place */
    }
    memcpy(&stored, (const char *)version + target->offset, sizeof(stored));
    return (stored > given) - (stored < given);
}

static bool result_is(const Etcdserverpb__Compare *compare, int rc)
{
    switch (compare->result) {
    case ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL:
        return rc == 0;
    case ETCDSERVERPB__COMPARE__COMPARE_RESULT__GREATER:
        return rc > 0;
    case ETCDSERVERPB__COMPARE__COMPARE_RESULT__LESS:
        return rc < 0;
    case ETCDSERVERPB__COMPARE__COMPARE_RESULT__NOT_EQUAL:
        return rc != 0;
    default:
        return true;
    }
}

/* ---- compares that share their reads ---- */

/* The one that is judged is all[at]. Those before it hold. */
struct group {
    Etcdserverpb__Compare *const *all;
    size_t n;
    size_t at;
};

static bool shares_reads(const Etcdserverpb__Compare *compare)
{
    return compare->target == ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE &&
           compare->range_end.len > 0;
}

static bool shares_key(const Etcdserverpb__Compare *compare, struct slice name)
{
    struct span span = span_of(compare->key, compare->range_end);

    return shares_reads(compare) && slice_cmp(name, span.from) >= 0 &&
           !span_ends_before(&span, name);
}

static bool later_ones_hold(const struct group *group, struct slice name,
                            const struct version *version, struct slice value)
{
    for (size_t i = group->at + 1; i < group->n; i++) {
        const Etcdserverpb__Compare *later = group->all[i];

        if (shares_key(later, name) &&
            !result_is(later, order_of(later, version, value))) {
            return false;
        }
    }
    return true;
}

/* The earlier compare that has judged this key for the current one, or NULL. */
static const Etcdserverpb__Compare *judged_by(const struct group *group,
                                              struct slice name)
{
    for (size_t i = 0; i < group->at && shares_reads(group->all[group->at]); i++) {
        if (shares_key(group->all[i], name)) {
            return group->all[i];
        }
    }
    return NULL;
}

/* ---- one compare ---- */

enum verdict {
    VERDICT_ABSENT,
    VERDICT_HOLDS,
    VERDICT_FAILS,
    VERDICT_DEFERRED,
    VERDICT_JUDGED
};

/* The index knows the lease of the newest version only. */
static enum verdict judge(struct kv *kv, const struct group *group, const struct key *key,
                          int64_t revision, struct scan_page *page)
{
    const Etcdserverpb__Compare *compare = group->all[group->at];
    struct version version;
    struct row row = {0};
    bool reads;
    bool holds;

    page->walk--;
    if (!key_at(key, revision, &version) || version.number == 0) {
        return VERDICT_ABSENT;
    }
    if (judged_by(group, key_name(key)) != NULL) {
        return VERDICT_JUDGED;
    }
    reads = compare->target == ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE ||
            (compare->target == ETCDSERVERPB__COMPARE__COMPARE_TARGET__LEASE &&
             version.seq != key->seq);
    if (reads) {
        history_read(kv, key_name(key), version.seq, &row);
        version.lease = row.lease;
        scan_page_take(page, row.value.len);
    }
    holds = result_is(compare, order_of(compare, &version, row.value)) &&
            (!shares_reads(compare) ||
             later_ones_hold(group, key_name(key), &version, row.value));
    if (reads) {
        history_release(kv);
    }
    if (cold_has_deferred(kv)) {
        return VERDICT_DEFERRED;
    }
    return holds ? VERDICT_HOLDS : VERDICT_FAILS;
}

/* Returns the key to go on with in the next page, or NULL. */
static struct key *turn_page(struct kv *kv, const struct span *span, struct key *key,
                             struct index_place *place, struct scan_reader *reader)
{
    size_t len = key->len;
    uint8_t *name = mem_dup(key->bytes, len);

    key = scan_reader_yield(reader)
              ? index_first(&kv->index, span, slice_of(name, len), place)
              : NULL;
    free(name);
    return key;
}

/* Returns the first key after those that an earlier compare has judged, or NULL. */
static struct key *skip_judged(struct kv *kv, const struct span *span,
                               const Etcdserverpb__Compare *earlier,
                               struct index_place *place)
{
    struct span judged = span_of(earlier->key, earlier->range_end);

    return judged.unbounded ? NULL : index_first(&kv->index, span, judged.to, place);
}

static bool one_holds(struct kv *kv, const struct group *group, int64_t revision,
                      struct scan_reader *reader)
{
    const Etcdserverpb__Compare *compare = group->all[group->at];
    struct span span = span_of(compare->key, compare->range_end);
    struct scan_page endless = {SIZE_MAX, SIZE_MAX, SIZE_MAX};
    struct scan_page *page = reader != NULL ? &reader->page : &endless;
    struct index_place place;
    struct key *key = index_first(&kv->index, &span, span.from, &place);
    const struct version none = {0};
    bool found = false;

    while (key != NULL) {
        enum verdict verdict;

        pause_here(kv);
        verdict = scan_page_has_room(page) ? judge(kv, group, key, revision, page)
                                           : VERDICT_DEFERRED;
        if (verdict == VERDICT_FAILS) {
            return false;
        }
        found |= verdict == VERDICT_HOLDS || verdict == VERDICT_JUDGED;
        if (verdict == VERDICT_DEFERRED) {
            key = turn_page(kv, &span, key, &place, reader);
        } else if (verdict == VERDICT_JUDGED) {
            key = skip_judged(kv, &span, judged_by(group, key_name(key)), &place);
        } else {
            key = index_next_at(&kv->index, &span, revision, &place);
        }
    }
    return found || (compare->target != ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE &&
                     result_is(compare, order_of(compare, &none, (struct slice){0})));
}

bool compare_repeats_reads(const Etcdserverpb__TxnRequest *req, size_t i)
{
    const Etcdserverpb__Compare *compare = req->compare[i];
    const Etcdserverpb__Compare *before = i % GROUP > 0 ? req->compare[i - 1] : NULL;

    return before != NULL && shares_reads(before) && shares_reads(compare) &&
           slice_eq(api_slice(before->key), api_slice(compare->key)) &&
           slice_eq(api_slice(before->range_end), api_slice(compare->range_end));
}

bool compares_hold(struct kv *kv, const Etcdserverpb__TxnRequest *req, int64_t revision,
                   struct scan_reader *reader)
{
    for (size_t i = 0; i < req->n_compare; i++) {
        size_t first = i - i % GROUP;
        struct group group = {req->compare + first,
                              u64_min(req->n_compare - first, GROUP), i - first};

        if ((reader != NULL && reader->abandoned) ||
            !one_holds(kv, &group, revision, reader)) {
            return false;
        }
    }
    return true;
}
