/* All releases of a prefix, with what is known of each, and who runs them. */
#ifndef KVD_CLI_RELEASE_CATALOG_H
#define KVD_CLI_RELEASE_CATALOG_H

#include "cli/files/pointers.h"
#include "cli/files/release.h"

struct release_info {
    struct slice id;
    struct slice prefix; /* "<prefix>/releases/ID/" */
    struct slice key;    /* whose creation is the release's: of the note or a file */
    struct slice file;   /* the key of its first file */
    size_t files;        /* that are there */
    int64_t created;     /* revision of that key */
    size_t switches;     /* since the first one to it */
    int64_t changed;     /* of the last change of a file */
    struct release_note note;
};

struct catalog {
    struct client *client;
    struct release_pointers pointers;
    struct release_info *items; /* the newest first */
    size_t n;
};

/* rev 0: now. All is read at one revision, and lives in the arena. */
int catalog_read(struct catalog *catalog, struct client *client, const char *prefix,
                 int64_t rev, struct arena *arena, struct err *err);

/* One release by its id, as of the same revision. files is 0 when it has none. */
int catalog_look(struct client *client, const struct release_pointers *pointers,
                 struct slice id, struct arena *arena, struct release_info *out,
                 struct err *err);

/* Are all files there? */
bool catalog_whole(const struct release_info *info);

const struct release_info *catalog_get(const struct catalog *catalog, struct slice id);

/* By its id, "current", or what only one release has: the beginning of its id, of the
 * part behind a dash, or of the sum of its files. ERR_NOT_FOUND with a sentence. */
int catalog_find(const struct catalog *catalog, const char *name,
                 const struct release_info **out, struct err *err);

/* What the files of a release give now, by the sum that was noted at the switch where
 * nothing was changed since. */
int catalog_sum(struct client *client, const struct release_pointers *pointers,
                const struct release_info *info, struct arena *arena, struct slice *sum,
                struct err *err);

/* Does any pointer name this release? */
bool catalog_is_live(const struct release_pointers *pointers, struct slice id);

/* The switch that took this release away, if none brought it back since; else NULL. */
const struct release_switch *catalog_taken_back(const struct release_pointers *pointers,
                                                struct slice id);

#endif
