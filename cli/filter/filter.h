/* Transforms the files of a release on the host. A file's suffix selects the filter and
 * is removed from its name:
 *
 *   up.conf.kvt       a template that is filled with key values (template.h)
 *   db.password.age   piped through the command given for .age (pipe.h)
 *
 * Suffixes are processed from right to left: db.conf.kvt.age is decrypted, then rendered.
 *
 * Each time a release is read, call:
 *   filter_open    with the revision at which the files are read
 *   filter_write   to write all layers to a directory (filter_folder.h), or
 *   filter_apply   for each file
 *   filter_reads   to get the keys to watch, even after a failure */
#ifndef KVD_CLI_FILTER_FILTER_H
#define KVD_CLI_FILTER_FILTER_H

#include <signal.h>
#include <stdbool.h>
#include <sys/types.h>

#include "base/arena.h"
#include "base/err.h"
#include "base/slice.h"
#include "cli/files/release_sum.h"
#include "cli/filter/values.h"
#include "cli/option.h"

#define FILTER_TEMPLATE  ".kvt"
#define FILTER_READS_MAX 256 /* keys and prefixes that a host watches for its templates  \
                              */

struct filter_pipe {
    const char *suffix;  /* ".age" */
    const char *command; /* for /bin/sh */
};

struct filter_options {
    bool render;
    bool quiet; /* prints no warnings */
    const struct filter_pipe *pipes;
    size_t n_pipes;
    const char *host;     /* the name of this host */
    const char *env;      /* path of a file of NAME=VALUE lines; may be NULL */
    const sigset_t *mask; /* signal mask of commands; NULL: the thread's */
};

/* Parses the values of --pipe SUFFIX=COMMAND. Returns ERR_INVALID if one is malformed. */
int filter_pipes_parse(const struct option_texts *texts, struct arena *arena,
                       struct filter_options *options, struct err *err);

struct filter;

/* Creates a filter that reads values from the store at revision rev. The options are
 * copied shallowly. Reads nothing yet and never fails. */
struct filter *filter_open(const struct filter_options *options, struct client *client,
                           int64_t rev);
void filter_close(struct filter *filter);

/* Reads values through the callback instead of the store. Call before filtering. */
void filter_read_from(struct filter *filter, values_cb read, void *owner);

/* Returns the path without the suffixes that the filter handles. */
struct slice filter_name(const struct filter *filter, struct slice path);

/* Is the file a template, perhaps an encrypted one? */
bool filter_renders(const struct filter *filter, struct slice path);

struct filter_file {
    struct slice path;
    struct slice content;
    mode_t mode; /* 0600 after a pipe, whose output may be a secret */
    bool secret; /* the content has passed through a pipe */
};

/* Filters a file in place; a file without a known suffix is unchanged. The new content is
 * valid until the next call. The error text begins with the path and never quotes the
 * output of a pipe. Returns ERR_REFUSED if a command failed, ERR_NOT_FOUND for a missing
 * key, ERR_INVALID for a malformed template, ERR_TOO_BIG, or the error of a store read.
 */
int filter_apply(struct filter *filter, struct filter_file *file, struct err *err);

/* Returns the keys and prefixes that templates have read so far, including those that
 * matched nothing: a change to any of them can change the output. Valid until the next
 * call. */
const struct values_read *filter_reads(const struct filter *filter, size_t *n);

/* Returns ERR_TOO_BIG if there are more than FILTER_READS_MAX of them. */
int filter_check_reads(const struct filter *filter, struct err *err);

/* Hashes those keys with their values. */
void filter_sum_values(const struct filter *filter, char text[RELEASE_SUM_TEXT]);

#endif
