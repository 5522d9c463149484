/* Estimates which key prefixes use the most space.
 *
 * Steps walk the index in key order and sample every nth version, so keys with many old
 * versions are sampled more often. The sizes of adjacent samples with a common prefix are
 * then summed. A prefix that accounts for most of a shorter one replaces it, so the
 * result is /registry/pods/ rather than /. Concurrent writes may or may not be counted.
 * Nothing can fail. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "base/check.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "kv/kv_private.h"
#include "kv/sqlite/history.h"

#define SAMPLES          4096
#define KEYS_PER_STEP    4096 /* keys visited per step */
#define LOOKUPS_PER_STEP 64   /* sizes looked up per step */
#define NAME_BYTES       64
#define ROW_BYTES        64 /* overhead of a version besides key and value */
#define MOST_OF(n)       ((n) / 4 * 3)

struct sample {
    char name[NAME_BYTES];
    size_t len;
    uint64_t bytes;
};

struct kv_usage {
    struct kv *kv;
    uint64_t stride; /* versions between two samples */
    uint64_t passed; /* versions since the last sample */
    struct buf next; /* key at which the next step resumes */
    struct sample *samples;
    size_t n;
};

/* Samples that begin with the same len bytes. */
struct group {
    size_t from;
    size_t to;
    size_t len;
    uint64_t bytes;
};

/* ---- sampling ---- */

struct kv_usage *kv_usage_begin(struct kv *kv)
{
    struct kv_usage *usage = mem_zero(sizeof(*usage));

    usage->kv = kv;
    usage->stride = kv->index.n_versions / (SAMPLES / 2) + 1;
    usage->next = (struct buf)BUF_INIT(LIMIT_ENTRY_BYTES);
    usage->samples = mem_alloc(SAMPLES * sizeof(usage->samples[0]));
    return usage;
}

void kv_usage_close(struct kv_usage *usage)
{
    if (usage != NULL) {
        buf_close(&usage->next);
        free(usage->samples);
        free(usage);
    }
}

/* A tombstone is small, but the version that it deleted may still be stored. */
static int64_t row_of(const struct kv *kv, const struct key *key)
{
    int64_t before =
        key_is_live(key) ? 0 : key_row_before(key, key->seq, kv->meta.compact_revision);

    return before != 0 ? before : key->seq;
}

static void add_sample(struct kv_usage *usage, const struct key *key, uint64_t times)
{
    struct slice name = key_name(key);
    struct sample *sample = &usage->samples[usage->n++];
    uint64_t bytes = (uint64_t)history_value_bytes(usage->kv, row_of(usage->kv, key));

    sample->len = name.len < NAME_BYTES ? name.len : NAME_BYTES;
    memcpy(sample->name, name.ptr, sample->len);
    sample->bytes = times * (bytes + name.len + ROW_BYTES);
}

bool kv_usage_step(struct kv_usage *usage)
{
    const struct span all = {.unbounded = true};
    struct slice next =
        buf_len(&usage->next) > 0 ? buf_slice(&usage->next) : slice_str("");
    struct index_place place;
    struct key *key = index_first(&usage->kv->index, &all, next, &place);
    size_t n_before = usage->n;

    for (int i = 0; key != NULL && usage->n < SAMPLES; i++) {
        if (i == KEYS_PER_STEP || usage->n == n_before + LOOKUPS_PER_STEP) {
            buf_clear(&usage->next);
            CHECK(buf_append(&usage->next, key->bytes, key->len) == 0);
            return false;
        }
        usage->passed += key_n_versions(key);
        if (usage->passed >= usage->stride) {
            add_sample(usage, key, usage->passed / usage->stride);
            usage->passed %= usage->stride;
        }
        key = index_next(&usage->kv->index, &all, &place);
    }
    return true;
}

/* ---- prefixes ---- */

/* Returns the end of the key segment that begins at `at`. */
static size_t segment_end(const struct sample *sample, size_t at)
{
    while (at < sample->len && sample->name[at] != '/' && sample->name[at] != ':') {
        at++;
    }
    return at < sample->len ? at + 1 : at;
}

/* Groups the samples that share their next key segment with sample `from`. */
static struct group next_group(const struct kv_usage *usage, const struct group *parent,
                               size_t from)
{
    const struct sample *first = &usage->samples[from];
    struct group group = {from, from, segment_end(first, parent->len), 0};

    while (group.to < parent->to && usage->samples[group.to].len >= group.len &&
           memcmp(usage->samples[group.to].name, first->name, group.len) == 0) {
        group.bytes += usage->samples[group.to++].bytes;
    }
    return group;
}

/* Finds the largest subgroups, in descending size, and returns their number. */
static size_t split(const struct kv_usage *usage, const struct group *parent,
                    struct group out[KV_USAGE_PREFIXES])
{
    size_t n = 0;

    for (size_t from = parent->from; from < parent->to;) {
        struct group group = next_group(usage, parent, from);
        size_t at = n;

        while (at > 0 && out[at - 1].bytes < group.bytes) {
            at--;
        }
        n += n < KV_USAGE_PREFIXES;
        if (at < n) {
            memmove(&out[at + 1], &out[at], (n - at - 1) * sizeof(out[0]));
            out[at] = group;
        }
        from = group.to;
    }
    return n;
}

/* Returns the longest prefix that covers most of the group. */
static struct group narrow(const struct kv_usage *usage, struct group group)
{
    struct group children[KV_USAGE_PREFIXES];

    while (split(usage, &group, children) > 0 && children[0].len > group.len &&
           children[0].bytes > MOST_OF(group.bytes)) {
        group = children[0];
    }
    return group;
}

size_t kv_usage_top(const struct kv_usage *usage, struct kv_prefix out[KV_USAGE_PREFIXES])
{
    struct group all = {.to = usage->n};
    struct group top[KV_USAGE_PREFIXES];
    size_t n;

    for (size_t i = 0; i < usage->n; i++) {
        all.bytes += usage->samples[i].bytes;
    }
    n = split(usage, &all, top);
    for (size_t i = 0; i < n; i++) {
        struct group group = narrow(usage, top[i]);
        const struct sample *sample = &usage->samples[group.from];

        memcpy(out[i].name, sample->name, group.len);
        out[i].name[group.len] = '\0';
        out[i].percent = (unsigned)(100 * group.bytes / u64_max(all.bytes, 1));
    }
    return n;
}
