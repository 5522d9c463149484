/* Which files of a release are programs, and which are for their owner alone: lists of
 * paths in the note of the release (release.h).
 *
 *     {"executable":["bin/run"],"private":["db.password"]}
 *
 * JSON cannot hold a path that is not UTF-8. It is written as a slash, with which no path
 * begins, and its bytes in hexadecimal. */
#ifndef KVD_CLI_FILES_FILE_MODES_H
#define KVD_CLI_FILES_FILE_MODES_H

#include <jansson.h>
#include <sys/types.h>

#include "base/slice.h"

#define FILE_MODE_PRIVATE 0600

struct file_modes {
    mode_t others; /* of the files that the note does not list */
    json_t *of;    /* private: path to mode, for those that are not ordinary */
};

/* Returns a new string for these lists. */
json_t *file_modes_name(struct slice path);

/* The modes of a note, or all of it; what makes no sense counts as absent. */
void file_modes_open(struct file_modes *modes, struct slice note);
void file_modes_close(struct file_modes *modes);

/* What a new file gets, less the umask. */
mode_t file_modes_get(const struct file_modes *modes, struct slice path);

#endif
