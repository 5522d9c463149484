/* Small files in the data directory that must stay writable on a full disk: STARTS and
 * PEER_STARTS. Each holds two copies of its text and is rewritten in place, the second
 * copy only after the first is durable. A crash leaves the old or the new text, and
 * corruption of either copy is tolerated.
 *
 * The text must be sealed; see atomic_file_seal. */
#ifndef KVD_NODE_DATADIR_TWIN_FILE_H
#define KVD_NODE_DATADIR_TWIN_FILE_H

#include "base/env.h"
#include "base/err.h"
#include "node/datadir/atomic_file.h"

/* Returns ERR_NOT_FOUND, or ERR_CORRUPT if neither copy is intact. */
int twin_file_read(struct disk *disk, const char *dir, const char *name,
                   char text[SMALLFILE_MAX], struct err *err);

/* Durable on return. Any thread. */
int twin_file_write(struct disk *disk, const char *dir, const char *name,
                    const char text[SMALLFILE_MAX], struct err *err);

#endif
