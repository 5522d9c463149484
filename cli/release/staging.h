/* A verified copy of a stored release in a private temporary directory, from which
 * release edit and release promote import. */
#ifndef KVD_CLI_RELEASE_STAGING_H
#define KVD_CLI_RELEASE_STAGING_H

#include "cli/release/catalog.h"

struct staging {
    char *root;  /* mode 0700 */
    char *files; /* the release, below root */
};

/* Returns ERR_DAMAGED if the release is incomplete or was modified. Close the staging
 * directory after a failure too. */
int staging_open(struct staging *staging, const struct catalog *catalog,
                 const char *prefix, const struct release_info *info, struct arena *arena,
                 struct err *err);
void staging_close(struct staging *staging);

/* Creates a directory with mode 0700 in $TMPDIR. The caller frees *path. */
int staging_directory(char **path, struct err *err);

#endif
