/* Iterates over the files of a release or a directory in bytewise path order, and
 * summarizes their contents. */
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
    FILE_PRIVATE = 2, /* readable only by its owner; never shown */
};

struct file_item {
    struct slice path; /* ptr NULL: end of the files */
    struct slice content;
    unsigned modes;
};

struct file_source {
    struct file_item item;   /* valid until the next file_source_next */
    const struct tree *tree; /* private, like the fields below; for a directory */
    const struct load_pairs *pairs;
    size_t next;
    struct arena arena;
    struct pages pages; /* for a release */
    const Etcdserverpb__RangeResponse *page;
    size_t base;
    struct file_modes modes;
};

void file_source_folder(struct file_source *source, const struct tree *tree);

/* release is "<prefix>/releases/ID/", and modes are those of its manifest. Both must
 * outlive the source. */
void file_source_release(struct file_source *source, struct client *client,
                         struct slice release, struct slice modes, int64_t rev);

/* Sorted pairs; a path is a key without its first `skip` bytes. */
void file_source_pairs(struct file_source *source, const struct load_pairs *pairs,
                       size_t skip);

/* A source without files. */
void file_source_empty(struct file_source *source);

int file_source_next(struct file_source *source, struct err *err);
void file_source_close(struct file_source *source);

/* The summary of a directory that is imported as a release. */
struct contents {
    size_t files;
    uint64_t bytes;
    struct slice sum;                     /* release_sum.h */
    struct slice modes;                   /* release.h */
    uint8_t (*hashes)[RELEASE_SUM_BYTES]; /* of each file */
};

/* Reads all files of the directory. */
int contents_of_folder(const struct tree *tree, struct arena *arena, struct contents *out,
                       struct err *err);

/* Reads a file again. Returns ERR_INVALID if it has changed. */
int contents_read(const struct contents *contents, const struct tree *tree, size_t file,
                  struct arena *arena, struct slice *content, struct err *err);

/* Computes the checksum of a release's files at rev. */
int contents_sum(struct client *client, struct slice release, int64_t rev,
                 struct arena *arena, struct slice *sum, struct err *err);

#endif
