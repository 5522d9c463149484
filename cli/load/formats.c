/* From a file to text in a known format. JSON is recognized by its content. The other
 * formats are recognized only by the file name, because almost any text is a valid
 * properties file. */
#include "cli/load/formats.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/mem.h"
#include "base/prefix.h"
#include "cli/command.h"
#include "cli/input.h"
#include "cli/load/documents.h"
#include "cli/load/encoding.h"
#include "cli/load/foreign.h"
#include "cli/load/losses.h"
#include "cli/load/profiles.h"
#include "cli/print/quote.h"

#define PIPE_BYTES_MAX (256 * MIB)
#define HEAD_BYTES     MIB /* that show the format, in any encoding */

bool load_format_parse(const char *name, enum load_format *out)
{
    static const char *const names[LOAD_NFORMATS] = {
        [LOAD_KVCTL] = "kvctl",
        [LOAD_ETCDCTL] = "etcdctl",
        [LOAD_CONSUL] = "consul",
        [LOAD_ENV] = "env",
        [LOAD_PROPERTIES] = "properties",
        [LOAD_YAML] = "yaml",
        [LOAD_JSON] = "json",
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
    return slice_starts_with(text, slice_str(start));
}

size_t load_line_at(struct slice text, size_t offset)
{
    size_t line = 1;

    for (size_t i = 0; i < offset && i < text.len; i++) {
        line += text.ptr[i] == '\r' ||
                (text.ptr[i] == '\n' && (i == 0 || text.ptr[i - 1] != '\r'));
    }
    return line;
}

static struct slice skip_space(struct slice text, size_t skip)
{
    while (skip < text.len && isspace(text.ptr[skip])) {
        skip++;
    }
    return slice_of(text.ptr + skip, text.len - skip);
}

/* Does it begin like Consul's export, rather than like a [section]? */
static bool is_json_list(struct slice text)
{
    return begins(text, "[") &&
           (begins(skip_space(text, 1), "{") || begins(skip_space(text, 1), "]"));
}

static int detect(struct load_pairs *pairs, struct slice text, struct err *err)
{
    static const struct {
        const char *pattern;
        enum load_format format;
    } names[] = {{"*.properties", LOAD_PROPERTIES},
                 {"*.env", LOAD_ENV},
                 {"*.yaml", LOAD_YAML},
                 {"*.yml", LOAD_YAML},
                 {".env.!(json|*.json)", LOAD_ENV}};
    const char *slash = strrchr(pairs->path, '/');
    const char *name = slash != NULL ? slash + 1 : pairs->path;
    const char *foreign;
    bool json;

    text = skip_space(text, 0);
    json = begins(text, "{") || begins(text, "[");
    for (size_t i = 0; i < ARRAY_LEN(names) && pairs->format == LOAD_DETECT; i++) {
        if (fnmatch(names[i].pattern, name, FNM_CASEFOLD | FNM_EXTMATCH) == 0) {
            pairs->format = names[i].format;
        }
    }
    foreign = pairs->format == LOAD_DETECT && !begins(text, "{") && !is_json_list(text)
                  ? foreign_detect(name, text)
                  : NULL;
    if (foreign != NULL) {
        return err_prefix(err, foreign_refuse(foreign, err), "%s", name);
    }
    if (json && (pairs->format == LOAD_DETECT || pairs->format == LOAD_YAML)) {
        pairs->format = load_is_export(text)         ? LOAD_DETECT
                        : pairs->format == LOAD_YAML ? LOAD_YAML
                                                     : LOAD_JSON;
    } else if (pairs->format == LOAD_DETECT &&
               (begins(text, "//") || begins(text, "/*") ||
                fnmatch("*.json?(c)", name, FNM_CASEFOLD | FNM_EXTMATCH) == 0)) {
        pairs->format = LOAD_JSON;
    } else if (pairs->format == LOAD_DETECT) {
        return err_set(
            err, ERR_INVALID,
            "%s is not JSON, and other formats are detected only by a file name "
            "suffix; use --format env, properties or yaml",
            pairs->path);
    }
    return 0;
}

/* Returns the offset of the first byte that is zero or not UTF-8, or the length. */
static size_t text_length(struct slice text)
{
    size_t at = 0;
    size_t len;
    uint32_t rune;

    while ((len = utf8_decode(slice_of(text.ptr + at, text.len - at), &rune)) > 0 &&
           rune != 0) {
        at += len;
    }
    return at;
}

static bool mentions_spring(struct load_pairs *pairs)
{
    for (size_t i = 0; i < pairs->n; i++) {
        if (begins(documents_property(pairs, pairs->items[i].key), "spring.")) {
            return true;
        }
    }
    return false;
}

/* The documents of other programs may be separate records, so a merge is reported. */
static int merge_documents(struct load_pairs *pairs, struct err *err)
{
    bool spring = mentions_spring(pairs);
    bool several = documents_end(pairs, 0) < pairs->n;
    bool maybe_java = pairs->format == LOAD_PROPERTIES && pairs->profiles == NULL;
    size_t replaced;
    int rc;

    if (several && maybe_java && !spring) {
        pairs->line = pairs->items[documents_end(pairs, 0)].document;
        load_warn(pairs, "this is a comment, as in Java; to merge documents as in "
                         "Spring, pass --profile default");
        return 0;
    }
    rc = documents_select(pairs, err);
    replaced = rc == 0 ? documents_merge(pairs) : 0;
    if (rc == 0 && pairs->format == LOAD_YAML) {
        documents_resolve_indexes(pairs, several);
    }
    if (replaced > 0 && (!spring || maybe_java)) {
        char *text = mem_printf("the documents are merged as in Spring; values that a "
                                "later document replaces: %zu",
                                replaced);

        pairs->line = 0;
        load_warn(pairs, text);
        free(text);
    }
    return rc;
}

static int finish_settings(struct load_pairs *pairs, struct err *err)
{
    size_t kept = 0;

    if ((pairs->format == LOAD_YAML || pairs->format == LOAD_PROPERTIES) &&
        merge_documents(pairs, err) != 0) {
        return ERR_INVALID;
    }
    if (pairs->warn_losses) {
        losses_warn(pairs);
    }
    for (size_t i = 0; i < pairs->n; i++) {
        if (pairs->items[i].kind == LOAD_VALUE) {
            pairs->items[kept++] = pairs->items[i];
        }
    }
    pairs->n = kept;
    return kept > 0 ? 0
                    : err_set(err, ERR_INVALID, "%s contains no keys%s", pairs->path,
                              pairs->profiles != NULL ? " for these profiles" : "");
}

static int refuse_size(const struct load_pairs *pairs, struct err *err)
{
    return err_set(err, ERR_TOO_BIG, "%s is larger than %llu MiB", pairs->path,
                   LOAD_TEXT_MAX / MIB);
}

static int load_settings(struct load_pairs *pairs, struct slice text, struct err *err)
{
    enum load_format format = pairs->format;
    size_t valid;
    int rc;

    if (text.len > LOAD_TEXT_MAX) {
        return refuse_size(pairs, err);
    }
    if (memchr(text.ptr, 0, text.len) != NULL) {
        return err_set(err, ERR_INVALID, "%s contains a zero byte; save it as UTF-8",
                       pairs->path);
    }
    valid = text_length(text);
    if (valid < text.len && format != LOAD_ENV) { /* whose comments may hold anything */
        pairs->line = load_line_at(text, valid);
        if (format != LOAD_PROPERTIES) {
            return err_set(err, ERR_INVALID, "%s, line %zu: not UTF-8; save it as UTF-8",
                           pairs->path, pairs->line);
        }
        load_warn(pairs, "not UTF-8; reading the file as ISO-8859-1, as Java does");
        (void)encoding_convert(ENCODING_LATIN1, &pairs->arena, &text); /* always valid */
    }
    rc = format == LOAD_ENV          ? load_dotenv(pairs, text, err)
         : format == LOAD_PROPERTIES ? load_properties(pairs, text, err)
         : format == LOAD_YAML       ? load_yaml(pairs, text, err)
                                     : load_json(pairs, text, err);
    return rc == 0 ? finish_settings(pairs, err) : rc;
}

/* Only an export may exceed LOAD_TEXT_MAX, and the beginning shows whether it is one. */
static int convert(struct load_pairs *pairs, enum encoding from, struct slice *bytes,
                   struct err *err)
{
    struct slice head = slice_of(bytes->ptr, HEAD_BYTES);

    if (bytes->len / from > LOAD_TEXT_MAX + 1 &&
        encoding_convert(from, &pairs->arena, &head)) {
        if (pairs->format == LOAD_DETECT && detect(pairs, head, err) != 0) {
            return ERR_INVALID;
        }
        if (pairs->format >= LOAD_ENV) {
            return refuse_size(pairs, err);
        }
    }
    return encoding_convert(from, &pairs->arena, bytes)
               ? 0
               : err_set(err, ERR_INVALID, "%s is not valid %s; save it as UTF-8",
                         pairs->path, from == ENCODING_UTF32 ? "UTF-32" : "UTF-16");
}

int load_text(struct load_pairs *pairs, struct slice bytes, struct err *err)
{
    bool wide = bytes.len >= 4 && (memcmp(bytes.ptr, "\xff\xfe\0\0", 4) == 0 ||
                                   memcmp(bytes.ptr, "\0\0\xfe\xff", 4) == 0);

    /* Windows PowerShell writes redirected output as UTF-16. */
    if (wide || begins(bytes, "\xff\xfe") || begins(bytes, "\xfe\xff")) {
        int rc = convert(pairs, wide ? ENCODING_UTF32 : ENCODING_UTF16, &bytes, err);

        if (rc != 0) {
            return rc;
        }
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
    return pairs->format >= LOAD_ENV ? load_settings(pairs, bytes, err)
                                     : load_export(pairs, bytes, err);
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

static int check_profiles(const char *list, struct err *err)
{
    json_t *profiles = json_object();
    int rc = profiles_add(profiles, slice_str(list), err);

    json_decref(profiles);
    return rc == 0 ? 0 : err_prefix(err, rc, "--profile");
}

enum exit_code load_read(struct load_pairs *pairs, const char *path,
                         const struct load_options *options, struct err *err)
{
    bool from_stdin = strcmp(path, "-") == 0;
    int rc;

    /* The parsers would take a failed allocation for a missing value. */
    json_set_alloc_funcs(mem_alloc, free);
    load_pairs_open(pairs, from_stdin ? "stdin" : path, LOAD_DETECT);
    pairs->profiles = options->profile;
    pairs->warn_losses = options->warn_losses;
    if ((options->profile != NULL && check_profiles(options->profile, err) != 0) ||
        (options->format != NULL && foreign_refuse(options->format, err) != 0)) {
        return EXIT_ARGUMENTS;
    }
    if (options->format != NULL && !load_format_parse(options->format, &pairs->format)) {
        return command_fail(err, EXIT_ARGUMENTS, "--format: expected " LOAD_FORMAT_NAMES);
    }
    if (options->variables != NULL && strcmp(options->variables, "expand") == 0) {
        pairs->variables = LOAD_VARIABLES_EXPAND;
    } else if (options->variables != NULL && strcmp(options->variables, "literal") == 0) {
        pairs->variables = LOAD_VARIABLES_LITERAL;
    } else if (options->variables != NULL) {
        return command_fail(err, EXIT_ARGUMENTS,
                            "--variables: expected literal or expand");
    }
    rc = load_file(pairs, from_stdin, err);
    if (rc == 0 && pairs->variables == LOAD_VARIABLES_EXPAND &&
        pairs->format != LOAD_ENV) {
        return command_fail(err, EXIT_ARGUMENTS,
                            "--variables expand applies only to .env files");
    }
    if (rc == 0 && options->profile != NULL && pairs->format != LOAD_YAML &&
        pairs->format != LOAD_PROPERTIES) {
        return command_fail(err, EXIT_ARGUMENTS,
                            "--profile applies only to YAML and properties files");
    }
    if (rc == 0 && options->prefix == NULL && pairs->format >= LOAD_ENV) {
        return command_fail(err, EXIT_ARGUMENTS,
                            "missing --prefix; example: kvctl load %s --prefix /app",
                            path);
    }
    return exit_code_of(
        rc == 0 ? load_pairs_finish(pairs, options->strip_prefix, options->prefix, err)
                : rc);
}
