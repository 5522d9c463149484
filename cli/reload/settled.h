/* The contents that have settled on this host. A halt does not keep the host from
 * returning to one of them, or a single host could block a rollback for all others.
 *
 * The list is .DIR.settled, beside the files of failures.h. It stays empty without
 * --at-most, and with layers or templates, whose halts are frozen. */
#ifndef KVD_CLI_RELOAD_SETTLED_H
#define KVD_CLI_RELOAD_SETTLED_H

#include "cli/files/config_version.h"
#include "cli/reload/reload.h"

#define SETTLED_MAX 1000

/* Zeroed; all fields are private. */
struct settled {
    char contents[SETTLED_MAX][RELEASE_SUM_TEXT]; /* latest first */
    size_t n;
    bool unsaved;
};

/* A missing file is an empty list. */
void settled_load(struct settled *settled, const struct reload_options *options);

/* Adds the version if it has settled. Logs an error and returns false if the file could
 * not be written; the next call tries again. */
bool settled_add(struct settled *settled, const struct reload_options *options,
                 const struct config_version *version);

bool settled_has(const struct settled *settled, const struct config_version *version);

#endif
