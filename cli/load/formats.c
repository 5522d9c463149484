/* From a file to text in a known format. JSON is recognized by its content. The other
 * formats are recognized only by the file name, because almost any text is a valid
 * properties file. */
#include "cli/load/formats.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <iconv.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/utf8.h"
#include "cli/env_file.h"
#include "cli/input.h"

#define PIPE_BYTES_MAX (256 * MIB)
#define TEXT_BYTES_MAX (64 * MIB) /* of .env and properties files */

bool load_format_parse(const char *name, enum load_format *out)
{
    static const char *const names[LOAD_NFORMATS] = {
        [LOAD_KVCTL] = "kvctl",           [LOAD_ETCDCTL] = "etcdctl",
        [LOAD_CONSUL] = "consul",         [LOAD_ENV] = "env",
        [LOAD_PROPERTIES] = "properties",
    };

    for (enum load_format format = LOAD_KVCTL; format < LOAD_NFORMATS; format++) {
        if (strcmp(names[format], name) == 0) {
            *out = format;
            return true;
        }
    }
    return false;
}

static bool begins(struct slice text, const char *start)
{
    return text.len >= strlen(start) && memcmp(text.ptr, start, strlen(start)) == 0;
}

static int convert(struct load_pairs *pairs, const char *encoding, struct slice *text,
                   struct err *err)
{
    iconv_t converter = iconv_open("UTF-8", encoding);
    size_t from_left = text->len;
    size_t to_left = 2 * text->len;
    char *from = (char *)text->ptr;
    char *start = arena_alloc(&pairs->arena, to_left);
    char *to = start;
    size_t rc;

    if ((intptr_t)converter == -1) {
        return err_set(err, ERR_INVALID, "%s: cannot convert from %s; save it as UTF-8",
                       pairs->path, encoding);
    }
    rc = iconv(converter, &from, &from_left, &to, &to_left);
    iconv_close(converter);
    *text = slice_of(start, (size_t)(to - start));
    return rc != (size_t)-1
               ? 0
               : err_set(err, ERR_INVALID, "%s is not valid %s; save it as UTF-8",
                         pairs->path, encoding);
}

static int detect(struct load_pairs *pairs, struct slice text, struct err *err)
{
    const char *slash = strrchr(pairs->path, '/');
    const char *name = slash != NULL ? slash + 1 : pairs->path;

    while (text.len > 0 && isspace(text.ptr[0])) {
        text = slice_of(text.ptr + 1, text.len - 1);
    }
    if (fnmatch("*.properties", name, FNM_CASEFOLD) == 0) {
        pairs->format = LOAD_PROPERTIES;
    } else if (fnmatch("*.env", name, FNM_CASEFOLD) == 0 ||
               fnmatch(".env.*", name, FNM_CASEFOLD) == 0) {
        pairs->format = LOAD_ENV;
    } else if (!begins(text, "{") && !begins(text, "[")) {
        return err_set(
            err, ERR_INVALID,
            "%s is not JSON, and its name does not end in .env or .properties; "
            "use --format env or --format properties, or export with -w json",
            pairs->path);
    }
    return 0;
}

static int add_variable(void *owner, struct slice name, struct slice value,
                        struct err *err)
{
    for (size_t i = 0; i < name.len; i++) {
        uint8_t c = name.ptr[i];

        if (c > 127 || (!isalnum(c) && c != '_' && c != '.' && c != '-')) {
            return err_set(err, ERR_INVALID,
                           "a name consists of letters, digits, _, . and -");
        }
    }
    return utf8_valid(value) ? load_pairs_add(owner, name, value, 0, err)
                             : err_set(err, ERR_INVALID,
                                       "the value is not UTF-8; save the file as UTF-8");
}

static int load_lines(struct load_pairs *pairs, struct slice text, struct err *err)
{
    const struct env_file env = {pairs->path, &pairs->arena, add_variable, pairs};
    int rc = 0;

    if (text.len > TEXT_BYTES_MAX) {
        return err_set(err, ERR_TOO_BIG, "%s is larger than %llu MiB", pairs->path,
                       TEXT_BYTES_MAX / MIB);
    }
    if (memchr(text.ptr, 0, text.len) != NULL) {
        return err_set(err, ERR_INVALID, "%s contains a zero byte; save it as UTF-8",
                       pairs->path);
    }
    if (pairs->format == LOAD_ENV) {
        rc = env_file_parse(&env, text, err);
    } else {
        if (!utf8_valid(text)) { /* as Java's resource bundles do */
            fprintf(stderr, "warning: the file is not UTF-8; reading it as ISO-8859-1\n");
            rc = convert(pairs, "ISO-8859-1", &text, err);
        }
        rc = rc == 0 ? load_properties(pairs, text, err) : rc;
    }
    return rc == 0 && pairs->n == 0
               ? err_set(err, ERR_INVALID, "%s contains no keys", pairs->path)
               : rc;
}

int load_text(struct load_pairs *pairs, struct slice bytes, struct err *err)
{
    /* Windows PowerShell writes redirected output as UTF-16. */
    if ((begins(bytes, "\xff\xfe") || begins(bytes, "\xfe\xff")) &&
        convert(pairs, "UTF-16", &bytes, err) != 0) {
        return ERR_INVALID;
    }
    if (begins(bytes, "\xef\xbb\xbf")) {
        bytes = slice_of(bytes.ptr + 3, bytes.len - 3);
    }
    if (bytes.len == 0) {
        return err_set(err, ERR_INVALID, "%s is empty", pairs->path);
    }
    if (pairs->format == LOAD_DETECT && detect(pairs, bytes, err) != 0) {
        return ERR_INVALID;
    }
    return pairs->format == LOAD_ENV || pairs->format == LOAD_PROPERTIES
               ? load_lines(pairs, bytes, err)
               : load_json(pairs, bytes, err);
}

/* A regular file is mapped, so that a dump of any size can be read back. */
static int load_descriptor(struct load_pairs *pairs, int fd, struct err *err)
{
    void *map = MAP_FAILED;
    struct stat facts = {0};
    struct slice bytes;
    int rc;

    if (fstat(fd, &facts) == 0 && S_ISDIR(facts.st_mode)) {
        return err_set(err, ERR_INVALID, "%s is a directory; use kvctl import",
                       pairs->path);
    }
    if (S_ISREG(facts.st_mode) && lseek(fd, 0, SEEK_CUR) == 0) {
        map = mmap(NULL, (size_t)facts.st_size, PROT_READ, MAP_PRIVATE, fd, 0);
    }
    if (map != MAP_FAILED) {
        rc = load_text(pairs, slice_of(map, (size_t)facts.st_size), err);
        munmap(map, (size_t)facts.st_size);
        return rc;
    }
    rc = input_read(fd, pairs->path, PIPE_BYTES_MAX, &pairs->arena, &bytes, err);
    if (rc == ERR_TOO_BIG) {
        return err_prefix(err, rc, "only a regular file may exceed %llu MiB",
                          PIPE_BYTES_MAX / MIB);
    }
    return rc == 0 ? load_text(pairs, bytes, err) : rc;
}

int load_file(struct load_pairs *pairs, bool from_stdin, struct err *err)
{
    int fd = from_stdin ? STDIN_FILENO : open(pairs->path, O_RDONLY | O_CLOEXEC);
    int rc;

    if (fd < 0) {
        return err_set(err, ERR_INVALID, "open %s: %s", pairs->path, strerror(errno));
    }
    rc = load_descriptor(pairs, fd, err);
    if (!from_stdin) {
        close(fd);
    }
    return rc;
}
