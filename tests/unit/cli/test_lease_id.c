/* Parsing of lease IDs in their various notations. */
#include <criterion/criterion.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/lease_id.h"

static struct err err;

static int64_t parse(const char *text)
{
    int64_t id = -1;

    cr_assert_eq(lease_id_parse(text, &id, &err), 0, "%s: %s", text, err.text);
    return id;
}

Test(lease_id, hexadecimal_ids_are_accepted_as_printed)
{
    cr_assert_eq(parse("694d5765fc71500b"), 0x694d5765fc71500b);
    cr_assert_eq(parse("1234567890123456"), 0x1234567890123456,
                 "16 digits are hexadecimal");
    cr_assert_eq(parse("0"), 0);
}

Test(lease_id, exact_decimal_ids_are_accepted)
{
    cr_assert_eq(parse("7587817042727751691"), 0x694d5765fc71500b);
}

Test(lease_id, generated_ids_survive_rounding_to_53_bits)
{
    for (int i = 0; i < 1000; i++) {
        int64_t id = lease_id_new();
        char text[32];

        snprintf(text, sizeof(text), "%.16e", (double)id); /* 7.7434921789790474e+18 */
        cr_assert_eq((int64_t)strtod(text, NULL), id);
        memmove(text + 1, text + 2, 16); /* as jq 1.6 prints it */
        strcpy(text + 17, "00");
        cr_assert_eq(parse(text), id, "%s", text);
        snprintf(text, sizeof(text), "%" PRId64, id);
        cr_assert_eq(parse(text), id);
    }
}

Test(lease_id, a_rounded_id_never_names_another_lease)
{
    int64_t id;

    cr_assert_eq(lease_id_parse("7587817042727751600", &id, &err), ERR_INVALID);
    cr_assert_not_null(strstr(err.text, "lease_hex"));
}

Test(lease_id, invalid_ids_are_rejected)
{
    static const char *const wrong[] = {"",  " 1", "x1", "1 ", "12345678901234567890123",
                                        "-", "0x"};

    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        int64_t id;

        cr_assert_eq(lease_id_parse(wrong[i], &id, &err), ERR_INVALID, "%s", wrong[i]);
    }
}
