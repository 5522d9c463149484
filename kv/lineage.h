/* Maintains the store's timelines (api/timeline.h), and advances the revision past any
 * that a lost history may have issued. Both need cluster version 6. */
#ifndef KVD_KV_LINEAGE_H
#define KVD_KV_LINEAGE_H

#include <stdbool.h>
#include <stdint.h>

#include "api/timeline.h"
#include "base/slice.h"
#include "kv/kv.h"
#include "kv/recoveries.h"
#include "kv/reply.h"

#define LINEAGE_ID 0x6b76642e6c696e65 /* "kvd.line": row ID in the member table */

struct lineage {
    struct timelines timelines;
    int64_t restored; /* revision of the backup, until the first entry after a restore */
    bool advances;    /* that entry advances the revision */
    struct recoveries recoveries;
    uint64_t hash; /* of the row; 0 if there is no row */
};

/* Called at open. Returns false if the row is damaged. */
bool lineage_load(struct kv *kv, struct slice bytes);

/* Called inside a batch at the start of each entry, and after raising the version. */
void lineage_note(struct kv *kv);

/* Called inside the batch of a restore, while the store has the backup's revision. */
void lineage_restored(struct kv *kv, bool advances);

/* Applies an AdvanceRevision command. */
enum api_status lineage_advance(struct kv *kv, const Kvd__Command__Command *command,
                                struct reply *reply, ProtobufCMessage **out);

#endif
