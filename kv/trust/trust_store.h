/* The records of the trust state, in memory and in SQLite. Each kind is a list sorted by
 * ID. Records are stored in the table `auth` under negative row numbers, and are part of
 * the state hash. */
#ifndef KVD_KV_TRUST_TRUST_STORE_H
#define KVD_KV_TRUST_TRUST_STORE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "kv/trust/trust.h"

/* An invitation is kept this long after its expiry, for retries and a precise error. */
#define TRUST_KEEP_MS INT64_C(86400000)

/* These values are stored; never change them. */
enum trust_kind {
    TRUST_AUTHORITY = 0,   /* kvd.v1.Authority; at most one */
    TRUST_MEMBER_KEY = 1,  /* kvd.v1.ListedKey */
    TRUST_USER_KEY = 2,    /* kvd.v1.ListedKey */
    TRUST_REMOVED_KEY = 3, /* kvd.v1.ListedKey with only id and member_id */
    TRUST_INVITATION = 4,  /* kvd.v1.Invitation */
    TRUST_NKINDS = 5,
};

struct trust_item {
    union {
        ProtobufCMessage *record;
        Kvd__V1__Authority *authority;
        Kvd__V1__ListedKey *key;
        Kvd__V1__Invitation *invitation;
    };
    const uint8_t *id; /* points into the record */
    uint64_t hash;
    int64_t row;
};

struct trust_list {
    struct trust_item *items;
    size_t n;
    size_t capacity;
};

struct trust {
    struct trust_list lists[TRUST_NKINDS];
    uint64_t sum;         /* of the items' hashes */
    uint64_t revocations; /* see kv_trust_revocations */
    int64_t lowest_row;
    int64_t prune_ms; /* no invitation is due for deletion before this time */
};

/* Returns ERR_CORRUPT for a damaged row. */
int trust_store_load(struct kv *kv, struct err *err);
void trust_store_close(struct trust *trust);

/* Each returns NULL if there is no such item. An item is valid until its list changes. */
const struct trust_item *trust_find(const struct kv *kv, enum trust_kind kind,
                                    const uint8_t *id);
const struct trust_item *trust_find_short(const struct kv *kv, enum trust_kind kind,
                                          uint64_t short_id);

/* Inside a batch: stores a copy of the record, in place of the one with its ID. The
 * record may borrow from the one that it replaces. */
void trust_put(struct kv *kv, enum trust_kind kind, const ProtobufCMessage *record);

/* Inside a batch. Only the items after this one move. */
void trust_drop(struct kv *kv, enum trust_kind kind, const struct trust_item *item);

/* Whether a member's or user's key with this short ID is listed. */
bool trust_lists_short(const struct kv *kv, uint64_t short_id);

#endif
