/* The forms of whole numbers. */
#include "base/number.h"

#include <criterion/criterion.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"

Test(number, every_form_gives_the_same_number)
{
    static const char *const forms[] = {
        "1000",  "+1000", "01000", "1_000",  "0x3E8", "0o1750", "0b1111101000",
        "1000.", "1e3",   "1E+03", "1000.0", ".1e4",  "1.e3",   "10000e-1"};

    for (size_t i = 0; i < ARRAY_LEN(forms); i++) {
        uint64_t n = 0;

        cr_expect(number_parse(forms[i], &n), "%s", forms[i]);
        cr_expect_eq(n, 1000, "%s", forms[i]);
    }
}

Test(number, fractions_overflows_and_other_texts_are_rejected)
{
    static const char *const wrong[] = {"",     "+",    "-1",    ".",
                                        "e3",   "1e",   "1.5",   "1e-1",
                                        "1e20", "1_",   "_1",    "0x",
                                        "0b2",  "1 ",   "1.0.0", "1e999999999999",
                                        "inf",  "1KiB", "1,000", "18446744073709551616"};

    for (size_t i = 0; i < ARRAY_LEN(wrong); i++) {
        cr_expect_not(number_parse(wrong[i], &(uint64_t){0}), "%s", wrong[i]);
    }
    cr_expect_not(number_parse_size("17179869184GiB", &(uint64_t){0}));
    cr_expect_not(number_parse_size("GiB", &(uint64_t){0}));
}

Test(number, sizes_take_decimal_and_binary_units)
{
    uint64_t n = 0;

    cr_expect(number_parse_size("100MB", &n) && n == 100000000);
    cr_expect(number_parse_size("2 gib", &n) && n == UINT64_C(2) << 30);
    cr_expect(number_parse_size("0x1B", &n) && n == 27);
    cr_expect_not(number_parse_size("10M", &n));
    cr_expect_not(number_json_unsigned(slice_str("1."), 9, &n));
    cr_expect_not(number_json_unsigned(slice_str(".1e1"), 9, &n));
}

Test(number, random_numbers_survive_scientific_notation)
{
    unsigned seed = 1;

    for (int round = 0; round < 1000; round++) {
        uint64_t wanted = (uint64_t)rand_r(&seed) * (uint64_t)(rand_r(&seed) % 4000);
        uint64_t n = 0;
        char text[64];

        cr_assert_gt(snprintf(text, sizeof(text), "%.15e", (double)wanted), 0);
        cr_assert(number_parse(text, &n), "%s", text);
        cr_assert_eq(n, wanted, "%s gave %" PRIu64, text, n);
    }
}
