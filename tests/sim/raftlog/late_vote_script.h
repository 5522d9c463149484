/* A schedule for votes that arrive after their election has timed out (R12 in guard.h).
 * Among three voters the first late vote is a majority, so miscounting needs five. */
#ifndef KVD_SIM_RAFTLOG_LATE_VOTE_SCRIPT_H
#define KVD_SIM_RAFTLOG_LATE_VOTE_SCRIPT_H

struct script;

/* Late votes elect a candidate, but not together with pre-votes or the votes of an
 * earlier term, and not after its restart. */
void votes_arrive_late(struct script *script);

#endif
