/* Dispatches frames from other members to the modules that handle them. */
#ifndef KVD_NODE_FRAMES_H
#define KVD_NODE_FRAMES_H

#include <stdint.h>

#include "raftlog/link.h"

struct node;

void frames_dispatch(struct node *node, uint64_t from, const struct link_frame *frame);

#endif
