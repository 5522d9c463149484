/* Writes lock and lease events (kv_options.fact) to the diagnostic journal.
 *
 * While an entry is applied, only the event is copied. The lock's holder is read from the
 * history later in the same loop iteration, before compaction can remove it. */
#ifndef KVD_NODE_NOTES_FACT_NOTES_H
#define KVD_NODE_NOTES_FACT_NOTES_H

#include "base/arena.h"
#include "kv/kv.h"
#include "node/notes/notes.h"

struct fact_notes {
    struct notes *notes; /* private from here on */
    struct arena arena;  /* for the fields below */
    struct fact_note *first;
    struct fact_note **end;
    uint64_t awaits; /* the first event waits for a history page */
};

void fact_notes_init(struct fact_notes *facts, struct notes *notes);

void fact_notes_record(struct fact_notes *facts, const struct kv_fact *fact);

/* Call once per loop iteration, after applying entries. leader and term identify the
 * clock that timestamps the entries. */
void fact_notes_settle(struct fact_notes *facts, struct kv *kv, uint64_t leader,
                       uint64_t term);

void fact_notes_close(struct fact_notes *facts);

#endif
