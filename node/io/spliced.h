/* Writes output that consists of a buffer and shared pieces to a stream. */
#ifndef KVD_NODE_IO_SPLICED_H
#define KVD_NODE_IO_SPLICED_H

#include "base/env.h"
#include "base/splices.h"

/* Empties both, and returns how many bytes they held. Errors arrive as for any write. */
size_t spliced_write(struct net *net, struct stream *stream, struct buf *buf,
                     struct splices *splices);

#endif
