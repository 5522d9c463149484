/* The executable and private files of a release, as lists of paths in its manifest
 * (release.h).
 *
 *     {"executable":["bin/run"],"private":["db.password"]}
 *
 * JSON cannot hold a path that is not UTF-8. Such a path is written as a slash, which
 * begins no other path, followed by its bytes in hexadecimal. */
#ifndef KVD_CLI_FILES_FILE_MODES_H
#define KVD_CLI_FILES_FILE_MODES_H

#include <jansson.h>
#include <sys/types.h>

#include "base/slice.h"

#define FILE_MODE_PRIVATE 0600

struct file_modes {
    mode_t others; /* of the files that the manifest does not list */
    json_t *of;    /* private: maps the listed paths to their modes */
};

/* Returns a new string for these lists. */
json_t *file_modes_name(struct slice path);

/* Parses a manifest or only its modes. Invalid content is ignored. */
void file_modes_open(struct file_modes *modes, struct slice manifest);
void file_modes_close(struct file_modes *modes);

/* Returns the mode of a new file, before the umask is applied. */
mode_t file_modes_get(const struct file_modes *modes, struct slice path);

#endif
