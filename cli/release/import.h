/* The two ways in which `kvctl import` stores a folder; see cli/files/layout.h. */
#ifndef KVD_CLI_RELEASE_IMPORT_H
#define KVD_CLI_RELEASE_IMPORT_H

#include "cli/files/folder_read.h"
#include "cli/release/catalog.h"
#include "cli/release/diff.h"
#include "cli/session.h"
#include "cli/txn/txn_build.h"

struct import_options {
    const char *prefix;
    bool follow;
    bool prune;
    bool release;
    const char *release_id; /* NULL: made from the time */
    int64_t keep;           /* releases to keep; 0: all */
    const char *message;    /* may be NULL, as the next two */
    const char *to;         /* who gets it: NULL: all; IMPORT_TO_NONE: nobody yet */
    const char *onto;       /* the release that must be current */
    int64_t wait_ms;        /* for hosts to run it; 0: not */
    const char *check;      /* shell command that must succeed; may be NULL */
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
    struct diff *diff; /* of a dry run; else NULL */
};

/* What was done, or would be, for the summary. */
struct import_result {
    size_t created;
    size_t changed;
    size_t unchanged;
    size_t deleted;
    size_t stale;         /* keys that are not in the folder and were left */
    size_t releases_gone; /* old releases that were deleted */
    bool beside_releases; /* plain layout: and there are releases, but no pointer */
    size_t n_nested;      /* prefixes below with releases, which were left alone */
    struct slice nested;  /* one of them */
    struct slice release; /* prefix of the release; len 0: plain layout */
    struct slice from;    /* id of the release that it takes the place of; len 0: none */
    struct slice pointer; /* key that names it now; len 0: none was switched */
    bool same;            /* the release in place has the same files: nothing to do */
    bool known;           /* the release was stored before, with the same files */
    int64_t revision;     /* 0: nothing had to be written */
};

/* The key of a file below base. */
struct slice import_key(struct slice base, const struct tree_file *file,
                        struct arena *arena);

/* Does the folder fit one transaction? */
bool import_fits_txn(const struct tree *tree, struct slice base);

/* One transaction for all changes; files that are there already are left alone. Tried
 * again when others change the keys meanwhile. Keys of other prefixes and of releases are
 * not touched (owned.h). ERR_TOO_BIG: there are too many changes. */
int import_plain(struct import *import, struct import_result *result, struct err *err);

/* A release, unless the one in place has the same files already; then the switch of the
 * pointer, then what --prune and --keep leave out goes. ERR_EXISTS: another import
 * switched first, or it must not be; what was stored is removed again. */
int import_release(struct import *import, struct import_result *result, struct err *err);

/* ---- the files of a release ---- */

struct storing {
    struct import *import;
    const struct contents *contents;
    struct slice release;
    struct slice note; /* its value */
    bool begun;        /* by an import that did not end: what is there is written again */
    int64_t revision;  /* out: of the last transaction */
};

/* In as many transactions as it takes. ERR_TOO_BIG: the server does not take a file;
 * ERR_EXISTS: there are keys already. */
int import_store(struct storing *storing, struct err *err);

#endif
