/* Prints the differences between two sets of files as `diff -u` and `git diff` do, using
 * the diff program. Binary and private files get one line without their contents. */
#ifndef KVD_CLI_RELEASE_DIFF_H
#define KVD_CLI_RELEASE_DIFF_H

#include "cli/print/print.h"
#include "cli/release/files.h"

#define DIFF_COLOR_HELP "color the differences, also in a pipe"

struct diff {
    struct printer *printer; /* json: each file is an element of an array */
    const char *left;        /* prefix of the displayed paths, such as "v1" */
    const char *right;
    bool show_private;
    bool color;               /* the printer must write to stdout */
    size_t files;             /* out: number of differing files */
    size_t compared;          /* out: paths that diff_all has seen */
    bool no_program;          /* out: diff is not installed, so only names were printed */
    struct difference *batch; /* private, like the fields below */
    size_t n;
    size_t bytes;
};

/* Returns the allocated display prefix of a directory: "conf" for "./conf/". */
char *diff_folder_name(const char *folder);

/* Compares one file. A missing side has path.ptr NULL. The output may be deferred. */
int diff_file(struct diff *diff, const struct file_item *left,
              const struct file_item *right, struct err *err);

int diff_all(struct diff *diff, struct file_source *left, struct file_source *right,
             struct err *err);

/* Prints the deferred output and reports on stderr what could not be shown. Call it after
 * a failure too: it then discards that output and returns rc. */
int diff_end(struct diff *diff, int rc, struct err *err);

#endif
