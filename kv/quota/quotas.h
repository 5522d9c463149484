/* Prefix quotas: their limits and usage, kept exact by every change of a key.
 *
 * Each quota is one row of the member table, rewritten at the end of an entry that
 * changed it, so the state hash does not depend on how entries are batched. Live usage is
 * charged to every quota that covers a key. History is charged only to the innermost
 * one, so that one team's churn does not throttle the other teams under a common parent.
 * quota_check.h decides which writes are admitted. */
#ifndef KVD_KV_QUOTA_QUOTAS_H
#define KVD_KV_QUOTA_QUOTAS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/limits.h"
#include "kv/kv.h"
#include "kv/quota/quota_history.h"
#include "kv/reply.h"

/* "kvd.quo" and a slot number: row IDs in the member table. */
#define QUOTAS_FIRST_ID UINT64_C(0x6b76642e71756f00)

#define QUOTA_ROW_BYTES 128 /* charged for a history row beside its key and value */

struct key;
struct row;

/* What the command being checked would do under one quota. */
struct quota_demand {
    int64_t bytes; /* net change of the live usage */
    int64_t keys;
    uint64_t written; /* bytes of new rows, if this is the key's innermost quota */
    bool unleased;    /* one of these rows has no lease */
    bool listed;      /* in quotas.asked */
};

struct prefix_quota {
    struct kv_quota shown;
    struct prefix_quota *parent; /* the longest other prefix of this one, or NULL */
    struct quota_history history;
    uint64_t grace_used; /* bytes admitted although the prefix was throttled */
    struct quota_demand demand;
    size_t slot;
    bool changed; /* its row is out of date */
    uint8_t prefix[];
};

struct quotas {
    const struct kv_quota *sorted[LIMIT_QUOTAS]; /* by prefix */
    size_t n;
    struct prefix_quota *slots[LIMIT_QUOTAS];
    uint64_t hashes[LIMIT_QUOTAS]; /* of each slot's row; 0: it has none */
    bool changed;                  /* some row is out of date */

    /* Used by quota_check.c while a command is applied. */
    const Kvd__Command__QuotaSpace *space; /* the command's, or NULL */
    struct prefix_quota *asked[LIMIT_QUOTAS];
    size_t n_asked;
    const char *refusal; /* why the command was rejected, in its arena; or NULL */
};

static inline bool quotas_own_row(uint64_t id)
{
    return id - QUOTAS_FIRST_ID < LIMIT_QUOTAS;
}

/* False: the row is damaged. */
bool quotas_load(struct kv *kv, uint64_t id, struct slice bytes);
void quotas_close(struct quotas *quotas);

/* The sum of the hashes of the rows. */
uint64_t quotas_sum(const struct quotas *quotas);

/* Apply a SetQuota or DeleteQuota command. */
enum api_status quotas_set(struct kv *kv, const Kvd__Command__Command *command,
                           struct reply *reply, ProtobufCMessage **out);
enum api_status quotas_delete(struct kv *kv, const Kvd__Command__Command *command,
                              struct reply *reply, ProtobufCMessage **out);

/* The innermost quota that covers a key, or NULL; its parents cover the key too. The
 * record of a forced lock release counts under the lock's name. */
struct prefix_quota *quotas_find(const struct quotas *quotas, struct slice key);

/* Whether a key is stored and charged under the quota's prefix. */
bool quotas_holds(const struct prefix_quota *quota, struct slice key);

/* The live bytes of a key, which may be NULL or deleted. */
uint64_t quotas_live_bytes(const struct key *key);

/* Charges a row that is about to follow the newest version of old, which may be NULL. */
void quotas_charge(struct kv *kv, const struct key *old, const struct row *row);

/* Releases the history up to the compact revision. */
void quotas_compacted(struct kv *kv);

/* Inside a batch: writes the rows that are out of date. */
void quotas_store(struct kv *kv);

/* Inside a batch: writes all rows again after the member table was cleared. */
void quotas_rewrite(struct kv *kv);

#endif
