#include "node/backup/backup_write.h"

#include <fcntl.h>
#include <sys/file.h>

#include "tests/unit/node/backup/folders.h"

TestSuite(backup_write, .init = folder_make, .fini = folder_remove);

static sigset_t mask;

static int write_text(const char *name, const char *text, const char *command)
{
    const char *path = in_folder(name);
    struct backup_write write;
    int rc = backup_write_open(&write, path, command, &mask, &err);

    rc = rc == 0 ? backup_write_bytes(&write, slice_str(text), &err) : rc;
    rc = backup_write_end(&write, rc, &err);
    rc = rc == 0 ? backup_write_keep(&write, &err) : rc;
    backup_write_close(&write);
    return rc;
}

Test(backup_write, a_file_appears_atomically_and_is_private)
{
    struct stat file;

    cr_assert_eq(write_text("b", "all of it", NULL), 0, "%s", err.text);
    cr_assert(file_is("b", "all of it"));
    cr_assert_eq(stat(in_folder("b"), &file), 0);
    cr_assert_eq(file.st_mode & 0777, 0600);
    cr_assert_eq(files_in_folder(), 1);
}

Test(backup_write, a_command_filters_the_data)
{
    cr_assert_eq(write_text("b", "abc", "tr a-z A-Z"), 0, "%s", err.text);
    cr_assert(file_is("b", "ABC"));
}

Test(backup_write, a_command_that_fails_leaves_the_earlier_file)
{
    file_make("b", "earlier");
    cr_assert_eq(write_text("b", "abc", "cat; exit 7"), ERR_IO);
    cr_assert_not_null(strstr(err.text, "exit code 7"), "%s", err.text);
    cr_assert(file_is("b", "earlier"));
    cr_assert_eq(files_in_folder(), 1);
}

Test(backup_write, concurrent_writers_are_rejected)
{
    int other = open(in_folder("b.part"), O_RDWR | O_CREAT, 0600);

    cr_assert_eq(flock(other, LOCK_EX), 0);
    cr_assert_eq(write_text("b", "abc", NULL), ERR_BUSY);
    close(other);
    cr_assert_eq(write_text("b", "abc", NULL), 0, "%s", err.text);
}

Test(backup_write, a_missing_directory_is_reported)
{
    cr_assert_eq(write_text("none/b", "abc", NULL), ERR_IO);
    cr_assert_not_null(strstr(err.text, "none/b.part"), "%s", err.text);
}
