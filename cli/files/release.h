/* The manifest of a release, stored in <prefix>/releases/<id>.json:
 *
 *     {"message":"new port","from":"v1","files":2,"bytes":23,"sha256":"...",
 *      "executable":["bin/run"],"private":["db.password"]}
 *
 * It is written once, with the first files. A release with fewer files than its manifest
 * states was imported partially or has lost files. A release without a manifest, as other
 * clients create it, is accepted as it is. Manifests of kvctl 0.1 have only files and
 * bytes. */
#ifndef KVD_CLI_FILES_RELEASE_H
#define KVD_CLI_FILES_RELEASE_H

#include <jansson.h>

#include "cli/files/layout.h"

struct release_manifest {
    struct slice key;
    int64_t revision; /* at which it was written; 0: there is no manifest */
    bool valid;       /* it exists and is a JSON object */
    int64_t files;
    int64_t bytes;
    struct slice message;
    struct slice from;  /* ID of the release that was current; len 0: none */
    struct slice sum;   /* release_sum.h */
    struct slice modes; /* executable and private files as canonical JSON; len 0: none */
};

/* Returns the manifest's key. release is "<prefix>/releases/<id>/". */
struct slice release_manifest_key(struct slice release, struct arena *arena);

/* Encodes a manifest, without its key and revision. */
struct slice release_manifest_text(const struct release_manifest *manifest,
                                   struct arena *arena);

/* Encodes the modes of a manifest from two arrays of paths. */
struct slice release_modes_text(json_t *executable, json_t *private, struct arena *arena);

/* Parses a stored manifest. Invalid members are ignored. */
void release_manifest_parse(struct release_manifest *manifest, struct slice value,
                            struct arena *arena);

/* A manifest that is invalid, or that this user may not read, is not an error. */
int release_manifest_read(struct client *client, struct slice release, int64_t rev,
                          struct arena *arena, struct release_manifest *out,
                          struct err *err);

/* Returns whether the release has as many files as its manifest states. oldest is the
 * lowest create revision of the files. An older manifest is left over from a deleted
 * release with the same ID, and is ignored. */
bool release_is_complete(const struct release_manifest *manifest, size_t files,
                         int64_t oldest);

/* Checks whether the prefix has any release. rev 0 means now. */
int release_any(struct client *client, const struct layout *layout, int64_t rev,
                bool *any, struct err *err);

#endif
