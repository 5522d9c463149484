/* Applies a command with a request ID at most once, and replays its result afterwards
 * (Ongaro, "Consensus: Bridging Theory and Practice", section 6.3; docs/adr/0033).
 *
 * Invariant: the log has a record of every command with an ID that was applied at a Raft
 * index above `floor`. An ID names an index that the cluster had reached before the ID
 * existed. If that index is at least `floor` and there is no record, the ID is new. */
#ifndef KVD_KV_REQUEST_REQUESTS_H
#define KVD_KV_REQUEST_REQUESTS_H

#include "kv/kv.h"
#include "kv/reply.h"
#include "kv/request/request_log.h"
#include "kv/sqlite/request_table.h"

struct requests {
    struct request_log log;
    uint64_t floor;
    uint64_t stored_end; /* the storage thread has the records before this offset */
};

/* Executes a command; the signature of the functions in apply.c. */
typedef enum api_status (*command_cb)(struct kv *kv, const Kvd__Command__Command *cmd,
                                      struct reply *reply, ProtobufCMessage **out);

int requests_load(struct kv *kv, struct err *err);

/* For a permitted command with a request ID: executes it and records the result, or
 * returns the recorded result, or rejects the ID. */
enum api_status requests_apply(struct kv *kv, const Kvd__Command__Command *cmd,
                               command_cb execute, struct reply *reply,
                               ProtobufCMessage **out);

/* The command has no request ID, or one that is neither used nor expired. */
bool requests_would_execute(struct kv *kv, const Kvd__Command__Command *cmd);

/* Called at the start of each entry. Evicts some records that are old enough. */
void requests_evict_old(struct kv *kv);

/* Expires all IDs that were issued before the entry with this index was applied. */
void requests_expire_before(struct kv *kv, uint64_t index);

/* Called at the end of a batch. Hands new records to the storage thread. */
void requests_store_changes(struct kv *kv);

struct request_marks requests_marks(const struct kv *kv);

/* The part of meta.state_sum that covers the records and the floor. */
uint64_t requests_sum(const struct kv *kv);

void requests_close(struct kv *kv);

#endif
