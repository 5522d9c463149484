#include "node/datadir/twin_file.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"

#define N_COPIES 2

int twin_file_read(struct disk *disk, const char *dir, const char *name,
                   char text[SMALLFILE_MAX], struct err *err)
{
    char *path = mem_printf("%s/%s", dir, name);
    struct disk_file *file;
    bool intact = false;
    int rc = disk->ops->open(disk, path, DISK_READ_ONLY, &file);

    if (rc < 0) {
        rc = atomic_file_error(err, rc, "open", path);
        free(path);
        return rc;
    }
    for (uint64_t i = 0; i < N_COPIES && rc == 0 && !intact; i++) {
        ssize_t len = disk_read_all(disk, file, text, SMALLFILE_MAX, i * SMALLFILE_MAX);

        rc = len < 0 ? atomic_file_error(err, (int)len, "read", path) : 0;
        intact = len == SMALLFILE_MAX && atomic_file_is_sealed(text);
    }
    disk->ops->close(file);
    if (rc == 0 && !intact) {
        rc = err_set(err, ERR_CORRUPT,
                     "%s is damaged: neither of its two copies is intact", path);
    }
    free(path);
    return rc;
}

static int write_copies(struct disk *disk, struct disk_file *file, const char *text)
{
    char block[SMALLFILE_MAX] = {0};
    int rc = 0;

    snprintf(block, sizeof(block), "%s", text);
    for (uint64_t i = 0; i < N_COPIES && rc == 0; i++) {
        rc = disk_write_all(disk, file, block, sizeof(block), i * SMALLFILE_MAX);
        rc = rc == 0 ? disk->ops->sync(file) : rc;
    }
    return rc;
}

/* Renames the file into place once it is complete. */
static int create(struct disk *disk, const char *dir, const char *path, const char *text)
{
    char *tmp_path = mem_printf("%s.tmp", path);
    struct disk_file *file;
    int rc = disk->ops->open(disk, tmp_path, DISK_CREATE, &file);

    if (rc == 0) {
        rc = write_copies(disk, file, text);
        disk->ops->close(file);
    }
    if (rc == 0) {
        rc = disk->ops->rename(disk, tmp_path, path);
    }
    if (rc == 0) {
        rc = disk->ops->sync_dir(disk, dir);
    }
    free(tmp_path);
    return rc;
}

int twin_file_write(struct disk *disk, const char *dir, const char *name,
                    const char text[SMALLFILE_MAX], struct err *err)
{
    char *path = mem_printf("%s/%s", dir, name);
    struct disk_file *file;
    int rc = disk->ops->open(disk, path, 0, &file);

    if (rc == 0) {
        rc = write_copies(disk, file, text);
        disk->ops->close(file);
    } else if (rc == -ENOENT) {
        rc = create(disk, dir, path, text);
    }
    if (rc < 0) {
        rc = atomic_file_error(err, rc, "write", path);
    }
    free(path);
    return rc;
}
