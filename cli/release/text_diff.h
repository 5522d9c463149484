/* Runs the diff program on many texts at once, because hundreds of processes would take
 * seconds. */
#ifndef KVD_CLI_RELEASE_TEXT_DIFF_H
#define KVD_CLI_RELEASE_TEXT_DIFF_H

#include "base/err.h"
#include "base/slice.h"

#define TEXT_DIFF_MAX 100 /* texts per run; each needs two descriptors */

struct text_pair {
    int left; /* memory_file.h, inherited */
    int right;
    struct slice hunks; /* out: the diff from the first @@ on */
};

/* The hunks point into *output, which the caller frees. Returns ERR_NOT_FOUND if diff is
 * not installed. */
int text_diff(struct text_pair *texts, size_t n, char **output, struct err *err);

#endif
