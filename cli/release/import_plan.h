/* Plans the import of a release, or refuses it. Writes nothing. */
#ifndef KVD_CLI_RELEASE_IMPORT_PLAN_H
#define KVD_CLI_RELEASE_IMPORT_PLAN_H

#include "cli/release/import.h"
#include "cli/release/switching.h"

struct import_plan {
    struct import *import;
    struct release_pointers pointers;
    struct contents contents;
    struct release_info live; /* the target hosts' release; id.len 0: none */
    struct slice copied;      /* ID of the release that the directory is a copy of */
    bool same;                /* live has the same files: nothing to do */
    struct slice id;          /* of the new release */
    struct slice release;
    struct slice manifest;
    bool stored;      /* its files already exist */
    bool begun;       /* an interrupted import left the manifest and some files */
    int64_t revision; /* at which the files existed */
    bool to_none;     /* store without switching */
    struct slice who; /* target hosts; len 0: all */
    struct switching switching;
    struct key_range freed[LIMIT_TXN_OPS]; /* deleted early to make room under a quota */
    size_t n_freed;
    size_t freed_releases;
    size_t freed_records; /* of the switch log; their ranges follow those of releases */
    size_t freed_keys;    /* outside the releases */
    struct deleted_keys freed_leased; /* those of them that have a lease */
    bool atomic; /* they are deleted in the transaction of the switch */
};

/* Returns ERR_UNMET if the current release is not that of --onto, ERR_EXISTS if the ID is
 * in use, or ERR_UNSAFE if these files were rolled back or may hold decrypted secrets, or
 * if some hosts are testing another release. */
int import_plan(struct import *import, struct import_plan *plan, struct err *err);

/* The last step of import_plan. Returns the errors of preflight_check. */
int import_room(struct import_plan *plan, struct err *err);

#endif
