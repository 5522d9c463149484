/* Converts a Raft log entry for the state machine. Shared by the member and by archive
 * replay, which must reach the same state. */
#ifndef KVD_NODE_DATADIR_ENTRY_H
#define KVD_NODE_DATADIR_ENTRY_H

#include "kv/kv.h"
#include "raftlog/raftlog.h"

static inline struct kv_entry entry_for_state(const struct raftlog_entry *entry)
{
    return (struct kv_entry){
        .index = entry->index,
        .term = entry->term,
        .cluster_ms = entry->cluster_ms,
        .wall_ms = entry->wall_ms,
        .payload = entry->type == RAFTLOG_COMMAND ? entry->payload : (struct slice){0},
        .configuration =
            entry->type == RAFTLOG_CHANGE ? entry->payload : (struct slice){0},
    };
}

#endif
