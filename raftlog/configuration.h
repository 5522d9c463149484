/* Who takes part, from which entry on: the configurations of the log.
 *
 * The latest one counts as soon as its entry is in the log, committed or not; when that
 * is cut off again, the one before it does (Raft dissertation, section 4.1). The one in
 * force where the log begins is kept, too. Changes are made one member at a time, by a
 * leader that has committed an entry of its own term (the erratum to section 4.1): so any
 * two majorities, of before and after, share a member.
 *
 * Other members are peers: those of the latest configuration, which votes, rounds and
 * replication count, and guests. A guest is heard all the same, for whoever lags behind,
 * or is new, cannot know who leads a later configuration. */
#ifndef KVD_RAFTLOG_CONFIGURATION_H
#define KVD_RAFTLOG_CONFIGURATION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/slice.h"
#include "raftlog/raftlog.h"

struct configuration {
    uint64_t index;     /* of its entry */
    struct slice bytes; /* as in that entry; owned */
};

/* Zero is valid: none is known, as on a member that has just joined. */
struct configurations {
    struct configuration *items; /* by index */
    size_t n;
    size_t room;
    struct raftlog_configuration latest;
    size_t n_voters; /* of it */
    bool votes;      /* this member is one of them */
};

/* An entry with a configuration was appended to the log. */
void configuration_append(struct raftlog *log, uint64_t index, struct slice bytes);

/* The entries from index on are gone. */
void configuration_cut(struct raftlog *log, uint64_t index);

/* The log begins behind index. */
void configuration_trim(struct raftlog *log, uint64_t index);

/* The log is empty, and begins where this one is in force. */
void configuration_reset(struct raftlog *log, uint64_t index, struct slice bytes);

/* The one in force at an entry; NULL: none is known. */
const struct configuration *configuration_at(const struct raftlog *log, uint64_t index);

/* Decodes it. */
struct raftlog_configuration configuration_view(
    const struct configuration *configuration);

/* Stops the member unless libraft counts votes by the same configuration as this log, and
 * would fall back to the same one after a truncation. Called after every step. */
void configuration_check(struct raftlog *log);

void configuration_close(struct raftlog *log);

#endif
