/* Keeps a directory that export refreshes a true copy of the exported release, so that a
 * later import does not bring back files that a colleague deleted. */
#ifndef KVD_CLI_RELEASE_WORKING_COPY_H
#define KVD_CLI_RELEASE_WORKING_COPY_H

#include "cli/files/export.h"

/* Call after the release was written to the directory. If overwrite is set, removes the
 * unmodified files that only the directory's previous release had. Names all other extra
 * files on stderr. The directory's marker (copy_mark.h) advances only if none of these
 * may be a deleted file; otherwise import keeps rejecting the directory. */
int working_copy_update(struct client *client, const struct export *release,
                        const char *prefix, const char *directory, bool overwrite,
                        struct err *err);

#endif
