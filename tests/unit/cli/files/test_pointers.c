/* Pointers and the notes of switches. */
#include <criterion/criterion.h>

#include "base/limits.h"
#include "cli/files/pointers.h"
#include "cli/print/key_range.h"

static struct arena arena;
static struct release_pointers all;
static Mvccpb__KeyValue kvs[8];
static Mvccpb__KeyValue *list[8];
static size_t n;

static void start(void)
{
    arena_init(&arena, MIB);
    layout_name(&all.layout, "/app", &arena);
    n = 0;
}

static void stop(void)
{
    arena_close(&arena);
}

TestSuite(pointers, .init = start, .fini = stop);

static void have(const char *key, struct slice value, int64_t rev)
{
    mvccpb__key_value__init(&kvs[n]);
    kvs[n].key = api_bytes(slice_str(key));
    kvs[n].value = api_bytes(value);
    kvs[n].mod_revision = rev;
    list[n] = &kvs[n];
    n++;
}

static void take(void)
{
    release_pointers_parse(&all, list, n, &arena);
}

Test(pointers, a_pointer_is_found_by_its_target)
{
    have("/app/current", slice_str("/app/releases/v1/"), 5);
    have("/app/current-ly", slice_str("a file"), 5);
    have("/app/current@10%", slice_str("/app/releases/v2"), 7);
    take();

    cr_assert_eq(all.n, 2);
    cr_assert(
        slice_eq(release_pointers_find(&all, slice_str(""))->name.id, slice_str("v1")));
    cr_assert(slice_eq(release_pointers_find(&all, slice_str("10%"))->release,
                       slice_str("/app/releases/v2/")));
    cr_assert_null(release_pointers_find(&all, slice_str("eu")));
}

Test(pointers, a_switch_record_round_trips)
{
    struct release_step step = {slice_str(""), slice_str("v2"), slice_str("v1")};
    struct release_pointer after = {.name = {slice_str("v1"), slice_str("ab")}};
    struct release_switch done = {.message = slice_str("\"no\"\x1b"),
                                  .steps = &step,
                                  .n_steps = 1,
                                  .after = &after,
                                  .n_after = 1,
                                  .back = {slice_str("v2"), slice_str("cd")}};

    have("/app/current", slice_str("/app/releases/v1/"), 9);
    have("/app/current.log/1", slice_str("no note"), 3);
    have("/app/current.log/2", release_switch_text(&done, &arena), 9);
    take();

    cr_assert_eq(all.n_log, 2);
    cr_assert_eq(all.log[0].rev, 9, "the newest first");
    cr_assert(slice_eq(all.log[0].message, done.message));
    cr_assert_eq(all.log[0].n_steps, 1);
    cr_assert(slice_eq(all.log[0].steps[0].from, slice_str("v2")));
    cr_assert(slice_eq(all.log[0].back.sum, slice_str("cd")));
    cr_assert_eq(all.log[1].n_steps, 0);
    cr_assert(slice_eq(all.items[0].name.sum, slice_str("ab")), "as the note says");
}

Test(pointers, a_checksum_applies_only_to_the_recorded_release)
{
    struct release_pointer after = {.name = {slice_str("v1"), slice_str("ab")}};
    struct release_switch done = {.after = &after, .n_after = 1};

    have("/app/current", slice_str("/app/releases/v2/"), 10);
    have("/app/current.log/1", release_switch_text(&done, &arena), 9);
    take();

    cr_assert_eq(all.items[0].name.sum.len, 0, "it was changed manually since");
}
