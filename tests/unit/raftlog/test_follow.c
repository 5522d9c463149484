#include "raftlog/follow.h"

#include "tests/unit/raftlog/store_rig.h"

static struct rig rig;
static struct raftlog_follow follow;

static void set_up(void)
{
    rig_init(&rig, 1);
    rig.payload_len = 900;
    rig.extra_len = 300000; /* more than is read at once */
    rig_must_open(&rig);
    raftlog_follow_open(&follow, rig.env->disk, RIG_DIR, 1);
}

static void tear_down(void)
{
    raftlog_follow_close(&follow);
    rig_close(&rig);
}

TestSuite(follow, .init = set_up, .fini = tear_down);

static void gives(uint64_t last, uint64_t term)
{
    struct raftlog_entry entry;

    raftlog_follow_until(&follow, last);
    while (follow.next <= last) {
        uint64_t index = follow.next;
        size_t len = rig_payload_len(&rig, index, term);
        uint8_t *bytes = mem_alloc(len);

        cr_assert_eq(raftlog_follow_next(&follow, &entry, &rig.err), 1, "%s",
                     rig.err.text);
        rig_payload(bytes, len, index, term);
        cr_assert_eq(entry.index, index);
        cr_assert_eq(entry.term, term);
        cr_assert(slice_eq(entry.payload, slice_of(bytes, len)));
        free(bytes);
    }
    cr_assert_eq(raftlog_follow_next(&follow, &entry, &rig.err), 0);
}

Test(follow, reads_a_members_entries_across_segments)
{
    for (uint64_t last = 10; last <= 200; last += 10) {
        rig_append_stored(&rig, last - 9, last, 1);
        gives(last, 1);
    }
}

Test(follow, overwritten_entries_are_never_returned)
{
    rig_append_stored(&rig, 1, 50, 1);
    gives(40, 1);
    store_truncate_suffix(rig.store, 41);
    rig_append_stored(&rig, 41, 90, 2);
    gives(90, 2);
}

Test(follow, starts_at_any_index_and_reports_missing_entries)
{
    const struct store_anchor anchor = {.index = 120, .term = 1};
    struct raftlog_entry entry;

    rig_append_stored(&rig, 1, 200, 1);
    follow.next = 77;
    gives(90, 1);
    store_truncate_prefix(rig.store, &anchor);
    store_flush(rig.store);
    rig_settle(&rig);
    follow.next = 1;
    raftlog_follow_until(&follow, 200);
    cr_assert_eq(raftlog_follow_next(&follow, &entry, &rig.err), ERR_NOT_FOUND);
    follow.next = 121;
    gives(200, 1);
}
