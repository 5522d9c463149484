/* All releases of a prefix, with their manifests and the pointers to them. */
#ifndef KVD_CLI_RELEASE_CATALOG_H
#define KVD_CLI_RELEASE_CATALOG_H

#include "cli/files/pointers.h"
#include "cli/files/release.h"

struct release_info {
    struct slice id;
    struct slice prefix; /* "<prefix>/releases/ID/" */
    struct slice key;    /* of the manifest, or else a file; dates the release */
    struct slice file;   /* the key of its first file */
    size_t files;        /* number of stored files */
    int64_t created;     /* create revision of key */
    size_t switches;     /* since it was first activated */
    int64_t changed;     /* revision of the last change to a file */
    struct release_manifest manifest;
};

struct catalog {
    struct client *client;
    struct release_pointers pointers;
    struct release_info *items; /* the newest first */
    size_t n;
    struct release_outcomes reported; /* now; set by a caller that is about to switch */
};

/* Reads at one revision; rev 0 means now. The result is allocated from the arena. */
int catalog_read(struct catalog *catalog, struct client *client, const char *prefix,
                 int64_t rev, struct arena *arena, struct err *err);

/* Reads one release at the pointers' revision. files is 0 if it has none. */
int catalog_read_one(struct client *client, const struct release_pointers *pointers,
                     struct slice id, struct arena *arena, struct release_info *out,
                     struct err *err);

/* Returns whether all files of the release exist. */
bool catalog_is_complete(const struct release_info *info);

const struct release_info *catalog_get(const struct catalog *catalog, struct slice id);

/* Finds a release by its ID, "current", or a unique prefix of its ID, of the ID's part
 * after the last dash, or of its checksum. Returns ERR_NOT_FOUND with a message. */
int catalog_find(const struct catalog *catalog, const char *name,
                 const struct release_info **out, struct err *err);

/* Returns the current checksum of a release's files. Uses the checksum recorded at the
 * switch if nothing has changed since. */
int catalog_sum(struct client *client, const struct release_pointers *pointers,
                const struct release_info *info, struct arena *arena, struct slice *sum,
                struct err *err);

/* Does any pointer name this release? */
bool catalog_is_live(const struct release_pointers *pointers, struct slice id);

/* Did the switch leave the pointer of all hosts alone? */
bool catalog_is_for_canaries(const struct release_switch *done);

/* Does the step override an earlier rollback of its release? One for canaries does so
 * only until they are withdrawn. */
bool catalog_reinstates(const struct release_pointers *pointers,
                        const struct release_step *step);

/* Returns the switch that rolled this release back, or NULL if there is none or the
 * release was reinstated. A rollback on canaries alone does not count against a release
 * that has been current. */
const struct release_switch *catalog_find_rollback(
    const struct release_pointers *pointers, struct slice id);

/* Returns the newest switch that replaced the release, or NULL. */
const struct release_switch *catalog_find_replacement(
    const struct release_pointers *pointers, struct slice id);

/* Returns the highest counts that any switch has seen for the release; 0: none known. */
struct release_outcome catalog_outcome(const struct catalog *catalog, struct slice id);

#endif
