/* What an import of a release is going to do, and why it is refused; nothing is written.
 */
#ifndef KVD_CLI_RELEASE_IMPORT_PLAN_H
#define KVD_CLI_RELEASE_IMPORT_PLAN_H

#include "cli/release/import.h"
#include "cli/release/switching.h"

struct import_plan {
    struct import *import;
    struct release_pointers pointers;
    struct contents contents;
    struct release_info live; /* what these hosts run; id.len 0: nothing */
    struct slice copied;      /* id of the release that the folder is a copy of */
    bool same;                /* it has the files of the folder: there is nothing to do */
    struct slice id;          /* of the new one */
    struct slice release;
    struct slice note;
    bool stored;      /* its files are there */
    bool begun;       /* some are, and the note, by an import that did not end */
    int64_t revision; /* at which they were */
    bool to_none;     /* it is stored only */
    struct slice who; /* gets it; len 0: all */
    struct switching switching;
    struct key_range freed[LIMIT_TXN_OPS]; /* deleted early to make room under a quota */
    size_t n_freed;
    size_t freed_releases;
    size_t freed_keys; /* outside the releases */
    bool atomic;       /* they are deleted in the transaction of the switch */
};

/* ERR_EXISTS: another release is in place than --onto says, a rollback took just these
 * files away, some hosts try another release, or the id is in use. */
int import_plan(struct import *import, struct import_plan *plan, struct err *err);

/* The last step of import_plan. Returns the errors of preflight_check. */
int import_room(struct import_plan *plan, struct err *err);

#endif
