/* Records which release a directory is a copy of, in .NAME.release beside the directory
 * NAME. The first line is the ID and the second the prefix. export writes it. import
 * proceeds only if that release is still current, so that editing an old copy cannot
 * revert later changes. */
#ifndef KVD_CLI_FILES_COPY_MARK_H
#define KVD_CLI_FILES_COPY_MARK_H

#include <stdbool.h>

#include "base/arena.h"
#include "base/err.h"
#include "base/slice.h"

/* Returns the ID; len 0 if the marker is missing or belongs to another prefix. */
struct slice copy_mark_read(const char *folder, const char *prefix, struct arena *arena);

/* The directory must exist. Returns ERR_IO with the path. */
int copy_mark_write(const char *folder, const char *prefix, struct slice id,
                    struct err *err);

/* Call when the directory is no longer a copy of a release. */
void copy_mark_remove(const char *folder);

/* The file .NAME.filtered marks a directory that holds rendered or decrypted files.
 * Failing to write it is not an error, because the parent may be read-only. */
void copy_mark_set_filtered(const char *folder, bool filtered);
bool copy_mark_is_filtered(const char *folder);

#endif
