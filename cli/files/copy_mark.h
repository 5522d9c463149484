/* Which release a folder is a copy of: .NAME.release beside the folder NAME, whose first
 * line is the id, and whose second the prefix. export writes it; import reads it and goes
 * on only if that release is still in place, so that who edits an old copy does not undo
 * what others did since. */
#ifndef KVD_CLI_FILES_COPY_MARK_H
#define KVD_CLI_FILES_COPY_MARK_H

#include <stdbool.h>

#include "base/arena.h"
#include "base/err.h"
#include "base/slice.h"

/* The id; len 0: there is no such file, or it is of another prefix. */
struct slice copy_mark_read(const char *folder, const char *prefix, struct arena *arena);

/* The folder must exist. ERR_IO with the path. */
int copy_mark_write(const char *folder, const char *prefix, struct slice id,
                    struct err *err);

/* The folder holds something else now. */
void copy_mark_remove(const char *folder);

/* The file .NAME.filtered marks a directory that holds rendered or decrypted files.
 * Failing to write it is not an error, because the parent may be read-only. */
void copy_mark_set_filtered(const char *folder, bool filtered);
bool copy_mark_is_filtered(const char *folder);

#endif
