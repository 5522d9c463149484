#include <criterion/criterion.h>
#include <stdlib.h>

#include "cli/mirror/mark.h"

Test(mirror_mark, a_position_round_trips)
{
    struct mark mark = {.state = MARK_EXACT,
                        .source = 0xfedcba9876543210,
                        .revision = 1ll << 60,
                        .own_ttl = true,
                        .prefix = mark_prefix(slice_str("/app/"))};
    struct mark other;
    char *text = mark_write(&mark);

    cr_assert_eq(mark_read(slice_str(text), &other, NULL), 0);
    cr_assert_eq(other.state, mark.state);
    cr_assert_eq(other.source, mark.source);
    cr_assert_eq(other.revision, mark.revision);
    cr_assert(other.own_ttl);
    cr_assert_eq(other.prefix, mark.prefix);
    cr_assert_neq(other.prefix, mark_prefix(slice_str("")));
    free(text);
}

Test(mirror_mark, a_cutover_round_trips)
{
    struct cutover cutover = {.stage = CUTOVER_FROZEN,
                              .source = 7,
                              .alarm = 0xfedcba9876543210,
                              .source_revision = 8,
                              .revision = 9};
    struct cutover other;
    char *text = cutover_write(&cutover);

    cr_assert_eq(cutover_read(slice_str(text), &other, NULL), 0);
    cr_assert_eq(other.stage, cutover.stage);
    cr_assert_eq(other.source, cutover.source);
    cr_assert_eq(other.alarm, cutover.alarm);
    cr_assert_eq(other.source_revision, cutover.source_revision);
    cr_assert_eq(other.revision, cutover.revision);
    free(text);
}

Test(mirror_mark, foreign_values_are_rejected)
{
    static const char *const texts[] = {
        "", "x", "[]", "{}", "{\"state\":1}", "{\"state\":\"newer\",\"revision\":1}"};
    struct cutover cutover;
    struct mark mark;
    struct err err;

    for (size_t i = 0; i < sizeof(texts) / sizeof(*texts); i++) {
        cr_assert_eq(mark_read(slice_str(texts[i]), &mark, &err), ERR_CORRUPT);
        cr_assert_eq(cutover_read(slice_str(texts[i]), &cutover, &err), ERR_CORRUPT);
    }
}

Test(mirror_mark, a_full_batch_round_trips)
{
    struct mark mark = {.state = MARK_COPYING,
                        .parked = {.first = INT64_C(1) << 62, .n = PARKED_MAX}};
    struct mark other;
    char *text;

    for (int i = 0; i < PARKED_MAX; i++) {
        mark.parked.leases[i] = (struct parked_lease){i % 2 ? -i : INT64_MAX - i, i + 1};
    }
    text = mark_write(&mark);

    cr_assert_eq(mark_read(slice_str(text), &other, NULL), 0);
    cr_assert_eq(other.parked.first, mark.parked.first);
    cr_assert_eq(other.parked.n, PARKED_MAX);
    cr_assert_arr_eq(other.parked.leases, mark.parked.leases, sizeof(mark.parked.leases));
    free(text);
}

Test(mirror_mark, a_damaged_batch_is_rejected)
{
    static const char *const texts[] = {
        "{\"state\":\"copying\",\"parked\":[[1,2]]}",
        "{\"state\":\"copying\",\"parking\":9223372036854775807,\"parked\":[[1,2]]}",
        "{\"state\":\"copying\",\"parking\":5,\"parked\":[[0,2]]}",
        "{\"state\":\"copying\",\"parking\":5,\"parked\":[[1]]}",
        "{\"state\":\"copying\",\"parking\":5,\"parked\":7}",
        "{\"state\":\"following\",\"parking\":5,\"parked\":[[1,2]]}"};
    struct mark mark;
    struct err err;

    for (size_t i = 0; i < sizeof(texts) / sizeof(*texts); i++) {
        cr_assert_eq(mark_read(slice_str(texts[i]), &mark, &err), ERR_CORRUPT, "%zu", i);
    }
}

Test(mirror_mark, only_an_exact_position_sorts_after_the_bound)
{
    for (enum mark_state state = MARK_COPYING; state <= MARK_EXACT; state++) {
        char *text = mark_write(&(struct mark){.state = state});

        cr_assert_eq(strcmp(text, MARK_EXACT_BOUND) > 0, state == MARK_EXACT);
        free(text);
    }
}
