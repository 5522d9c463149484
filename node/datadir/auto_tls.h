/* Prepares the data directory for the files of --auto-tls and --peer-auto-tls. */
#ifndef KVD_NODE_DATADIR_AUTO_TLS_H
#define KVD_NODE_DATADIR_AUTO_TLS_H

#include "base/env.h"
#include "base/err.h"
#include "node/config/config.h"

/* Call before tls_open. Does nothing unless one of the options is in effect. */
int auto_tls_prepare(const struct config *config, struct disk *disk, struct err *err);

#endif
