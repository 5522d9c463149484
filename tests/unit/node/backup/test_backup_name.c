#include "node/backup/backup_name.h"

#include <criterion/criterion.h>
#include <string.h>

static void same(const struct backup_name *name, const char *text)
{
    char written[BACKUP_NAME_MAX];
    struct backup_name read;

    backup_name_write(name, written);
    cr_assert_str_eq(written, text);
    cr_assert(backup_name_read(&read, text));
    backup_name_write(&read, written);
    cr_assert_str_eq(written, text);
    cr_assert_eq(read.at_ms, name->at_ms);
}

Test(backup_name, contains_all_that_a_restore_needs)
{
    struct backup_name state, archive;

    memset(&state, 0, sizeof(state));
    memset(&archive, 0, sizeof(archive));
    state.at_ms = 1798045093042;
    state.revision = 88120;
    state.index = 90305;
    same(&state, "20261223T165813.042Z-r88120-i90305.db");
    archive = state;
    archive.kind = BACKUP_ARCHIVE;
    archive.first = 90300;
    archive.piped = true;
    same(&archive, "20261223T165813.042Z-r88120-i90300-90305.log.piped");
    cr_assert(
        backup_name_is_piped("/b/20261223T165813.042Z-r88120-i90300-90305.log.piped"));
    cr_assert_not(backup_name_is_piped("piped"));
}

Test(backup_name, other_names_are_rejected)
{
    static const char *const others[] = {
        "",
        "LOCK",
        "until",
        "kvd.db",
        "20261223T165813.042Z-r88120-i90305.db.part",
        "20261223T165813.042Z-r88120-i90305.db.proof",
        "20261323T165813.042Z-r88120-i90305.db",
        "20261223T165813.042Z-r088120-i90305.db",
        "20261223T165813.042Z-r1-i9-8.log",
        "20261223T165813.042Z-r1-i0-8.log",
        "20261223T165813.042Z-r1-i8.log",
        "20261223T165813.042Z-r1-i99999999999999999999999.db",
    };
    struct backup_name name;

    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
        cr_expect_not(backup_name_read(&name, others[i]), "%s", others[i]);
    }
}
