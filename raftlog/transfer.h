/* Hands leadership to another voter, in a blink.
 *
 * Happy path: once everything is on its way to the chosen one, no more entries are taken;
 * when it has stored them all it is told to ask for votes at once, again with each
 * heartbeat, until a later term ends this leadership (Raft dissertation, section 3.10).
 * What can fail: the chosen one does not follow, or is not elected; then entries are
 * taken again after half an election timeout at most, and this member leads on.
 *
 * libraft's own transfer is not used (R10 in guard.h). */
#ifndef KVD_RAFTLOG_TRANSFER_H
#define KVD_RAFTLOG_TRANSFER_H

#include <stdbool.h>
#include <stdint.h>

struct raftlog;

/* Zero is valid: nothing is handed over. */
struct transfer {
    uint64_t to;
    bool closed;       /* no entries are taken */
    uint64_t until_ms; /* given up then */
    uint64_t told_ms;  /* when it was last told to ask for votes */
};

/* After the turn's entries were sent. */
void transfer_turn(struct raftlog *log);

#endif
