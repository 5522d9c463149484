#include "node/backup/backup_folder.h"

#include "tests/unit/node/backup/folders.h"

TestSuite(backup_folder, .init = folder_make, .fini = folder_remove);

static struct backup_folder found;

static void read_folder(void)
{
    cr_assert_eq(backup_folder_read(&found, folder, &err), 0, "%s", err.text);
}

static void reaches(size_t state, uint64_t index, int64_t revision)
{
    struct backup_reach reach = backup_folder_reach(&found, &found.states[state]);

    cr_assert_eq(reach.index, index, "%lu", (unsigned long)reach.index);
    cr_assert_eq(reach.revision, revision, "%ld", (long)reach.revision);
}

Test(backup_folder, archives_extend_a_snapshot_up_to_the_first_gap)
{
    file_make("20261223T100000.000Z-r10-i20.db", "");
    file_make("20261223T100000.500Z-r11-i15-22.log", "");
    file_make("20261223T100001.000Z-r12-i23-23.log", "");
    file_make("20261223T100002.000Z-r14-i23-30.log", ""); /* includes the previous one */
    file_make("20261223T100003.000Z-r17-i32-40.log", ""); /* 31 is missing */
    file_make("20261223T110000.000Z-r16-i35.db", "");
    file_make("LOCK", "");
    read_folder();
    cr_assert_eq(found.n_states, 2);
    cr_assert_eq(found.n_archives, 4);
    reaches(0, 30, 14);
    reaches(1, 40, 17);
    backup_folder_close(&found);
}

Test(backup_folder, an_idle_archive_extends_to_the_until_marker)
{
    struct backup_reach reach;

    file_make("20261223T100000.000Z-r10-i20.db", "");
    cr_assert_eq(backup_until_write(folder, 1798999999123, 20, 1, &err), 0);
    read_folder();
    reach = backup_folder_reach(&found, &found.states[0]);
    cr_assert_eq(reach.at_ms, 1798999999123);
    backup_folder_close(&found);
    cr_assert_eq(backup_until_write(folder, 1798999999123, 21, 1, &err), 0);
    read_folder(); /* entry 21 is missing */
    reach = backup_folder_reach(&found, &found.states[0]);
    cr_assert_eq(reach.at_ms, found.states[0].name.at_ms);
    backup_folder_close(&found);
}

Test(backup_folder, a_missing_directory_is_an_error)
{
    cr_assert_lt(backup_folder_read(&found, "build/none", &err), 0);
    cr_assert_not_null(strstr(err.text, "build/none"), "%s", err.text);
    backup_folder_close(&found);
}
