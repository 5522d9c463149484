#include "base/small_file.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/bom.h"

#define CHUNK_BYTES 4096

/* Uses ctime, because a copy may preserve the modification time. */
struct file_mark file_mark_of(const struct stat *st)
{
    return (struct file_mark){
        .device = st->st_dev,
        .inode = st->st_ino,
        .size = st->st_size,
        .changed = st->st_ctim,
    };
}

struct file_mark file_mark_at(const char *path)
{
    struct stat st;

    return path != NULL && stat(path, &st) == 0 ? file_mark_of(&st)
                                                : (struct file_mark){0};
}

bool file_mark_same(const struct file_mark *a, const struct file_mark *b)
{
    return a->device == b->device && a->inode == b->inode && a->size == b->size &&
           a->changed.tv_sec == b->changed.tv_sec &&
           a->changed.tv_nsec == b->changed.tv_nsec;
}

static int cannot_read(const char *path, struct err *err)
{
    return err_set(err, ERR_IO, "cannot read %s: %s", path, strerror(errno));
}

static int read_all(int fd, const char *path, struct buf *out, struct err *err)
{
    uint8_t chunk[CHUNK_BYTES];
    ssize_t n;
    int rc = 0;

    while (rc == 0 && (n = read(fd, chunk, sizeof(chunk))) != 0) {
        if (n < 0) {
            rc = cannot_read(path, err);
        } else if (buf_append(out, chunk, (size_t)n) != 0) {
            rc = err_set(err, ERR_TOO_BIG, "%s is larger than %zu KiB", path,
                         out->max / 1024);
        }
    }
    explicit_bzero(chunk, sizeof(chunk));
    return rc;
}

int small_file_read(const char *path, struct buf *out, struct err *err)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    bool at_start = buf_len(out) == 0;
    struct stat st;
    int rc;

    if (fd < 0) {
        return cannot_read(path, err);
    }
    if (fstat(fd, &st) == 0 && !S_ISREG(st.st_mode)) {
        rc = err_set(err, ERR_INVALID, "%s is not a file", path);
    } else {
        rc = read_all(fd, path, out, err);
    }
    close(fd);
    if (rc == 0 && at_start) {
        bom_strip(out);
    }
    return rc;
}
