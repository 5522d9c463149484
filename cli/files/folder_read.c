/* Listing and reading. The walk opens folders by descriptor (openat), so that a folder
 * that is renamed meanwhile cannot lead it elsewhere. It fails on the first entry that
 * cannot be stored, with its path and what to do. */
#include "cli/files/folder_read.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/array.h"
#include "base/limits.h"
#include "base/mem.h"
#include "cli/print/quote.h"

/* The folders above the current one: a link back to one of them is a loop. */
struct ancestor {
    const struct ancestor *up;
    dev_t dev;
    ino_t ino;
    bool closed; /* other users cannot enter it, or a subdirectory above it */
};

struct walk {
    struct tree *tree;
    size_t room; /* of tree->files */
    unsigned flags;
};

#define MOUNT_DATA  "..data" /* as Kubernetes calls it */
#define MOUNT_LINKS MOUNT_DATA "/"

char *tree_path_text(const struct tree *tree, const char *path)
{
    char *whole = mem_printf("%s%s%s", tree->name, *path != '\0' ? "/" : "", path);
    char *text = quote_unless_plain(slice_str(whole));

    free(whole);
    return text;
}

static int fail_path(const struct tree *tree, const char *path, int rc, const char *why,
                     struct err *err)
{
    char *text = tree_path_text(tree, path);

    err_set(err, rc, "%s: %s", text, why);
    free(text);
    return rc;
}

static int fail_at(const struct walk *walk, const char *path, int rc, const char *why,
                   struct err *err)
{
    return fail_path(walk->tree, path, rc, why, err);
}

static int add_file(struct walk *walk, const char *path, const struct stat *st,
                    const struct ancestor *up, struct err *err)
{
    struct tree *tree = walk->tree;

    if (tree->n == LIMIT_TREE_FILES) {
        return fail_at(walk, path, ERR_TOO_BIG, "the directory contains too many files",
                       err);
    }
    tree->files = array_grow(tree->files, tree->n, &walk->room, sizeof(*tree->files));
    tree->files[tree->n++] = (struct tree_file){
        .path = arena_text(&tree->arena, path),
        .size = (uint64_t)st->st_size,
        .changed_ns =
            (int64_t)st->st_mtim.tv_sec * 1000000000 + (int64_t)st->st_mtim.tv_nsec,
        .mode = st->st_mode & (S_IRWXU | S_IRWXG | S_IRWXO),
        .executable = (st->st_mode & S_IXUSR) != 0,
        .private = (st->st_mode & S_IROTH) == 0 || up->closed,
    };
    tree->bytes += (uint64_t)st->st_size;
    return 0;
}

static int walk_folder(struct walk *walk, int fd, const char *path, size_t depth,
                       const struct ancestor *up, struct err *err);

static int enter_folder(struct walk *walk, int parent, const char *name, const char *path,
                        size_t depth, const struct stat *st, const struct ancestor *up,
                        struct err *err)
{
    int fd;

    if (depth == LIMIT_TREE_DEPTH) {
        return fail_at(walk, path, ERR_TOO_BIG, "directories are nested too deeply", err);
    }
    for (const struct ancestor *a = up; a != NULL; a = a->up) {
        if (a->dev == st->st_dev && a->ino == st->st_ino) {
            return fail_at(walk, path, ERR_INVALID,
                           "this symbolic link points to one of its parent directories",
                           err);
        }
    }
    fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return fail_at(walk, path, ERR_IO, strerror(errno), err);
    }
    return walk_folder(walk, fd, path, depth + 1, up, err);
}

/* A link into a folder that is replaced as a whole. */
static bool is_mounted(int parent, const char *name)
{
    char target[sizeof(MOUNT_LINKS)];
    ssize_t len = readlinkat(parent, name, target, sizeof(target));

    return len == sizeof(target) && memcmp(target, MOUNT_LINKS, strlen(MOUNT_LINKS)) == 0;
}

static int visit(struct walk *walk, int parent, const char *name, const char *path,
                 size_t depth, const struct ancestor *up, struct err *err)
{
    struct stat st;

    if (fstatat(parent, name, &st, AT_SYMLINK_NOFOLLOW) != 0) {
        return fail_at(walk, path, ERR_IO, strerror(errno), err);
    }
    if (S_ISLNK(st.st_mode)) {
        if ((walk->flags & TREE_FOLLOW) == 0 && !is_mounted(parent, name)) {
            return fail_at(walk, path, ERR_INVALID,
                           "is a symbolic link; --follow stores what it points to", err);
        }
        if (fstatat(parent, name, &st, 0) != 0) {
            return fail_at(walk, path, ERR_INVALID,
                           "is a symbolic link whose target does not exist", err);
        }
    }
    if (S_ISDIR(st.st_mode)) {
        return enter_folder(walk, parent, name, path, depth, &st, up, err);
    }
    if (!S_ISREG(st.st_mode)) {
        return fail_at(walk, path, ERR_INVALID,
                       "is neither a regular file nor a directory and cannot be stored",
                       err);
    }
    return add_file(walk, path, &st, up, err);
}

/* Entries that are no part of what is stored. */
static bool is_left_out(struct walk *walk, const char *name, bool mounted)
{
    if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0) {
        return true;
    }
    if ((walk->flags & TREE_NO_GIT) != 0 && strcmp(name, ".git") == 0) {
        walk->tree->n_git++;
        return true;
    }
    return mounted && strncmp(name, "..", 2) == 0;
}

static bool has_mount(int fd)
{
    struct stat st;

    return fstatat(fd, MOUNT_DATA, &st, AT_SYMLINK_NOFOLLOW) == 0 && S_ISLNK(st.st_mode);
}

/* Owns fd. */
static int walk_folder(struct walk *walk, int fd, const char *path, size_t depth,
                       const struct ancestor *up, struct err *err)
{
    DIR *dir = fdopendir(fd);
    struct ancestor here = {.up = up};
    struct dirent *entry;
    bool mounted = dir != NULL && has_mount(fd);
    struct stat st;
    int rc = 0;

    if (dir == NULL || fstat(fd, &st) != 0) {
        rc = fail_at(walk, path, ERR_IO, strerror(errno), err);
        dir != NULL ? closedir(dir) : close(fd);
        return rc;
    }
    here.dev = st.st_dev;
    here.ino = st.st_ino;
    here.closed = up != NULL && (up->closed || (st.st_mode & S_IXOTH) == 0);
    errno = 0;
    while (rc == 0 && (entry = readdir(dir)) != NULL) {
        char *child;

        if (is_left_out(walk, entry->d_name, mounted)) {
            continue;
        }
        child = mem_printf("%s%s%s", path, *path != '\0' ? "/" : "", entry->d_name);
        rc = visit(walk, fd, entry->d_name, child, depth, &here, err);
        free(child);
        errno = 0;
    }
    if (rc == 0 && errno != 0) {
        rc = fail_at(walk, path, ERR_IO, strerror(errno), err);
    }
    closedir(dir);
    return rc;
}

static int by_path(const void *a, const void *b)
{
    return strcmp(((const struct tree_file *)a)->path,
                  ((const struct tree_file *)b)->path);
}

/* Where all that can be seen are links into ..data, the folder is what that one names
 * now: it stays as it is when another takes its place. */
static int open_mounted(int root)
{
    int fd = has_mount(root) ? fcntl(root, F_DUPFD_CLOEXEC, 0) : -1;
    DIR *dir = fd >= 0 ? fdopendir(fd) : NULL;
    struct dirent *entry;
    bool all = dir != NULL;

    while (all && (entry = readdir(dir)) != NULL) {
        all = strncmp(entry->d_name, "..", 2) == 0 || strcmp(entry->d_name, ".") == 0 ||
              is_mounted(root, entry->d_name);
    }
    if (dir != NULL) {
        rewinddir(dir); /* both descriptors share the place */
        closedir(dir);
    } else if (fd >= 0) {
        close(fd);
    }
    return all ? openat(root, MOUNT_DATA, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
}

int tree_open(struct tree *tree, const char *folder, unsigned flags, struct err *err)
{
    struct walk walk = {.tree = tree, .flags = flags};
    int rc;
    int fd;

    *tree = (struct tree){0};
    arena_init(&tree->arena, LIMIT_CLIENT_ARENA);
    tree->name = arena_text(&tree->arena, folder);
    tree->root = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    fd = tree->root >= 0 ? open_mounted(tree->root) : -1;
    if (fd >= 0) {
        close(tree->root);
        tree->root = fd;
    }
    fd = tree->root >= 0 ? fcntl(tree->root, F_DUPFD_CLOEXEC, 0) : -1;
    if (fd < 0) {
        rc = err_set(err, ERR_INVALID, "open directory %s: %s", folder, strerror(errno));
        goto fail;
    }
    rc = walk_folder(&walk, fd, "", 0, NULL, err);
    if (rc != 0) {
        goto fail;
    }
    if (tree->n > 0) {
        qsort(tree->files, tree->n, sizeof(*tree->files), by_path);
    }
    return 0;

fail:
    tree_close(tree);
    return rc;
}

void tree_close(struct tree *tree)
{
    if (tree->root >= 0) {
        close(tree->root);
    }
    free(tree->files);
    arena_close(&tree->arena);
    *tree = (struct tree){.root = -1};
}

/* Reads until the end of the file or until the room is full. */
static ssize_t read_all(int fd, uint8_t *bytes, size_t room)
{
    size_t len = 0;

    while (len < room) {
        ssize_t n = read(fd, bytes + len, room - len);

        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n < 0) {
            return -1;
        }
        if (n == 0) {
            break;
        }
        len += (size_t)n;
    }
    return (ssize_t)len;
}

int tree_read_changed(const struct tree *tree, const struct tree_file *file,
                      struct err *err)
{
    return fail_path(tree, file->path, ERR_INVALID,
                     "changed while it was being read; try again", err);
}

int tree_read(const struct tree *tree, const struct tree_file *file, struct arena *arena,
              struct slice *content, struct err *err)
{
    size_t room = (size_t)file->size + 1; /* one more shows that the file has grown */
    int fd = openat(tree->root, file->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    uint8_t *bytes;
    ssize_t len;

    if (fd < 0) {
        return fail_path(tree, file->path, ERR_IO, strerror(errno), err);
    }
    bytes = arena_try(arena, room);
    if (bytes == NULL) {
        close(fd);
        return fail_path(tree, file->path, ERR_TOO_BIG, "is too large", err);
    }
    len = read_all(fd, bytes, room);
    if (len < 0) {
        int rc = fail_path(tree, file->path, ERR_IO, strerror(errno), err);

        close(fd);
        return rc;
    }
    close(fd);
    if ((uint64_t)len != file->size) {
        return tree_read_changed(tree, file, err);
    }
    *content = slice_of(bytes, (size_t)len);
    return 0;
}
