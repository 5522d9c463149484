/* Writing a folder. Sub-folders are opened one component at a time without following
 * symbolic links, so that nothing is ever written outside of the folder. */
#include "cli/files/folder_write.h"

#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/mem.h"
#include "cli/files/file_replace.h"
#include "cli/files/links.h"

#define SYNC_SINGLY 16 /* files that wait for the disk one by one */

struct tree_writer {
    char *folder;
    int root;
    char **paths;
    json_t *private; /* set of new directories that hold only private files */
    bool *written;   /* temporary files that exist */
    dev_t device;    /* of the folder */
    bool mounts;     /* something else is mounted below it */
    size_t n;
    bool overwrite;
    char *open_path; /* the sub-folder that open_fd is; NULL: none */
    int open_fd;
};

/* ---- paths ---- */

int tree_path_check(struct slice path, struct err *err)
{
    const char *why = NULL;
    size_t depth = 0;

    if (path.len == 0 || path.len >= PATH_MAX) {
        why = path.len == 0 ? "it is empty" : "it is too long";
    } else if (memchr(path.ptr, 0, path.len) != NULL) {
        why = "it contains a zero byte";
    }
    for (size_t from = 0; why == NULL && from <= path.len; depth++) {
        const uint8_t *at = path.ptr + from;
        const uint8_t *slash = memchr(at, '/', path.len - from);
        size_t len = slash != NULL ? (size_t)(slash - at) : path.len - from;

        if (len == 0) {
            why = "it begins or ends with a slash or has two in a row";
        } else if (len <= 2 && memcmp(at, "..", len) == 0) {
            why = "it contains . or ..";
        } else if (len > NAME_MAX) {
            why = "a path component is longer than 255 bytes";
        } else if (depth > LIMIT_TREE_DEPTH) {
            why = "it is nested too deeply";
        }
        from += len + 1;
    }
    if (why != NULL) {
        return err_set(err, ERR_INVALID, "\"%.*s\" cannot be a file: %s",
                       (int)(path.len < 200 ? path.len : 200), (const char *)path.ptr,
                       why);
    }
    return 0;
}

static int compare_paths(const void *a, const void *b)
{
    return slice_cmp(*(const struct slice *)a, *(const struct slice *)b);
}

/* A path whose parent is also a path cannot be written: the parent would be a file and a
 * folder at once. */
static int check_parents(struct slice path, const struct slice *paths, size_t n,
                         struct err *err)
{
    for (size_t len = 0; len < path.len; len++) {
        struct slice parent = slice_of(path.ptr, len);

        if (path.ptr[len] == '/' &&
            bsearch(&parent, paths, n, sizeof(*paths), compare_paths) != NULL) {
            return err_set(
                err, ERR_INVALID, "\"%.*s\" would be a file and the folder of \"%.*s\"",
                (int)len, (const char *)path.ptr, (int)path.len, (const char *)path.ptr);
        }
    }
    return 0;
}

int tree_paths_check(const struct slice *paths, size_t n, struct err *err)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = tree_path_check(paths[i], err);
    }
    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = check_parents(paths[i], paths, n, err);
    }
    return rc;
}

static int check_existing(const struct tree_writer *w, struct err *err)
{
    for (size_t i = 0; i < w->n; i++) {
        struct stat st;

        if (fstatat(w->root, w->paths[i], &st, AT_SYMLINK_NOFOLLOW) != 0) {
            if (errno == ENOENT || errno == ENOTDIR) {
                continue;
            }
            return err_set(err, ERR_IO, "%s/%s: %s", w->folder, w->paths[i],
                           strerror(errno));
        }
        if (S_ISDIR(st.st_mode)) {
            return err_set(err, ERR_INVALID,
                           "%s/%s is a directory and cannot be replaced by a file",
                           w->folder, w->paths[i]);
        }
        if (!w->overwrite) {
            return err_set(err, ERR_INVALID, "%s/%s exists; --yes replaces it", w->folder,
                           w->paths[i]);
        }
    }
    return 0;
}

/* ---- folders ---- */

/* Opens a folder below another, makes it when it is missing. path: from the root. */
static int step_into(const struct tree_writer *w, int parent, const char *name,
                     struct slice path, struct err *err)
{
    int fd;

    if (mkdirat(parent, name, 0755) == 0) {
        json_object_setn_new_nocheck(w->private, (const char *)path.ptr, path.len,
                                     json_null());
    } else if (errno != EEXIST) {
        return err_set(err, ERR_IO, "create directory %s in %s: %s", name, w->folder,
                       strerror(errno));
    }
    fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0) {
        return err_set(err, ERR_INVALID, "directory %s in %s: %s", name, w->folder,
                       errno == ENOTDIR || errno == ELOOP ? "something else has this name"
                                                          : strerror(errno));
    }
    return fd;
}

static void leave_folder(struct tree_writer *w)
{
    if (w->open_path != NULL) {
        close(w->open_fd);
        free(w->open_path);
    }
    w->open_path = NULL;
    w->open_fd = -1;
}

static dev_t device_of(int fd)
{
    struct stat st = {0};

    fstat(fd, &st);
    return st.st_dev;
}

/* The folder of a path; it stays open, as the next path is likely to share it. */
static int folder_of(struct tree_writer *w, const char *path, struct err *err)
{
    const char *slash = strrchr(path, '/');
    char *folder =
        slash != NULL ? mem_dup(path, (size_t)(slash - path) + 1) : mem_strdup("");
    char *rest = folder;
    char *name;
    int fd;

    if (slash != NULL) {
        folder[slash - path] = '\0';
    }
    if (w->open_path != NULL && strcmp(w->open_path, folder) == 0) {
        free(folder);
        return w->open_fd;
    }
    leave_folder(w);
    w->open_path = mem_strdup(folder);
    fd = fcntl(w->root, F_DUPFD_CLOEXEC, 0);
    while (fd >= 0 && *folder != '\0' && (name = strsep(&rest, "/")) != NULL) {
        int next = step_into(w, fd, name,
                             slice_of(path, (size_t)(name - folder) + strlen(name)), err);

        close(fd);
        fd = next;
    }
    free(folder);
    w->open_fd = fd;
    if (fd < 0) {
        free(w->open_path);
        w->open_path = NULL;
        return fd;
    }
    w->mounts = w->mounts || device_of(fd) != w->device;
    return fd;
}

static const char *name_of(const char *path)
{
    const char *slash = strrchr(path, '/');

    return slash != NULL ? slash + 1 : path;
}

#define TEMPORARY_MAX 64

static void temporary_name(size_t i, char out[TEMPORARY_MAX])
{
    snprintf(out, TEMPORARY_MAX, ".kvctl-%ld-%zu", (long)getpid(), i);
}

/* ---- life ---- */

static int create_root(const char *folder, struct err *err)
{
    char *target = link_follow(folder, err);
    int rc = 0;

    if (target == NULL && access(folder, F_OK) == 0) {
        (void)fprintf(stderr, "warning: following another user's symbolic link at %s\n",
                      folder);
        return 0;
    }
    if (target == NULL) {
        return ERR_INVALID;
    }
    if (mkdir(target, 0777) != 0 && errno != EEXIST) {
        rc = err_set(err, ERR_IO, "create directory %s: %s", target, strerror(errno));
    }
    free(target);
    return rc;
}

int tree_writer_open(const char *folder, const struct slice *paths, size_t n,
                     bool overwrite, struct tree_writer **out, struct err *err)
{
    struct tree_writer *w = mem_zero(sizeof(*w));
    int rc = tree_paths_check(paths, n, err);

    *w = (struct tree_writer){.folder = mem_strdup(folder),
                              .root = -1,
                              .paths = mem_zero(n * sizeof(char *)),
                              .private = json_object(),
                              .written = mem_zero(n * sizeof(bool)),
                              .overwrite = overwrite,
                              .open_fd = -1};
    for (size_t i = 0; rc == 0 && i < n; i++) {
        w->paths[i] = mem_printf("%.*s", (int)paths[i].len, (const char *)paths[i].ptr);
        w->n++;
        CHECK(i == 0 || strcmp(w->paths[i - 1], w->paths[i]) < 0);
    }
    if (rc != 0) {
        goto fail;
    }
    rc = create_root(folder, err);
    if (rc != 0) {
        goto fail;
    }
    w->root = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (w->root < 0) {
        rc = err_set(err, ERR_INVALID, "open directory %s: %s", folder, strerror(errno));
        goto fail;
    }
    w->device = device_of(w->root);
    rc = check_existing(w, err);
    if (rc != 0) {
        goto fail;
    }
    *out = w;
    return 0;

fail:
    tree_writer_close(w);
    return rc;
}

static int write_all(int fd, struct slice content)
{
    while (content.len > 0) {
        ssize_t n = write(fd, content.ptr, content.len);

        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n < 0) {
            return -1;
        }
        content = slice_of(content.ptr + n, content.len - (size_t)n);
    }
    return 0;
}

int tree_writer_add(struct tree_writer *w, size_t i, struct slice content, mode_t mode,
                    struct err *err)
{
    char name[TEMPORARY_MAX];
    int rc = 0;
    int folder;
    int fd;

    CHECK(i < w->n && !w->written[i]);
    folder = folder_of(w, w->paths[i], err);
    if (folder < 0) {
        return folder;
    }
    for (const char *slash = strchr(w->paths[i], '/');
         slash != NULL && (mode & (S_IRWXG | S_IRWXO)) != 0;
         slash = strchr(slash + 1, '/')) {
        json_object_deln(w->private, w->paths[i], (size_t)(slash - w->paths[i]));
    }
    temporary_name(i, name);
    fd = openat(folder, name, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, mode);
    if (fd < 0) {
        return err_set(err, ERR_IO, "create a temporary file for %s/%s: %s", w->folder,
                       w->paths[i], strerror(errno));
    }
    w->written[i] = true;
    if (write_all(fd, content) != 0) {
        rc = err_set(err, ERR_IO, "write %s/%s: %s", w->folder, w->paths[i],
                     strerror(errno));
    }
    if (close(fd) != 0 && rc == 0) { /* NFS reports a full disk here */
        rc = err_set(err, ERR_IO, "write %s/%s: %s", w->folder, w->paths[i],
                     strerror(errno));
    }
    return rc;
}

/* Waits until a temporary file is on the disk. */
static int sync_temporary(struct tree_writer *w, size_t i, struct err *err)
{
    char name[TEMPORARY_MAX];
    int folder = folder_of(w, w->paths[i], err);
    int rc = 0;
    int fd;

    if (folder < 0) {
        return folder;
    }
    temporary_name(i, name);
    fd = openat(folder, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0 || fsync(fd) != 0) {
        rc = err_set(err, ERR_IO, "sync %s/%s: %s", w->folder, w->paths[i],
                     strerror(errno));
    }
    if (fd >= 0) {
        close(fd);
    }
    return rc;
}

/* Many files wait for the disk together: one wait for the whole file system costs less
 * than one for each of them. For a few it could cost more, as others write there, too. */
static bool sync_together(const struct tree_writer *w)
{
    return w->n > SYNC_SINGLY && !w->mounts;
}

static int sync_all(const struct tree_writer *w, struct err *err)
{
    return syncfs(w->root) == 0
               ? 0
               : err_set(err, ERR_IO, "sync %s: %s", w->folder, strerror(errno));
}

static int sync_contents(struct tree_writer *w, struct err *err)
{
    int rc = 0;

    if (sync_together(w)) {
        return sync_all(w, err);
    }
    for (size_t i = 0; rc == 0 && i < w->n; i++) {
        rc = sync_temporary(w, i, err);
    }
    return rc;
}

/* Gives a temporary file its name. */
static int rename_temporary(struct tree_writer *w, size_t i, struct err *err)
{
    char name[TEMPORARY_MAX];
    int folder = folder_of(w, w->paths[i], err);

    if (folder < 0) {
        return folder;
    }
    temporary_name(i, name);
    if (w->overwrite) {
        link_warn_replaced(w->root, w->folder, w->paths[i]);
    }
    if ((w->overwrite ? renameat(folder, name, folder, name_of(w->paths[i]))
                      : file_rename_new(folder, name, name_of(w->paths[i]))) != 0) {
        return err_set(err, ERR_IO, "rename a file to %s/%s: %s", w->folder, w->paths[i],
                       strerror(errno));
    }
    w->written[i] = false;
    return 0;
}

static bool same_folder(const char *a, const char *b)
{
    size_t len = (size_t)(name_of(a) - a);

    return len == (size_t)(name_of(b) - b) && memcmp(a, b, len) == 0;
}

/* Before the files get their names, which may be confidential too. */
static int restrict_folders(const struct tree_writer *w, struct err *err)
{
    const char *path;
    const json_t *unused;

    json_object_foreach(w->private, path, unused)
    {
        if (fchmodat(w->root, path, S_IRWXU, 0) != 0) {
            return err_set(err, ERR_IO, "chmod %s/%s: %s", w->folder, path,
                           strerror(errno));
        }
    }
    return 0;
}

int tree_writer_commit(struct tree_writer *w, struct err *err)
{
    int rc;

    for (size_t i = 0; i < w->n; i++) {
        CHECK(w->written[i]);
    }
    rc = restrict_folders(w, err);
    rc = rc == 0 ? sync_contents(w, err) : rc;
    for (size_t i = 0; rc == 0 && i < w->n; i++) {
        bool last = i + 1 == w->n || !same_folder(w->paths[i], w->paths[i + 1]);

        rc = rename_temporary(w, i, err);
        if (rc == 0 && last && !sync_together(w) &&
            file_sync_directory(w->open_fd) != 0) {
            rc = err_set(err, ERR_IO, "sync the directory of %s/%s: %s", w->folder,
                         w->paths[i], strerror(errno));
        }
    }
    return rc == 0 && sync_together(w) ? sync_all(w, err) : rc;
}

void tree_writer_close(struct tree_writer *w)
{
    if (w == NULL) {
        return;
    }
    for (size_t i = 0; i < w->n; i++) {
        char name[TEMPORARY_MAX];
        int folder = w->written[i] ? folder_of(w, w->paths[i], NULL) : -1;

        if (folder >= 0) {
            temporary_name(i, name);
            unlinkat(folder, name, 0);
        }
    }
    leave_folder(w);
    for (size_t i = 0; i < w->n; i++) {
        free(w->paths[i]);
    }
    free(w->paths);
    free(w->written);
    json_decref(w->private);
    free(w->folder);
    if (w->root >= 0) {
        close(w->root);
    }
    free(w);
}
