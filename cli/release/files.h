/* The files of a release or of a folder, one after the other, in the order of their paths
 * as bytes; and what they are as a whole. */
#ifndef KVD_CLI_RELEASE_FILES_H
#define KVD_CLI_RELEASE_FILES_H

#include "cli/files/file_modes.h"
#include "cli/files/folder_read.h"
#include "cli/files/release.h"
#include "cli/files/release_sum.h"
#include "cli/load/pairs.h"
#include "cli/pages.h"

enum file_mode {
    FILE_EXECUTABLE = 1,
    FILE_PRIVATE = 2, /* for its owner alone: not to be shown */
};

struct file_item {
    struct slice path; /* ptr NULL: there are no more */
    struct slice content;
    unsigned modes;
};

struct file_source {
    struct file_item item;   /* the current one, until the next is asked for */
    const struct tree *tree; /* private, as what follows: of a folder */
    const struct load_pairs *pairs;
    size_t next;
    struct arena arena;
    struct pages pages; /* of a release */
    const Etcdserverpb__RangeResponse *page;
    size_t base;
    struct file_modes modes;
};

void file_source_folder(struct file_source *source, const struct tree *tree);

/* release: "<prefix>/releases/ID/"; modes: as in its note. Both must live as long. */
void file_source_release(struct file_source *source, struct client *client,
                         struct slice release, struct slice modes, int64_t rev);

/* Sorted pairs; a path is a key without its first `skip` bytes. */
void file_source_pairs(struct file_source *source, const struct load_pairs *pairs,
                       size_t skip);

/* Without any file. */
void file_source_nothing(struct file_source *source);

int file_source_next(struct file_source *source, struct err *err);
void file_source_close(struct file_source *source);

/* What a folder would be as a release. */
struct contents {
    size_t files;
    uint64_t bytes;
    struct slice sum;                     /* release_sum.h */
    struct slice modes;                   /* release.h */
    uint8_t (*hashes)[RELEASE_SUM_BYTES]; /* of each file */
};

/* Reads all files of the folder. */
int contents_of_folder(const struct tree *tree, struct arena *arena, struct contents *out,
                       struct err *err);

/* Reads a file once more: ERR_INVALID when it has changed since. */
int contents_read(const struct contents *contents, const struct tree *tree, size_t file,
                  struct arena *arena, struct slice *content, struct err *err);

/* The sum of the files that a release has at rev. */
int contents_sum(struct client *client, struct slice release, int64_t rev,
                 struct arena *arena, struct slice *sum, struct err *err);

#endif
