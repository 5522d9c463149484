/* Differing files are batched, so that one process compares many, and are printed in
 * order. Without the diff program only their names are printed. */
#include "cli/release/diff.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/memory_file.h"
#include "base/utf8.h"
#include "cli/print/quote.h"
#include "cli/print/terminal.h"
#include "cli/release/text_diff.h"

#define MISSING_FILE "/dev/null" /* the name of a missing file for git and patch */
#define RANGE_TEXT   32
#define BATCH_MAX    (16 * MIB) /* bytes of content in a batch */

/* One side of a differing file. */
struct difference_side {
    char *label; /* "v1/server.ini" */
    bool exists;
    unsigned modes;
    int fd; /* the text to compare; -1: none */
};

struct difference {
    struct slice path;
    struct difference_side left;
    struct difference_side right;
    bool same;        /* only the modes differ */
    const char *kind; /* shown instead of the contents; or NULL */
    char *text;       /* the diff; NULL: unknown or hidden */
    size_t len;
};

/* ---- differences ---- */

/* Returns the diff of an added or deleted file. */
static char *whole_file(const char *left, const char *right, struct slice bytes,
                        bool added, size_t *len)
{
    char *text = NULL;
    FILE *out = open_memstream(&text, len);
    char range[RANGE_TEXT];
    size_t lines = 0;

    CHECK(out != NULL);
    for (size_t i = 0; i < bytes.len; i++) {
        lines += bytes.ptr[i] == '\n' || i + 1 == bytes.len;
    }
    snprintf(range, sizeof(range), lines == 1 ? "1" : "1,%zu", lines);
    fprintf(out, "--- %s\n+++ %s\n@@ -%s +%s @@\n", left, right, added ? "0,0" : range,
            added ? range : "0,0");
    while (bytes.len > 0) {
        const uint8_t *end = memchr(bytes.ptr, '\n', bytes.len);
        size_t line = end != NULL ? (size_t)(end - bytes.ptr) + 1 : bytes.len;

        fputc(added ? '+' : '-', out);
        fwrite(bytes.ptr, 1, line, out);
        fputs(end != NULL ? "" : "\n\\ No newline at end of file\n", out);
        bytes = slice_of(bytes.ptr + line, bytes.len - line);
    }
    fclose(out);
    return text;
}

/* Returns an allocated label such as "v1/server.ini", quoted if it is ambiguous. */
static char *label_of(const char *side, const struct file_item *item)
{
    char *whole, *label;

    if (item->path.ptr == NULL) {
        return mem_strdup(MISSING_FILE);
    }
    whole = mem_printf("%s%s%.*s", side,
                       item->path.len > 0 && *item->path.ptr == '/' ? "" : "/",
                       (int)item->path.len, (const char *)item->path.ptr);
    label = quote_unless_plain(slice_str(whole));
    free(whole);
    return label;
}

static bool is_binary(struct slice bytes)
{
    return bytes.len > 0 && memchr(bytes.ptr, 0, bytes.len) != NULL;
}

/* Returns the word shown instead of the contents, or NULL if they can be compared. */
static const char *hidden_kind(const struct diff *diff, const struct file_item *left,
                               const struct file_item *right)
{
    if (!diff->show_private && ((left->modes | right->modes) & FILE_PRIVATE) != 0) {
        return "private";
    }
    if (is_binary(left->content) || is_binary(right->content)) {
        return "binary";
    }
    return left->content.len == 0 && right->content.len == 0 ? "empty" : NULL;
}

static struct difference_side side_of(const char *name, const struct file_item *item)
{
    return (struct difference_side){.label = label_of(name, item),
                                    .exists = item->path.ptr != NULL,
                                    .modes = item->modes,
                                    .fd = -1};
}

static void difference_close(struct difference *difference)
{
    struct difference_side *sides[] = {&difference->left, &difference->right};

    for (size_t i = 0; i < 2; i++) {
        if (sides[i]->fd >= 0) {
            close(sides[i]->fd);
        }
        free(sides[i]->label);
    }
    free((void *)difference->path.ptr);
    free(difference->text);
}

/* ---- printing ---- */

static bool is_json(const struct printer *printer)
{
    return printer->format == PRINT_JSON || printer->format == PRINT_JSON_BASE64;
}

/* Returns git's color for a line, or NULL. The first two lines name the files. */
static const char *style_of(size_t line_index, char first)
{
    if (line_index < 2) {
        return STYLE_BOLD;
    }
    return first == '-'   ? STYLE_RED
           : first == '+' ? STYLE_GREEN
           : first == '@' ? STYLE_CYAN
                          : NULL;
}

/* Colored text reaches a terminal even through a pipe, so values are always escaped. */
static void print_colored(FILE *out, const char *text)
{
    for (size_t i = 0; *text != '\0'; i++) {
        const char *style = style_of(i, *text);
        size_t len = strcspn(text, "\n");

        if (style != NULL) {
            terminal_style(style);
        }
        quote_write_lines(out, slice_of(text, len));
        if (style != NULL) {
            terminal_style(STYLE_NONE);
        }
        fputc('\n', out);
        text += len + (text[len] == '\n');
    }
}

static void print_text(struct diff *diff, const char *text, size_t len)
{
    FILE *out = diff->printer->out;

    if (diff->color) {
        print_colored(out, text);
    } else if (isatty(fileno(out))) {
        quote_write_lines(out, slice_of(text, len));
    } else {
        fwrite(text, 1, len, out); /* for patch, byte for byte */
    }
}

static const char *mode_name(unsigned modes)
{
    static const char *const names[] = {"ordinary", "executable", "private",
                                        "private and executable"};

    return names[modes];
}

static void print_json(struct diff *diff, const struct difference *difference)
{
    struct json *j = &diff->printer->json;
    bool valid = utf8_valid(difference->path);
    struct slice text;

    json_open_object(j);
    json_name(j, valid ? "path" : "path_base64");
    valid ? json_text(j, difference->path) : json_base64(j, difference->path);
    json_name(j, "change");
    json_text(j, slice_str(!difference->left.exists    ? "added"
                           : !difference->right.exists ? "deleted"
                                                       : "changed"));
    if (difference->text != NULL) {
        text = slice_str(difference->text);
        valid = utf8_valid(text);
        json_name(j, valid ? "diff" : "diff_base64");
        valid ? json_text(j, text) : json_base64(j, text);
    } else if (difference->kind != NULL) {
        json_name(j, "not_shown");
        json_text(j, slice_str(difference->kind));
    }
    if (difference->left.exists && difference->right.exists &&
        difference->left.modes != difference->right.modes) {
        json_name(j, "mode");
        json_text(j, slice_str(mode_name(difference->right.modes)));
    }
    json_close_object(j);
}

static void print(struct diff *diff, const struct difference *difference)
{
    const char *left = difference->left.label;
    const char *right = difference->right.label;
    const char *kind = difference->kind != NULL ? difference->kind : "text";
    FILE *out = diff->printer->out;

    if (is_json(diff->printer)) {
        print_json(diff, difference);
    } else if (difference->same) {
        fprintf(out, "%s is %s, %s is %s\n", left, mode_name(difference->left.modes),
                right, mode_name(difference->right.modes));
    } else if (difference->text != NULL) {
        print_text(diff, difference->text, difference->len);
    } else { /* git's wording for binary files */
        fprintf(out, "%c%s files %s and %s differ\n", toupper(*kind), kind + 1, left,
                right);
    }
}

/* ---- batches ---- */

static void set_hunks(struct difference *difference, struct slice hunks)
{
    FILE *out = open_memstream(&difference->text, &difference->len);

    CHECK(out != NULL);
    fprintf(out, "--- %s\n+++ %s\n", difference->left.label, difference->right.label);
    fwrite(hunks.ptr, 1, hunks.len, out);
    fclose(out);
}

/* Runs diff on the pending texts. */
static int compare(struct diff *diff, struct err *err)
{
    struct text_pair texts[TEXT_DIFF_MAX];
    struct difference *of[TEXT_DIFF_MAX];
    char *output = NULL;
    size_t n = 0;
    int rc = 0;

    for (size_t i = 0; i < diff->n; i++) {
        struct difference *difference = &diff->batch[i];

        if (difference->left.fd >= 0) {
            texts[n] = (struct text_pair){.left = difference->left.fd,
                                          .right = difference->right.fd};
            of[n++] = difference;
        }
    }
    if (n > 0 && !diff->no_program) {
        rc = text_diff(texts, n, &output, err);
        diff->no_program = rc == ERR_NOT_FOUND;
    }
    for (size_t i = 0; i < n && output != NULL; i++) {
        set_hunks(of[i], texts[i].hunks);
    }
    free(output);
    return rc == ERR_NOT_FOUND ? 0 : rc;
}

static void clear_batch(struct diff *diff)
{
    for (size_t i = 0; i < diff->n; i++) {
        difference_close(&diff->batch[i]);
    }
    diff->n = 0;
    diff->bytes = 0;
}

static int flush(struct diff *diff, struct err *err)
{
    int rc = compare(diff, err);

    for (size_t i = 0; rc == 0 && i < diff->n; i++) {
        print(diff, &diff->batch[i]);
    }
    clear_batch(diff);
    return rc;
}

/* Stores both texts for the diff program. */
static int keep_texts(struct difference *difference, struct slice left,
                      struct slice right, struct err *err)
{
    int fd = memory_file_open(left, true, err);

    if (fd >= 0) {
        difference->left.fd = fd;
        fd = memory_file_open(right, true, err);
        difference->right.fd = fd;
    }
    return fd >= 0 ? 0 : fd;
}

int diff_file(struct diff *diff, const struct file_item *left,
              const struct file_item *right, struct err *err)
{
    struct slice path = left->path.ptr != NULL ? left->path : right->path;
    struct difference difference = {
        .path = slice_of(mem_dup(path.ptr, path.len), path.len),
        .left = side_of(diff->left, left),
        .right = side_of(diff->right, right),
        .same = left->path.ptr != NULL && right->path.ptr != NULL &&
                slice_eq(left->content, right->content),
    };
    int rc = 0;

    difference.kind = difference.same ? NULL : hidden_kind(diff, left, right);
    if (difference.kind == NULL && !difference.same) {
        if (difference.left.exists && difference.right.exists) {
            rc = keep_texts(&difference, left->content, right->content, err);
        } else {
            difference.text =
                whole_file(difference.left.label, difference.right.label,
                           difference.left.exists ? left->content : right->content,
                           !difference.left.exists, &difference.len);
        }
    }
    if (diff->batch == NULL) {
        diff->batch = mem_alloc(TEXT_DIFF_MAX * sizeof(*diff->batch));
    }
    diff->batch[diff->n++] = difference;
    diff->bytes += left->content.len + right->content.len;
    diff->files++;
    return rc == 0 && (diff->n == TEXT_DIFF_MAX || diff->bytes > BATCH_MAX)
               ? flush(diff, err)
               : rc;
}

int diff_all(struct diff *diff, struct file_source *left, struct file_source *right,
             struct err *err)
{
    static const struct file_item none;
    const struct file_item *a = &left->item;
    const struct file_item *b = &right->item;
    int rc = file_source_next(left, err);

    rc = rc == 0 ? file_source_next(right, err) : rc;
    while (rc == 0 && (a->path.ptr != NULL || b->path.ptr != NULL)) {
        int order = a->path.ptr == NULL   ? 1
                    : b->path.ptr == NULL ? -1
                                          : slice_cmp(a->path, b->path);

        diff->compared++;
        if (order != 0 || a->modes != b->modes || !slice_eq(a->content, b->content)) {
            rc = diff_file(diff, order <= 0 ? a : &none, order >= 0 ? b : &none, err);
        }
        rc = rc == 0 && order <= 0 ? file_source_next(left, err) : rc;
        rc = rc == 0 && order >= 0 ? file_source_next(right, err) : rc;
    }
    return rc;
}

char *diff_folder_name(const char *folder)
{
    char *name;
    size_t len;

    while (strncmp(folder, "./", 2) == 0 && folder[2] != '\0') {
        folder += 2;
    }
    name = mem_strdup(folder);
    for (len = strlen(name); len > 1 && name[len - 1] == '/'; len--) {
        name[len - 1] = '\0';
    }
    return name;
}

int diff_end(struct diff *diff, int rc, struct err *err)
{
    if (rc == 0) {
        rc = flush(diff, err);
    }
    clear_batch(diff);
    if (diff->no_program) {
        fputs(
            "only file names are shown: \"diff\" is not installed (package diffutils)\n",
            stderr);
    }
    free(diff->batch);
    diff->batch = NULL;
    return rc;
}
