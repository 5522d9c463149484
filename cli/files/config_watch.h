/* Watches the keys that can change a host's configuration. For a prefix with releases
 * these are the pointers, so release files are never sent to hosts that do not use
 * them. */
#ifndef KVD_CLI_FILES_CONFIG_WATCH_H
#define KVD_CLI_FILES_CONFIG_WATCH_H

#include "cli/files/layers.h"
#include "cli/lib/kvd.h"

struct config_watch;

/* Both callbacks run on a library thread. changed requests a new read; gap means that
 * events were lost, as after a restore. say prints a message for the operator. */
struct config_watch *config_watch_open(struct kvd_client *client,
                                       void (*changed)(void *owner, bool gap),
                                       void (*say)(void *owner, const char *text),
                                       void *owner, void *say_owner);

/* Watches the keys relevant to these layers, starting right after their revision. good:
 * they were read successfully. Returns ERR_REFUSED or ERR_NETWORK on failure. */
int config_watch_set(struct config_watch *watch, const struct layers *layers, bool good,
                     struct err *err);
void config_watch_close(struct config_watch *watch);

#endif
