/* The compares of a txn. One asks something of every key that lives in its range; where
 * none lives, a compare of values fails and any other sees zeros. Only values need
 * SQLite. */
#include "kv/compare.h"

#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "kv/kv_private.h"
#include "kv/scan.h"
#include "kv/span.h"
#include "kv/sqlite/history.h"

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

enum verdict { VERDICT_ABSENT, VERDICT_HOLDS, VERDICT_FAILS, VERDICT_DEFERRED };

/* The index knows the lease of the newest version only. */
static enum verdict judge(struct kv *kv, const Etcdserverpb__Compare *compare,
                          const struct key *key, int64_t revision, struct scan_page *page)
{
    struct version version;
    struct row row = {0};
    bool reads;
    bool holds;

    page->walk--;
    if (!key_at(key, revision, &version) || version.number == 0) {
        return VERDICT_ABSENT;
    }
    reads = compare->target == ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE ||
            (compare->target == ETCDSERVERPB__COMPARE__COMPARE_TARGET__LEASE &&
             version.seq != key->seq);
    if (reads) {
        history_read(kv, key_name(key), version.seq, &row);
        version.lease = row.lease;
        scan_page_take(page, row.value.len);
    }
    holds = result_is(compare, order_of(compare, &version, row.value));
    if (reads) {
        history_release(kv);
    }
    if (cold_met(kv)) {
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

bool compare_holds(struct kv *kv, const Etcdserverpb__Compare *compare, int64_t revision,
                   struct scan_reader *reader)
{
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
        verdict = scan_page_has_room(page) ? judge(kv, compare, key, revision, page)
                                           : VERDICT_DEFERRED;
        if (verdict == VERDICT_FAILS) {
            return false;
        }
        found |= verdict == VERDICT_HOLDS;
        key = verdict == VERDICT_DEFERRED ? turn_page(kv, &span, key, &place, reader)
                                          : index_next(&kv->index, &span, &place);
    }
    return found || (compare->target != ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE &&
                     result_is(compare, order_of(compare, &none, (struct slice){0})));
}
