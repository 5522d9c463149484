/* kvctl snapshot status: verifies a backup and prints its metadata. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/command.h"
#include "node/backup/backup_check.h"

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    int fd = open(args[0], O_RDONLY | O_CLOEXEC);
    struct backup_status backup = {0};
    struct stat file;
    int rc;

    (void)values;
    (void)n_args;
    if (fd < 0) {
        return command_fail(err, EXIT_INPUT, "%s: %s", args[0], strerror(errno));
    }
    rc = backup_check(fd, args[0], &backup.about, err);
    if (rc == 0 && fstat(fd, &file) == 0) {
        backup.file_size = (uint64_t)file.st_size;
        print_backup(&session->printer, &backup);
    }
    close(fd);
    return exit_code_of(rc);
}

const struct command command_snapshot_status = {
    .name = "snapshot status",
    .args = "FILE",
    .summary = "verify a backup and show its metadata",
    .details = "Prints the state hash, revision, number of keys, file size and creation\n"
               "time. Reads the whole file and exits with code 3 if it is corrupt,\n"
               "truncated or not a backup.\n\n"
               "Example:\n"
               "  kvctl snapshot status /backup/kvd.db -w table\n",
    .args_min = 1,
    .args_max = 1,
    .offline = true,
    .run = run,
};
