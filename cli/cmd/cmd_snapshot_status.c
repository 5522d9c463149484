/* kvctl snapshot status: verifies a backup and prints its metadata. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/command.h"
#include "cli/history/etcd_file.h"
#include "node/backup/backup_check.h"

struct options {
    bool skip_hash_check;
};

static const struct option_spec specs[] = {
    {"skip-hash-check", 0, OPTION_FLAG, offsetof(struct options, skip_hash_check), NULL,
     "accept an etcd snapshot whose SHA-256 is missing or wrong"},
};

static const struct options defaults = {0};

static int read_etcd(const struct etcd_snapshot *snapshot, struct backup_status *out,
                     struct err *err)
{
    struct etcd_contents contents;
    int rc = etcd_snapshot_read(snapshot, NULL, NULL, &contents, err);

    if (rc == 0) {
        out->about = (struct backup_about){.taken_ms = -1, /* etcd does not record it */
                                           .revision = contents.state.revision,
                                           .keys = contents.state.keys,
                                           .hash = contents.hash};
        out->file_size = contents.size;
    }
    return rc;
}

static int read_kvd(int fd, const char *path, struct backup_status *out, struct err *err)
{
    struct stat file;

    if (fstat(fd, &file) != 0) {
        return err_set(err, ERR_IO, "%s: %s", path, strerror(errno));
    }
    out->file_size = (uint64_t)file.st_size;
    return backup_check(fd, path, &out->about, err);
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    const struct options *options = values;
    int fd = open(args[0], O_RDONLY | O_CLOEXEC);
    const struct etcd_snapshot etcd = etcd_file(fd, args[0], options->skip_hash_check);
    struct backup_status backup = {0};
    int rc;

    (void)n_args;
    if (fd < 0) {
        return command_fail(err, EXIT_INPUT, "%s: %s", args[0], strerror(errno));
    }
    rc = etcd_snapshot_detect(fd) ? read_etcd(&etcd, &backup, err)
                                  : read_kvd(fd, args[0], &backup, err);
    if (rc == 0) {
        print_backup(&session->printer, &backup);
    }
    close(fd);
    return exit_code_of(rc);
}

const struct command command_snapshot_status = {
    .name = "snapshot status",
    .args = "FILE",
    .summary = "verify a backup and show its metadata",
    .details =
        "Prints the state hash, revision, number of keys, file size and creation\n"
        "time. Reads the whole file and exits with code 3 if it is corrupt,\n"
        "truncated or not a backup.\n\n"
        "FILE can also be a snapshot of etcd 3.4 to 3.7. The hash and size are then\n"
        "those that etcdutl prints, the time is unknown, and kvctl reports\n"
        "anything that it could not restore.\n\n"
        "Example:\n"
        "  kvctl snapshot status /backup/kvd.db -w table\n",
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .defaults = &defaults,
    .options_size = sizeof(struct options),
    .args_min = 1,
    .args_max = 1,
    .offline = true,
    .run = run,
};
