#include "wire/retry_info.h"

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

static const char second_detail[] =
    "CAgSBGJ1c3kaJwojdHlwZS5nb29nbGVhcGlzLmNvbS9nb29nbGUucnBjLkhlbHASABo2Cih0eXBlLmdv"
    "b2dsZWFwaXMuY29tL2dvb2dsZS5ycGMuUmV0cnlJbmZvEgoKCAgCEIHKte4B";
static const char no_delay[] =
    "CAgSBGJ1c3kaLAoodHlwZS5nb29nbGVhcGlzLmNvbS9nb29nbGUucnBjLlJldHJ5SW5mbxIA";
static const char negative[] =
    "CAgSBGJ1c3kaRAoodHlwZS5nb29nbGVhcGlzLmNvbS9nb29nbGUucnBjLlJldHJ5SW5mbxIYChYI/f//"
    "////////ARD7//////////8B";
static const char huge[] =
    "CAgSBGJ1c3kaOgoodHlwZS5nb29nbGVhcGlzLmNvbS9nb29nbGUucnBjLlJldHJ5SW5mbxIOCgwI////"
    "//////9/EAA=";
static const char other_type[] =
    "CAgSBGJ1c3kaLQojdHlwZS5nb29nbGVhcGlzLmNvbS9nb29nbGUucnBjLkhlbHASBgoECAIQAA==";

Test(retry_info, the_delay_is_found_rounded_up_and_bounded)
{
    cr_expect_eq(retry_info_ms(slice_str(second_detail)), 2501);
    cr_expect_eq(retry_info_ms(slice_str(no_delay)), 1);
    cr_expect_eq(retry_info_ms(slice_str(negative)), 1);
    cr_expect_eq(retry_info_ms(slice_str(huge)), RETRY_INFO_MAX_MS);
    cr_expect_eq(retry_info_ms(slice_str(other_type)), 0);
}

Test(retry_info, a_truncated_value_has_no_delay)
{
    for (size_t len = 0; len < strcspn(second_detail, "="); len++) {
        cr_assert_eq(retry_info_ms(slice_of(second_detail, len)), 0, "%zu bytes", len);
    }
}

Test(retry_info, any_changed_byte_gives_a_delay_in_range)
{
    size_t len = strlen(second_detail);

    for (size_t i = 0; i < 256 * len; i++) {
        uint8_t *changed = mem_dup(second_detail, len);
        int ms;

        changed[i / 256] = (uint8_t)i;
        ms = retry_info_ms(slice_of(changed, len));
        cr_assert(ms >= 0 && ms <= RETRY_INFO_MAX_MS);
        free(changed);
    }
}
