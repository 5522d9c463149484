#include "base/slice.h"

#include <criterion/criterion.h>

#include "base/hex.h"
#include "base/prefix.h"

Test(slice, order_is_of_unsigned_bytes_with_the_shorter_first)
{
    cr_assert_lt(slice_cmp(slice_str("a"), slice_str("b")), 0);
    cr_assert_lt(slice_cmp(slice_str("a"), slice_str("aa")), 0);
    cr_assert_lt(slice_cmp(slice_str("\x7f"), slice_str("\x80")), 0);
    cr_assert_lt(slice_cmp((struct slice){0}, slice_of("\0", 1)), 0);
    cr_assert_gt(slice_cmp(slice_str("b"), slice_str("aa")), 0);
    cr_assert_eq(slice_cmp(slice_of("a\0b", 3), slice_of("a\0b", 3)), 0);
}

Test(slice, equality_needs_length_and_bytes)
{
    cr_assert(slice_eq((struct slice){0}, slice_str("")));
    cr_assert(slice_eq(slice_str("abc"), slice_str("abc")));
    cr_assert_not(slice_eq(slice_str("abc"), slice_str("abd")));
    cr_assert_not(slice_eq(slice_str("abc"), slice_str("ab")));
}

Test(slice, a_prefix_may_be_empty_or_the_whole_slice)
{
    cr_assert(slice_starts_with((struct slice){0}, (struct slice){0}));
    cr_assert(slice_starts_with(slice_str("ab"), (struct slice){0}));
    cr_assert(slice_starts_with(slice_str("ab"), slice_str("a")));
    cr_assert(slice_starts_with(slice_str("ab"), slice_str("ab")));
    cr_assert_not(slice_starts_with(slice_of("ab", 1), slice_str("ab")));
    cr_assert_not(slice_starts_with(slice_of("a\0b", 3), slice_of("a\0c", 3)));
}

Test(hex, each_byte_becomes_two_lowercase_digits)
{
    char text[] = "..........";

    hex_encode((const uint8_t[]){0x00, 0x0a, 0x9f, 0xf0}, 4, text);
    cr_assert_arr_eq(text, "000a9ff0\0.", sizeof(text));

    hex_encode(NULL, 0, text);
    cr_assert_str_empty(text);
}
