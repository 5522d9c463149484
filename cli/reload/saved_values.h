/* Saves the values that templates have read in a file beside them, so that a host can
 * render them without the cluster. */
#ifndef KVD_CLI_RELOAD_SAVED_VALUES_H
#define KVD_CLI_RELOAD_SAVED_VALUES_H

#include <jansson.h>

#include "cli/filter/values.h"

#define SAVED_VALUES ".kvctl.values" /* in the directory of the templates */

/* The file is readable only by its owner. Returns ERR_IO on failure. */
int saved_values_write(const char *path, const struct values_read *reads, size_t n,
                       struct err *err);

/* Copies such a file, if it exists, into a backup directory. */
int saved_values_copy(const char *path, const char *folder, struct err *err);

/* Returns the owner argument of saved_values_find, or NULL if nothing was saved. The
 * caller releases it. */
json_t *saved_values_load(const char *folder);

/* A values_cb. Returns ERR_NOT_FOUND if the key or prefix was not saved. */
int saved_values_find(void *owner, struct values_read *read, struct arena *arena,
                      struct err *err);

#endif
