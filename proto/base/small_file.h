/* Reads small files that operators replace at run time: keys, certificates and tokens.
 * Any thread; may block on the disk. */
#ifndef KVD_BASE_SMALL_FILE_H
#define KVD_BASE_SMALL_FILE_H

#include <stdbool.h>
#include <sys/stat.h>

#include "base/buf.h"
#include "base/err.h"

/* File metadata that reveals a change without reading the content. */
struct file_mark {
    dev_t device;
    ino_t inode;
    off_t size;
    struct timespec changed;
};

struct file_mark file_mark_of(const struct stat *st);

/* Returns all zeros if the file does not exist or path is NULL. */
struct file_mark file_mark_at(const char *path);

bool file_mark_same(const struct file_mark *a, const struct file_mark *b);

/* Appends the whole file, up to the buffer's limit, and strips a byte order mark. Never
 * blocks on a pipe. err names the file. */
int small_file_read(const char *path, struct buf *out, struct err *err);

#endif
