/* Values that etcd accepts and that kvd's parsers would reject or misread. */
#ifndef KVD_NODE_CONFIG_SETTINGS_ETCD_H
#define KVD_NODE_CONFIG_SETTINGS_ETCD_H

#include "node/config/settings.h"

/* Replaces each such text with kvd's equivalent, or with the nearest supported value.
 * Where the operator should know, it sets the setting's notice. */
void settings_adapt_etcd(struct settings *settings);

#endif
