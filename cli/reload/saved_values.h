/* The values that templates have read, in a file beside them: so that a host can fill
 * them in without the cluster. */
#ifndef KVD_CLI_RELOAD_SAVED_VALUES_H
#define KVD_CLI_RELOAD_SAVED_VALUES_H

#include <jansson.h>

#include "cli/filter/values.h"

#define SAVED_VALUES ".kvctl.values" /* in the folder with the templates */

/* Only the owner may read it. ERR_IO. */
int saved_values_write(const char *path, const struct values_read *reads, size_t n,
                       struct err *err);

/* Copies such a file, if it exists, into a backup directory. */
int saved_values_copy(const char *path, const char *folder, struct err *err);

/* The owner of saved_values_find; NULL: there are none. To be released. */
json_t *saved_values_load(const char *folder);

/* A values_cb. ERR_NOT_FOUND: this one was not saved. */
int saved_values_find(void *owner, struct values_read *read, struct arena *arena,
                      struct err *err);

#endif
