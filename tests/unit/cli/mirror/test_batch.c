#include <criterion/criterion.h>

#include "cli/mirror/batch.h"

static const struct batch_limits limits = {4, 100};
static struct batch batch;

static void start(void)
{
    mirror_batch_open(&batch);
}

static void stop(void)
{
    mirror_batch_close(&batch);
}

TestSuite(mirror_batch, .init = start, .fini = stop);

static struct change put(const char *key, const char *value)
{
    return (struct change){.key = slice_str(key), .value = slice_str(value)};
}

static struct change hold(const char *key, int64_t lease)
{
    return (struct change){.key = slice_str(key), .lease = lease, .created = true};
}

static struct change gone(const char *key)
{
    return (struct change){.key = slice_str(key), .deleted = true};
}

static void add(struct change change)
{
    mirror_batch_add(&batch, &change, 1);
}

static bool takes(struct change change)
{
    return mirror_batch_fits(&batch, &change, 1, &limits);
}

Test(mirror_batch, only_the_last_value_of_a_key_is_kept)
{
    add(put("a", "1"));
    add(put("b", "1"));
    add(put("a", "2"));
    cr_assert_eq(batch.n, 2);
    cr_assert(slice_eq(batch.changes[0].value, slice_str("2")));
    add(gone("a"));
    cr_assert_eq(batch.n, 2);
    cr_assert(batch.changes[0].deleted);
}

Test(mirror_batch, a_recreated_key_needs_another_batch)
{
    add(gone("a"));
    cr_assert_not(takes(put("a", "1")));
    cr_assert(takes(gone("a")));
    cr_assert(takes(put("b", "1")));
}

Test(mirror_batch, two_keys_of_one_queue_need_separate_batches)
{
    add(hold("lock/1f", 0x1f));
    cr_assert_not(takes(hold("lock/2f", 0x2f)));
    cr_assert(takes(hold("other/2f", 0x2f)));
    cr_assert(takes(hold("lock/data", 0x2f)), "the key is not in the wait queue");
}

Test(mirror_batch, revisions_are_not_split)
{
    struct change five[] = {put("a", ""), put("b", ""), put("c", ""), put("d", ""),
                            put("e", "")};
    char large[101];

    memset(large, 'x', 100);
    large[100] = '\0';
    cr_assert(mirror_batch_fits(&batch, five, 5, &limits), "the first is not split");
    add(put("z", ""));
    cr_assert_not(mirror_batch_fits(&batch, five, 5, &limits));
    cr_assert_not(mirror_batch_fits(&batch, five, 4, &limits));
    cr_assert(mirror_batch_fits(&batch, five, 3, &limits));
    cr_assert_not(takes(put("y", large)));
}

Test(mirror_batch, merging_preserves_the_created_flag)
{
    struct change change = hold("lock/1f", 0x1f);

    add(change);
    change.created = false;
    change.value = slice_str("again");
    add(change);
    cr_assert(batch.changes[0].created);
}
