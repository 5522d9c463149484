#include <criterion/criterion.h>

#include "cli/errors.h"
#include "cli/session.h"

/* Commands that use libkvd take the second path. */
Test(exit, codes_of_kvctl_have_the_same_exit_code_on_both_paths)
{
    static const struct {
        int rc;
        int code;
    } rows[] = {{ERR_CONFLICT, 4}, {ERR_UNMET, 4},        {ERR_UNSAFE, 4},
                {ERR_DAMAGED, 4},  {ERR_WRONG_SERVER, 4}, {ERR_LOCK_LOST, 122}};

    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        cr_expect_eq((int)exit_code_of(rows[i].rc), rows[i].code, "%d", rows[i].rc);
        cr_expect_eq((int)session_kvd_exit_code(rows[i].rc), rows[i].code, "%d",
                     rows[i].rc);
    }
}
