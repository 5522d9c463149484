#include "cli/lib/password_file.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/invisible.h"

#define BOM "\xef\xbb\xbf" /* UTF-8 byte order mark, added by some editors */

/* A pipe can be read only once and may block forever. */
static int open_regular(const char *path, struct err *err)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    struct stat st;

    if (fd < 0) {
        return err_set(err, ERR_INVALID, "password file %s: %s", path, strerror(errno));
    }
    if (fstat(fd, &st) != 0 || !S_ISREG(st.st_mode)) {
        close(fd);
        return err_set(err, ERR_INVALID,
                       "password file %s: not a regular file, so it cannot be read again",
                       path);
    }
    return fd;
}

/* The length without the blank lines at the end. */
static size_t without_blank_lines(const char *text, size_t len)
{
    size_t kept = len;

    for (size_t i = len; i > 0 && isspace((unsigned char)text[i - 1]); i--) {
        kept = text[i - 1] == '\n' ? i : kept;
    }
    return kept;
}

static int parse_line(const char *path, char text[PASSWORD_FILE_MAX], size_t len,
                      struct err *err)
{
    size_t bom =
        len >= strlen(BOM) && memcmp(text, BOM, strlen(BOM)) == 0 ? strlen(BOM) : 0;

    memmove(text, text + bom, len - bom);
    len = without_blank_lines(text, len - bom);
    len -= len > 0 && text[len - 1] == '\n';
    len -= len > 0 && text[len - 1] == '\r';
    text[len] = '\0';
    if (strlen(text) != len || strchr(text, '\n') != NULL) {
        return err_set(err, ERR_INVALID, "password file %s: more than one line", path);
    }
    return 0;
}

const char *password_file_doubt(const char *password)
{
    size_t len = strlen(password);

    if (len == 0) {
        return "the password file is empty";
    }
    if (strchr(" \t", password[0]) != NULL || strchr(" \t", password[len - 1]) != NULL ||
        invisible_find(slice_of(password, len)) != 0) {
        return "the password file has a space at one end, or an invisible character";
    }
    return NULL;
}

int password_file_read(const char *path, char out[PASSWORD_FILE_MAX], struct err *err)
{
    int fd = open_regular(path, err);
    ssize_t n;
    int rc;

    if (fd < 0) {
        return fd;
    }
    n = read(fd, out, PASSWORD_FILE_MAX);
    if (n < 0) {
        rc = err_set(err, ERR_INVALID, "password file %s: %s", path, strerror(errno));
    } else if (n == PASSWORD_FILE_MAX) {
        rc =
            err_set(err, ERR_INVALID, "password file %s: the password is too long", path);
    } else {
        rc = parse_line(path, out, (size_t)n, err);
    }
    close(fd);
    if (rc != 0) {
        explicit_bzero(out, PASSWORD_FILE_MAX);
    }
    return rc;
}
