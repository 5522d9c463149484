/* The Raft configurations in the log, each with the index at which it takes effect.
 *
 * The latest applies as soon as its entry is in the log, committed or not; if that entry
 * is truncated, the previous one applies again (Raft dissertation, section 4.1). The
 * configuration in effect at the start of the log is also kept. A leader changes one
 * member at a time, and only after committing an entry of its own term (the erratum to
 * section 4.1), so any old and new quorums overlap.
 *
 * Peers are the members of the latest configuration, which count for votes, rounds and
 * replication, and nonmembers. A nonmember is outside that configuration, but its
 * messages are still accepted, because a lagging or new member cannot know the leader of
 * a later configuration. */
#ifndef KVD_RAFTLOG_CONFIGURATION_H
#define KVD_RAFTLOG_CONFIGURATION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/slice.h"
#include "raftlog/raftlog.h"

struct configuration {
    uint64_t index;     /* of its log entry */
    struct slice bytes; /* as in that entry; owned */
};

/* Zero is valid: none is known, as on a member that has just joined. */
struct configurations {
    struct configuration *items; /* by index */
    size_t n;
    size_t capacity;
    struct raftlog_configuration latest;
    size_t n_voters; /* in the latest configuration */
    bool votes;      /* this member is a voter */
};

/* Called after an entry with a configuration was appended to the log. */
void configuration_append(struct raftlog *log, uint64_t index, struct slice bytes);

/* Called after the entries from index on were truncated. */
void configuration_cut(struct raftlog *log, uint64_t index);

/* Called when the log now begins after index. */
void configuration_trim(struct raftlog *log, uint64_t index);

/* Called when the log is empty and begins under this configuration. */
void configuration_reset(struct raftlog *log, uint64_t index, struct slice bytes);

/* The configuration in effect at an entry, or NULL if unknown. */
const struct configuration *configuration_at(const struct raftlog *log, uint64_t index);

/* Decodes a configuration. */
struct raftlog_configuration configuration_view(
    const struct configuration *configuration);

/* Stops the member unless libraft counts votes by the same configuration as this log, and
 * would fall back to the same one after a truncation. Called after every step. */
void configuration_check(struct raftlog *log);

void configuration_close(struct raftlog *log);

#endif
