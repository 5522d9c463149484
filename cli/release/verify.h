/* Checks that the stored files of a release are the ones that were released. */
#ifndef KVD_CLI_RELEASE_VERIFY_H
#define KVD_CLI_RELEASE_VERIFY_H

#include "cli/release/catalog.h"

/* Hashes the files of a release and sets *sum. Returns ERR_DAMAGED, with the reason, if
 * files are missing or do not match the manifest or the sum recorded for a live release.
 */
int verify_release(struct client *client, const struct release_pointers *pointers,
                   const struct release_info *info, struct arena *arena,
                   struct slice *sum, struct err *err);

/* verify_release for a release that is known only by its ID. */
int verify_id(struct client *client, const struct release_pointers *pointers,
              struct slice id, struct arena *arena, struct err *err);

/* Reports whether a complete release was modified. Reads its files only if it is live or
 * if their revisions leave room for doubt, so it is cheap enough for a whole catalog. */
int verify_modified(const struct catalog *catalog, const struct release_info *info,
                    struct arena *arena, bool *modified, struct err *err);

#endif
