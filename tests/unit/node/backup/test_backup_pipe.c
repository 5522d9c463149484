#include "node/backup/backup_pipe.h"

#include <fcntl.h>

#include "tests/unit/node/backup/folders.h"

TestSuite(backup_pipe, .init = folder_make, .fini = folder_remove);

static struct backup_pipe pipe_;
static sigset_t mask;
static int fd;

Test(backup_pipe, filters_a_file)
{
    char found[8] = "";
    int file;

    file_make("a", "abc");
    file = open(in_folder("a"), O_RDONLY);
    cr_assert_eq(backup_pipe_open(&pipe_, "tr a-z A-Z", file, -1, &mask, &fd, &err), 0);
    cr_assert_eq(read(fd, found, sizeof(found)), 3);
    cr_assert_str_eq(found, "ABC");
    close(fd);
    close(file);
    cr_assert_eq(backup_pipe_close(&pipe_, &err), 0);
    cr_assert_eq(backup_pipe_close(&pipe_, &err), 0); /* closing twice is safe */
}

Test(backup_pipe, a_failure_is_reported)
{
    int file = open("/dev/null", O_WRONLY);

    cr_assert_eq(backup_pipe_open(&pipe_, "kill -9 $$", -1, file, &mask, &fd, &err), 0);
    close(fd);
    close(file);
    cr_assert_eq(backup_pipe_close(&pipe_, &err), ERR_INVALID);
    cr_assert_not_null(strstr(err.text, "exit code 137"), "%s", err.text);
}
