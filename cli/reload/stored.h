/* The files of configurations as they were released, before templates and pipes. They are
 * the source of the --into directory and of the backup, so a release can be rendered
 * again without the cluster's copy. They are in the private directory .DIR.raw:
 *
 *     <version.stored>/    the files, named by a hash of their paths, bytes and modes
 *     <version.content>    the key values that their templates read (saved_values.h)
 *
 * `into` is the --into directory. */
#ifndef KVD_CLI_RELOAD_STORED_H
#define KVD_CLI_RELOAD_STORED_H

#include "cli/files/config_install.h"
#include "cli/filter/filter.h"

/* Stores the files of the layers and sets version->stored. */
int stored_add(const char *into, struct filter *filter, struct layers *layers,
               mode_t umask, struct config_version *version, struct err *err);

/* Stores the files of a backup and sets version->stored. */
int stored_add_backup(const char *into, const char *backup,
                      struct config_version *version, struct err *err);

/* Returns ERR_CORRUPT if the backup was modified since it was written. */
int stored_verify_backup(const struct config_install *backup, struct err *err);

bool stored_exists(const char *into, const struct config_version *version);

/* Sets version->content from the stored files and the output of their templates, and
 * saves the values. Fails as filter_apply does, and the error is then part of the
 * content; or as stored_render does. */
int stored_identify(const char *into, struct filter *filter,
                    struct config_version *version, struct err *err);

/* Verifies the stored files and writes them through the filter. Files that were modified
 * on disk are deleted, and the result is ERR_IO. */
int stored_render(const char *into, struct filter *filter,
                  const struct config_version *version, const char *to, struct err *err);

/* Makes the version the backup, unless it already is. */
int stored_back_up(const char *into, const struct config_version *version,
                   struct config_install *backup, struct err *err);

/* Deletes everything that none of the versions refers to. */
void stored_prune(const char *into, const struct config_version *used, size_t n);

#endif
