/* What is known of a release beside its files: <prefix>/releases/<id>.json holds a note.
 *
 *     {"message":"new port","from":"v1","files":2,"bytes":23,"sha256":"...",
 *      "executable":["bin/run"],"private":["db.password"]}
 *
 * It is written with the first files and never again. A release with fewer files than its
 * note says was not imported to the end, or has lost some. Where there is no note (those
 * of other clients have none) every file that is there counts; those of kvctl 0.1 hold
 * files and bytes only. */
#ifndef KVD_CLI_FILES_RELEASE_H
#define KVD_CLI_FILES_RELEASE_H

#include <jansson.h>

#include "cli/files/layout.h"

struct release_note {
    struct slice key;
    int64_t revision; /* at which it was written; 0: there is no note */
    bool valid;       /* it exists and is a JSON object */
    int64_t files;
    int64_t bytes;
    struct slice message;
    struct slice from;  /* the id of the release that was current; len 0: none */
    struct slice sum;   /* release_sum.h */
    struct slice modes; /* which files are programs or private, as JSON: equal when they
                           are the same; len 0: none is */
};

/* The key of the note; release is "<prefix>/releases/<id>/". */
struct slice release_note_key(struct slice release, struct arena *arena);

/* The value of a note; key and revision play no part. */
struct slice release_note_text(const struct release_note *note, struct arena *arena);

/* The modes of a note: both lists are arrays of paths. */
struct slice release_modes_text(json_t *executable, json_t *private, struct arena *arena);

/* Of a value that was read; what makes no sense counts as absent. */
void release_note_take(struct release_note *note, struct slice value,
                       struct arena *arena);

/* A note that makes no sense, or that this user may not read, counts as none. */
int release_note_read(struct client *client, struct slice release, int64_t rev,
                      struct arena *arena, struct release_note *out, struct err *err);

/* Are all files there that the note speaks of? oldest: when the first of those that are
 * there was created. A note from before then is of another release, which had the id
 * earlier and was deleted without it. */
bool release_is_whole(const struct release_note *note, size_t files, int64_t oldest);

/* Is there any release under the prefix? rev 0: now. */
int release_any(struct client *client, const struct layout *layout, int64_t rev,
                bool *any, struct err *err);

#endif
