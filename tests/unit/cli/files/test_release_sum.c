/* A release's checksum matches that of sha256sum. */
#include <criterion/criterion.h>

#include "cli/files/release_sum.h"

Test(release_sum, matches_the_hash_of_sha256sum_output)
{
    struct release_sum sum;
    char text[RELEASE_SUM_TEXT];

    release_sum_begin(&sum);
    release_sum_add(&sum, slice_str("a\nb\\c"), slice_str("x"));
    release_sum_add(&sum, slice_str("server.ini"), slice_str("port = 8080\n"));
    release_sum_add(&sum, slice_str("z"), slice_of(NULL, 0));
    release_sum_end(&sum, text);

    cr_assert_str_eq(text,
                     "a46f33ca7572bae367e3fc718b763d92d0f5e457621ccf9505384db9a787bfa1");
}
