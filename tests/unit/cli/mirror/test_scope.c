#include <criterion/criterion.h>

#include "base/limits.h"
#include "cli/mirror/scope.h"

static struct arena arena;

static void start(void)
{
    arena_init(&arena, MIB);
}

static void stop(void)
{
    arena_close(&arena);
}

TestSuite(mirror_scope, .init = start, .fini = stop);

static bool in_line(const char *key, int64_t lease, const char *name)
{
    struct slice queue;

    return lock_queue_of_key(slice_str(key), lease, &queue) &&
           slice_eq(queue, slice_str(name));
}

Test(mirror_scope, keys_get_the_target_prefix)
{
    struct scope scope;

    scope_init(&scope, "/app/", "/copy/of/", &arena);
    cr_assert(slice_eq(scope_target_key(&scope, slice_str("/app/x"), &arena),
                       slice_str("/copy/of/x")));
    cr_assert(slice_eq(scope.own[OWN_STATE], slice_str("_kvd/mirror/state//copy/of/")));
    scope_init(&scope, NULL, NULL, &arena);
    cr_assert(slice_eq(scope_target_key(&scope, slice_str("x"), &arena), slice_str("x")));
    scope_init(&scope, "", "b/", &arena);
    cr_assert(
        slice_eq(scope_target_key(&scope, slice_str("x"), &arena), slice_str("b/x")));
}

Test(mirror_scope, metadata_keys_are_recognized)
{
    cr_assert(scope_is_own(slice_str("_kvd/mirror/state/")));
    cr_assert_not(scope_is_own(slice_str("_kvd/lock-released/a")));
    cr_assert_not(scope_is_own(slice_str("_kvd")));
    cr_assert_not(scope_is_own(slice_str("")));
}

Test(mirror_scope, queue_keys_are_recognized_by_name)
{
    cr_assert(in_line("a/b/1f", 0x1f, "a/b"));
    cr_assert(in_line("a/1f.shared", 0x1f, "a"));
    cr_assert(in_line("a/1f.slots-3.x", 0x1f, "a"));
    cr_assert_not(in_line("a/1f", 0, "a"));
    cr_assert_not(in_line("a/1f", 0x2f, "a"));
    cr_assert_not(in_line("a/1f0", 0x1f, "a"));
    cr_assert_not(in_line("1f", 0x1f, ""));
    cr_assert_not(in_line("", 0x1f, ""));
}

Test(mirror_scope, a_negative_lease_is_recognized_with_or_without_its_sign)
{
    cr_assert(in_line("a/-1f", -0x1f, "a"));
    cr_assert(in_line("a/-1f.shared", -0x1f, "a"));
    cr_assert(in_line("a/ffffffffffffffff", -1, "a"));
    cr_assert_not(in_line("a/-1f", 0x1f, "a"));
}
