/* What a host has in place: the folder, if files are written, and what is known of it. */
#ifndef KVD_CLI_FILES_CONFIG_INSTALL_H
#define KVD_CLI_FILES_CONFIG_INSTALL_H

#include "cli/files/config_version.h"
#include "cli/files/folder_swap.h"

struct config_place {
    struct folder_swap swap; /* its folder is NULL when no files are written */
    struct config_version now;
    struct config_version last; /* where there is a way back to */
    bool may_go_back;
    bool exported; /* it is what kvctl export wrote */
};

/* Learns what an earlier run has left. folder may be NULL; adopt as in folder_swap.h. */
int config_place_open(struct config_place *place, const char *folder, bool adopt,
                      struct err *err);

/* The same for a folder that kvctl export may have written from one of the prefixes,
 * which is as good as an earlier run. */
int config_place_open_backup(struct config_place *place, const char *folder,
                             const char *const *prefixes, size_t n, bool adopt,
                             struct err *err);
void config_place_close(struct config_place *place);

/* Is there a whole configuration from an earlier run; how long ago it was written. */
bool config_place_has_copy(const struct config_place *place, int64_t *age_ms);

/* Puts the new folder in place. `proven`: what is there now was good. ERR_IO. */
int config_place_take(struct config_place *place, const struct config_version *next,
                      bool proven, struct err *err);

/* The same files are now known as this version. ERR_IO. */
int config_place_relabel(struct config_place *place, const struct config_version *version,
                         struct err *err);

/* The new one is good, or the last one returns. */
void config_place_settle(struct config_place *place);
int config_place_back(struct config_place *place, struct err *err);

#endif
