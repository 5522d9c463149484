/* Files of certificates. Names are relative to the folder's descriptor, links are not
 * followed, and a file exists with its rights before it has a content. */
#include "cli/cmd/cert_dir.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "cli/files/file_replace.h"

#define ADOPTED "adopted"
#define PEM_MAX 16384 /* of a certificate or a key */

bool cert_name_valid(const char *name)
{
    size_t len = strlen(name);

    for (size_t i = 0; i < len; i++) {
        if (!isalnum((unsigned char)name[i]) && (i == 0 || !strchr("._-@+", name[i]))) {
            return false;
        }
    }
    return len > 0 && len <= CERT_NAME_MAX;
}

/* ---- the folder ---- */

static int failed(const struct cert_dir *dir, const char *what, struct err *err)
{
    return err_set(err, errno == ENOENT ? ERR_NOT_FOUND : ERR_IO, "%s %s: %s", what,
                   dir->path, strerror(errno));
}

int cert_dir_open(struct cert_dir *dir, const char *path, bool make, struct err *err)
{
    struct stat st;
    int rc = 0;

    *dir = (struct cert_dir){.path = path, .fd = -1};
    if (make && mkdir(path, 0700) == 0) {
        dir->made = true;
    } else if (make && errno != EEXIST) {
        return failed(dir, "mkdir", err);
    }
    dir->fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir->fd < 0 || fstat(dir->fd, &st) != 0) {
        rc = failed(dir, "open", err);
    } else if ((st.st_mode & (S_IWGRP | S_IWOTH)) != 0) {
        rc = err_set(err, ERR_INVALID,
                     "%s: the directory is writable by other users (mode %03o), who "
                     "could add their own certificates; run chmod 700 on it",
                     path, st.st_mode & 0777);
    }
    if (rc != 0) {
        cert_dir_close(dir, false);
    }
    return rc;
}

void cert_dir_close(struct cert_dir *dir, bool keep)
{
    for (size_t i = 0; !keep && i < dir->n_written; i++) {
        unlinkat(dir->fd, dir->written[i], 0);
    }
    if (dir->fd >= 0) {
        close(dir->fd);
    }
    if (!keep && dir->made) {
        rmdir(dir->path);
    }
    dir->fd = -1;
    dir->n_written = 0;
    dir->made = false;
}

/* ---- files ---- */

static const struct {
    const char *suffix;
    mode_t mode;
} kinds[] = {{".crt", 0644}, {".key", 0600}};

static void file_name(char *out, size_t room, const char *name, size_t kind)
{
    CHECK(cert_name_valid(name));
    snprintf(out, room, "%s%s", name, kinds[kind].suffix);
}

static int exists(const struct cert_dir *dir, const char *file, struct err *err)
{
    return err_set(err, ERR_EXISTS,
                   "%s/%s exists; certificates and keys are never overwritten: remove "
                   "the file or choose another directory or name",
                   dir->path, file);
}

int cert_dir_check_free(const struct cert_dir *dir, const char *name, struct err *err)
{
    for (size_t kind = 0; kind < ARRAY_LEN(kinds); kind++) {
        char file[CERT_NAME_MAX + sizeof(".crt")];
        struct stat st;

        file_name(file, sizeof(file), name, kind);
        if (fstatat(dir->fd, file, &st, AT_SYMLINK_NOFOLLOW) == 0) {
            return exists(dir, file, err);
        }
    }
    return 0;
}

static int write_file(struct cert_dir *dir, const char *name, size_t kind,
                      const char *text, struct err *err)
{
    char *file;
    size_t len = strlen(text);
    int fd;
    int rc = 0;

    CHECK(dir->n_written < ARRAY_LEN(dir->written));
    file = dir->written[dir->n_written];
    file_name(file, sizeof(dir->written[0]), name, kind);
    fd = openat(dir->fd, file, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC,
                kinds[kind].mode);
    if (fd < 0) {
        return errno == EEXIST ? exists(dir, file, err)
                               : err_set(err, ERR_IO, "create %s/%s: %s", dir->path, file,
                                         strerror(errno));
    }
    dir->n_written++;
    if (write(fd, text, len) != (ssize_t)len || fsync(fd) != 0) {
        rc = err_set(err, ERR_IO, "write %s/%s: %s", dir->path, file, strerror(errno));
    }
    close(fd);
    return rc;
}

int cert_dir_add(struct cert_dir *dir, const char *name, const struct cert *cert,
                 struct err *err)
{
    char *texts[] = {cert_text(cert), cert_key_text(cert)};
    int rc = 0;

    for (size_t kind = 0; kind < ARRAY_LEN(kinds); kind++) {
        rc = rc == 0 ? write_file(dir, name, kind, texts[kind], err) : rc;
        cert_text_free(texts[kind]);
    }
    return rc;
}

static int read_file(const struct cert_dir *dir, const char *name, size_t kind, char *out,
                     size_t room, struct err *err)
{
    char file[CERT_NAME_MAX + sizeof(".crt")];
    int rc = 0;
    int fd;

    file_name(file, sizeof(file), name, kind);
    fd = openat(dir->fd, file, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0 || read(fd, out, room) < 0) {
        rc = err_set(err, errno == ENOENT ? ERR_NOT_FOUND : ERR_IO, "read %s/%s: %s",
                     dir->path, file,
                     errno == ELOOP ? "it is a symbolic link; put the file itself there"
                                    : strerror(errno));
    }
    if (fd >= 0) {
        close(fd);
    }
    return rc;
}

int cert_dir_load(const struct cert_dir *dir, const char *name, struct cert **out,
                  struct err *err)
{
    char *text = mem_zero(PEM_MAX + 1);
    char *key = mem_zero(PEM_MAX + 1);
    int rc = read_file(dir, name, 0, text, PEM_MAX, err);

    rc = rc == 0 ? read_file(dir, name, 1, key, PEM_MAX, err) : rc;
    if (rc == 0 && cert_parse(slice_str(text), slice_str(key), out, err) != 0) {
        rc = err_prefix(err, ERR_INVALID, "%s: %s.crt and %s.key", dir->path, name, name);
    }
    cert_text_free(text);
    cert_text_free(key);
    return rc;
}

int cert_dir_load_ca(const struct cert_dir *dir, struct cert **out, struct err *err)
{
    int rc = cert_dir_load(dir, CERT_CA_NAME, out, err);

    if (rc == ERR_NOT_FOUND) {
        return err_prefix(err, rc, "no CA found (create one with kvctl cert init %s)",
                          dir->path);
    }
    if (rc == 0 && !cert_is_ca(*out)) {
        cert_free(*out);
        *out = NULL;
        return err_set(err, ERR_INVALID,
                       "%s/" CERT_CA_NAME ".crt is not a CA certificate", dir->path);
    }
    return rc;
}

/* ---- renewing ---- */

#define FILE_MAX (CERT_NAME_MAX + sizeof(".crt.new"))

static int by_name(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* NAME.crt with a key beside it; others may have put certificates there, too. */
static bool is_pair(const struct cert_dir *dir, const char *file, bool needs_key,
                    char name[FILE_MAX])
{
    size_t len = strlen(file);
    struct stat st;

    if (len <= 4 || len >= FILE_MAX || strcmp(file + len - 4, ".crt") != 0) {
        return false;
    }
    snprintf(name, FILE_MAX, "%.*s", (int)(len - 4), file);
    if (!cert_name_valid(name)) {
        return false;
    }
    strcat(name, ".key");
    if (needs_key && fstatat(dir->fd, name, &st, AT_SYMLINK_NOFOLLOW) != 0) {
        return false;
    }
    name[len - 4] = '\0';
    return true;
}

static int list_names(const struct cert_dir *dir, bool needs_key, struct arena *arena,
                      const char ***out, size_t *n, struct err *err)
{
    DIR *list = opendir(dir->path);
    const char **names = NULL;
    const struct dirent *entry;
    char name[FILE_MAX];

    if (list == NULL) {
        return failed(dir, "read", err);
    }
    *n = 0;
    while ((entry = readdir(list)) != NULL) {
        if (is_pair(dir, entry->d_name, needs_key, name)) {
            names = mem_grow(names, (*n + 1) * sizeof(*names));
            names[(*n)++] = arena_text(arena, name);
        }
    }
    closedir(list);
    *out = arena_alloc(arena, (*n + 1) * sizeof(*names));
    if (*n > 0) {
        qsort(names, *n, sizeof(*names), by_name);
        memcpy(*out, names, *n * sizeof(*names));
    }
    free(names);
    return 0;
}

int cert_dir_names(const struct cert_dir *dir, struct arena *arena, const char ***out,
                   size_t *n, struct err *err)
{
    return list_names(dir, true, arena, out, n, err);
}

int cert_dir_certificates(const struct cert_dir *dir, struct arena *arena,
                          const char ***out, size_t *n, struct err *err)
{
    return list_names(dir, false, arena, out, n, err);
}

int cert_dir_mark_adopted(const struct cert_dir *dir, struct err *err)
{
    char *path = mem_printf("%s/" ADOPTED, dir->path);
    int rc = file_replace(path, "A cluster manages this CA; see kvctl cert adopt.\n",
                          0644, err);

    free(path);
    return rc;
}

int cert_dir_check_unadopted(const struct cert_dir *dir, struct err *err)
{
    struct stat st;

    if (fstatat(dir->fd, ADOPTED, &st, 0) != 0) {
        return 0;
    }
    return err_set(err, ERR_REFUSED,
                   "a cluster has adopted the CA in %s and would reject a new key from "
                   "there; members renew their own certificates, and kvctl invite adds "
                   "members and clients (for another cluster, delete %s/" ADOPTED ")",
                   dir->path, dir->path);
}

static int cannot(const struct cert_dir *dir, const char *what, const char *file,
                  struct err *err)
{
    return err_set(err, ERR_IO, "%s %s/%s: %s", what, dir->path, file, strerror(errno));
}

/* The text under another name, for whoever could read what is there. */
static int write_beside(const struct cert_dir *dir, const char *file, const char *beside,
                        const char *text, struct err *err)
{
    struct stat st;
    int rc = 0;
    int fd;

    if (fstatat(dir->fd, file, &st, AT_SYMLINK_NOFOLLOW) != 0) {
        return cannot(dir, "read", file, err);
    }
    unlinkat(dir->fd, beside, 0); /* of a run that was killed */
    fd = openat(dir->fd, beside, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC,
                0600);
    if (fd < 0) {
        return cannot(dir, "create", beside, err);
    }
    if (write(fd, text, strlen(text)) != (ssize_t)strlen(text) ||
        fchown(fd, st.st_uid, st.st_gid) != 0 || fchmod(fd, st.st_mode & 0777) != 0 ||
        fsync(fd) != 0) {
        rc = cannot(dir, "write", beside, err);
        unlinkat(dir->fd, beside, 0);
    }
    close(fd);
    return rc;
}

/* The old content gets a name of its own first, so that the file is always there.
 * Without hard links, it is missing for a moment. */
static int put_in_place(const struct cert_dir *dir, const char *file, const char *beside,
                        struct err *err)
{
    char old[FILE_MAX];

    snprintf(old, sizeof(old), "%s.old", file);
    unlinkat(dir->fd, old, 0);
    if (linkat(dir->fd, file, dir->fd, old, 0) != 0 &&
        renameat(dir->fd, file, dir->fd, old) != 0) {
        return cannot(dir, "keep", file, err);
    }
    if (renameat(dir->fd, beside, dir->fd, file) != 0) {
        int rc = cannot(dir, "replace", file, err);

        renameat(dir->fd, old, dir->fd, file);
        return rc;
    }
    return 0;
}

int cert_dir_replace(struct cert_dir *dir, const char *name, const struct cert *cert,
                     struct err *err)
{
    char *texts[] = {cert_text(cert), cert_key_text(cert)};
    char files[ARRAY_LEN(texts)][FILE_MAX];
    char beside[ARRAY_LEN(texts)][FILE_MAX];
    int rc = 0;

    for (size_t kind = 0; kind < ARRAY_LEN(texts); kind++) {
        file_name(files[kind], FILE_MAX, name, kind);
        snprintf(beside[kind], FILE_MAX, "%.*s.new", (int)(FILE_MAX - 5), files[kind]);
        rc =
            rc == 0 ? write_beside(dir, files[kind], beside[kind], texts[kind], err) : rc;
        cert_text_free(texts[kind]);
    }
    rc = rc == 0 ? put_in_place(dir, files[0], beside[0], err) : rc;
    if (rc == 0 && put_in_place(dir, files[1], beside[1], err) != 0) {
        rc = err != NULL ? err->code : ERR_IO;
        snprintf(beside[0], FILE_MAX, "%.*s.old", (int)(FILE_MAX - 5), files[0]);
        renameat(dir->fd, beside[0], dir->fd, files[0]); /* as it was */
    }
    fsync(dir->fd);
    return rc;
}
