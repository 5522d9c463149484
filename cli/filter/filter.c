#include "cli/filter/filter.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "base/limits.h"
#include "base/mem.h"
#include "cli/filter/pipe.h"
#include "cli/filter/template.h"
#include "cli/print/quote.h"

#define MODE_SECRET 0600
#define PATH_SHOWN  200

struct filter {
    struct filter_options options;
    struct values_store moment;
    struct values values;
    struct buf results[2]; /* each step reads one and writes the other */
    unsigned n_steps;
};

/* The filter for one suffix. command is NULL for a template. */
struct step {
    size_t suffix;
    const char *command;
};

/* ---- options ---- */

int filter_pipes_parse(const struct option_texts *texts, struct arena *arena,
                       struct filter_options *options, struct err *err)
{
    struct filter_pipe *pipes = arena_alloc(arena, (texts->n + 1) * sizeof(*pipes));

    for (size_t i = 0; i < texts->n; i++) {
        char *suffix = arena_text(arena, texts->items[i]);
        char *command = strchr(suffix, '=');

        if (command == NULL || command == suffix || command[1] == '\0' ||
            memchr(suffix, '/', (size_t)(command - suffix)) != NULL) {
            return err_set(err, ERR_INVALID,
                           "--pipe \"%s\": expected SUFFIX=COMMAND, such as .age='age -d "
                           "-i host.key'",
                           texts->items[i]);
        }
        *command = '\0';
        pipes[i] = (struct filter_pipe){.suffix = suffix, .command = command + 1};
    }
    options->pipes = pipes;
    options->n_pipes = texts->n;
    return 0;
}

/* ---- names ---- */

/* A file name that consists only of the suffix does not match. */
static bool ends_with(struct slice path, const char *suffix)
{
    size_t len = strlen(suffix);

    return path.len > len && memcmp(path.ptr + path.len - len, suffix, len) == 0 &&
           path.ptr[path.len - len - 1] != '/';
}

static bool next_step(const struct filter *filter, struct slice path, struct step *step)
{
    for (size_t i = 0; i < filter->options.n_pipes; i++) {
        const struct filter_pipe *pipe = &filter->options.pipes[i];

        if (ends_with(path, pipe->suffix)) {
            *step = (struct step){strlen(pipe->suffix), pipe->command};
            return true;
        }
    }
    *step = (struct step){strlen(FILTER_TEMPLATE), NULL};
    return filter->options.render && ends_with(path, FILTER_TEMPLATE);
}

struct slice filter_name(const struct filter *filter, struct slice path)
{
    struct step step;

    while (next_step(filter, path, &step)) {
        path.len -= step.suffix;
    }
    return path;
}

bool filter_renders(const struct filter *filter, struct slice path)
{
    struct step step;

    for (; next_step(filter, path, &step); path.len -= step.suffix) {
        if (step.command == NULL) {
            return true;
        }
    }
    return false;
}

/* ---- content ---- */

/* Keeps only "NAME:LINE" of an error that may quote a decrypted template. */
static int conceal(const char *name, int rc, struct err *err)
{
    size_t len = strlen(name);
    unsigned long line = strncmp(err->text, name, len) == 0 && err->text[len] == ':'
                             ? strtoul(err->text + len + 1, NULL, 10)
                             : 1;

    return err_set(err, rc, "%s:%lu: %s (the decrypted text is not shown)", name, line,
                   rc == ERR_NOT_FOUND ? "a required key does not exist"
                   : rc == ERR_INVALID ? "a placeholder or its value is invalid"
                   : rc == ERR_TOO_BIG ? "the output is too large"
                                       : "a key cannot be read");
}

static int render(struct filter *filter, const char *name, const struct filter_file *file,
                  struct buf *out, struct err *err)
{
    const char *env = filter->options.env;
    struct template template;
    struct arena arena;
    int rc;

    arena_init(&arena, LIMIT_CLIENT_ARENA);
    rc = template_parse(&template, name, file->content, &arena, err);
    if (rc == 0 && template.warning.code != 0 && !filter->options.quiet) {
        if (file->secret) {
            conceal(name, ERR_INVALID, &template.warning);
        }
        fprintf(stderr, "warning: %s\n", template.warning.text);
    }
    if (rc == 0) {
        template.is_env =
            env != NULL &&slice_eq(filter_name(filter, file->path), slice_str(env));
        rc = template_render(&template, &filter->values, filter->options.host, out, err);
    }
    arena_close(&arena);
    return rc;
}

static int run_step(struct filter *filter, const struct step *step,
                    struct filter_file *file, struct err *err)
{
    struct buf *out = &filter->results[filter->n_steps++ % 2];
    char *name = plain_text(file->path, PATH_SHOWN);
    int rc;

    buf_wipe(out);
    if (step->command == NULL) {
        rc = render(filter, name, file, out, err);
        rc = rc != 0 && file->secret ? conceal(name, rc, err) : rc;
    } else {
        rc = pipe_run(step->command, filter->options.mask, file->content, file->secret,
                      out, err);
        rc = rc == 0 ? 0 : err_prefix(err, rc, "%s", name);
        file->mode = MODE_SECRET;
        file->secret = true;
    }
    free(name);
    file->content = buf_slice(out);
    file->path.len -= step->suffix;
    return rc;
}

int filter_apply(struct filter *filter, struct filter_file *file, struct err *err)
{
    struct step step;
    int rc = 0;

    while (rc == 0 && next_step(filter, file->path, &step)) {
        rc = run_step(filter, &step, file, err);
    }
    return rc;
}

const struct values_read *filter_reads(const struct filter *filter, size_t *n)
{
    *n = filter->values.n;
    return filter->values.reads;
}

int filter_check_reads(const struct filter *filter, struct err *err)
{
    if (filter->values.n > FILTER_READS_MAX) {
        return err_set(err, ERR_TOO_BIG,
                       "templates read %zu keys and prefixes, but the limit is %d; "
                       "{{each /PREFIX/}} counts as one",
                       filter->values.n, FILTER_READS_MAX);
    }
    return 0;
}

void filter_sum_values(const struct filter *filter, char text[RELEASE_SUM_TEXT])
{
    struct release_sum sum;

    release_sum_begin(&sum);
    for (size_t i = 0; i < filter->values.n; i++) {
        const struct values_read *read = &filter->values.reads[i];

        release_sum_add(&sum, read->key, slice_str(read->prefix ? "*" : "="));
        for (size_t k = 0; k < read->n; k++) {
            release_sum_add(&sum, read->values[k].key, read->values[k].value);
        }
    }
    release_sum_end(&sum, text);
}

/* ---- open and close ---- */

struct filter *filter_open(const struct filter_options *options, struct client *client,
                           int64_t rev)
{
    struct filter *filter = mem_zero(sizeof(*filter));

    filter->options = *options;
    filter->moment = (struct values_store){.client = client, .rev = rev};
    values_open(&filter->values, values_of_store, &filter->moment);
    filter->results[0] = BUF_SECRET(LIMIT_FILTERED);
    filter->results[1] = BUF_SECRET(LIMIT_FILTERED);
    return filter;
}

void filter_read_from(struct filter *filter, values_cb read, void *owner)
{
    values_close(&filter->values);
    values_open(&filter->values, read, owner);
}

void filter_close(struct filter *filter)
{
    if (filter == NULL) {
        return;
    }
    for (size_t i = 0; i < ARRAY_LEN(filter->results); i++) {
        buf_close(&filter->results[i]);
    }
    values_close(&filter->values);
    free(filter);
}
