/* What differs between two sets of files, as `diff -u` and `git diff` print it: the
 * program diff does it. Bytes that are no text, and files that are for their owner alone,
 * get a line without their contents. */
#ifndef KVD_CLI_RELEASE_DIFF_H
#define KVD_CLI_RELEASE_DIFF_H

#include "cli/print/print.h"
#include "cli/release/files.h"

struct diff {
    struct printer *printer; /* json: each file is an element of an array */
    const char *left;        /* what paths begin with: "v1" */
    const char *right;
    bool show_private;
    size_t files;    /* out: that differ */
    size_t compared; /* out: paths that diff_all has seen */
    bool no_program; /* out: there is no diff, so only names were printed */
    struct difference
        *gathered; /* private, as what follows: to be compared and printed */
    size_t n;
    size_t bytes;
};

/* "conf" of "./conf/": what its paths begin with. To be freed. */
char *diff_folder_name(const char *folder);

/* A file of which one side may be missing: path.ptr NULL. It may be printed later. */
int diff_file(struct diff *diff, const struct file_item *left,
              const struct file_item *right, struct err *err);

int diff_all(struct diff *diff, struct file_source *left, struct file_source *right,
             struct err *err);

/* Prints what is not printed yet, and says on stderr what could not be shown. To be
 * called also after a failure, with its code; then the rest is forgotten, and it returns
 * that. */
int diff_end(struct diff *diff, int rc, struct err *err);

#endif
