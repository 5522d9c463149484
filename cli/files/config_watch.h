/* Watches over the keys that may change what a host is to have. Of a prefix with releases
 * these are the pointers alone, so that files of releases are never sent to hosts that do
 * not take them. */
#ifndef KVD_CLI_FILES_CONFIG_WATCH_H
#define KVD_CLI_FILES_CONFIG_WATCH_H

#include "cli/files/layers.h"
#include "cli/lib/kvd.h"

struct config_watch;

/* Both are called on a thread of the library. changed: it is time to read again; gap says
 * that events were lost, as after a restore. say: for people. */
struct config_watch *config_watch_open(struct kvd_client *client,
                                       void (*changed)(void *owner, bool gap),
                                       void (*say)(void *owner, const char *text),
                                       void *owner, void *say_owner);

/* From now on looks at what matters to whoever has read this, good or not; nothing since
 * that reading is missed. ERR_NETWORK. */
int config_watch_set(struct config_watch *watch, const struct layers *layers, bool good,
                     struct err *err);
void config_watch_close(struct config_watch *watch);

#endif
