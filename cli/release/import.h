/* The two layouts in which kvctl import stores a directory; see cli/files/layout.h. */
#ifndef KVD_CLI_RELEASE_IMPORT_H
#define KVD_CLI_RELEASE_IMPORT_H

#include "cli/files/folder_read.h"
#include "cli/release/catalog.h"
#include "cli/release/deleted_keys.h"
#include "cli/release/diff.h"
#include "cli/release/lock_state.h"
#include "cli/session.h"
#include "cli/txn/txn_build.h"

struct import_options {
    const char *prefix;
    bool follow;
    bool prune;
    bool release;
    const char *release_id; /* NULL: generated from the time */
    int64_t keep;           /* releases to keep; 0: all */
    const char *message;    /* may be NULL, like the next two */
    const char *to;         /* target hosts; NULL: all; IMPORT_TO_NONE: none yet */
    const char *onto;       /* the release that must be current */
    int64_t wait_ms;        /* for hosts to run it; 0: do not wait */
    const char *check;      /* shell command that must succeed; may be NULL */
    const char *fence;      /* NAME:TOKEN; may be NULL */
    bool strict;            /* warnings are errors */
    bool staged;            /* the tree is a temporary copy, without a marker */
    bool dry_run;           /* nothing is written, differences are printed */
};

#define IMPORT_TO_NONE "none"

struct import {
    struct session *session;
    struct client *client;
    const struct import_options *options;
    const struct tree *tree;
    struct layout layout;
    struct diff *diff;           /* for a dry run; else NULL */
    struct deleted_keys *leased; /* receives the leased keys that --prune deletes */
};

/* The changes that were made, or would be, for the summary. */
struct import_result {
    size_t created;
    size_t changed;
    size_t unchanged;
    size_t deleted;
    size_t stale;            /* keys that the directory lacks and that were kept */
    struct lock_skips locks; /* keys that were neither written nor deleted */
    size_t releases_deleted; /* old releases that were deleted */
    bool beside_releases;    /* plain layout: there are releases, but no pointer */
    size_t n_nested;         /* nested prefixes with releases, which were skipped */
    struct slice nested;     /* one of them */
    struct slice release;    /* prefix of the release; len 0: plain layout */
    struct slice from;       /* ID of the release that it replaces; len 0: none */
    struct slice pointer;    /* key that now names it; len 0: none was switched */
    bool same;               /* the current release has the same files */
    bool known;              /* the release was stored before, with the same files */
    int64_t revision;        /* 0: nothing had to be written */
};

/* The key of a file below base. */
struct slice import_key(struct slice base, const struct tree_file *file,
                        struct arena *arena);

/* Returns whether the directory fits into one transaction. */
bool import_fits_txn(const struct tree *tree, struct slice base);

/* Writes all changes in one transaction and skips unchanged files. Retries after a
 * concurrent change. Never touches releases or nested prefixes (ownership.h). Returns
 * ERR_TOO_BIG if there are too many changes. */
int import_plain(struct import *import, struct import_result *result, struct err *err);

/* Stores a release, unless the current one has the same files, switches the pointer, and
 * applies --prune and --keep. Returns ERR_CONFLICT if another import switched first; the
 * stored files are then removed. Also returns the errors of import_plan. */
int import_release(struct import *import, struct import_result *result, struct err *err);

/* ---- the files of a release ---- */

struct storing {
    struct import *import;
    const struct contents *contents;
    struct slice release;
    struct slice manifest; /* encoded */
    bool begun;            /* overwrite the files of an interrupted import */
    int64_t revision;      /* out: of the last transaction */
};

/* Stores the files in as many transactions as needed. Returns ERR_TOO_BIG if the server
 * rejects a file's size, or ERR_CONFLICT if the release already has keys. */
int import_store(struct storing *storing, struct err *err);

#endif
